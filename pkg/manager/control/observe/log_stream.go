package observe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/rpc/logbatch"
	"github.com/orch-dev/orch/pkg/rpc/resume"
)

const (
	// logRetry is how often a followed log tries again to read from a node that it has lost.
	logRetry = time.Second
	// logLinger is how long the end of a log waits for such a node.
	logLinger = 15 * time.Second
)

// logs streams the output of tasks in the order of its times. Each chunk names its task and node. A task
// whose output cannot be read is reported in the stream, which continues. With Follow, the stream
// includes later tasks, continues a task's output when its node is back, and ends when none may follow.
// The tasks of kept are read too, and its notices come first.
func (s *Server) logs(ctx context.Context, subject logSubject, kept *keptLogs, options api.LogOptions, send func(*api.LogChunk) error) error {
	if err := kept.announce(send); err != nil {
		return err
	}
	if rpc.ReadIn(ctx) != api.ReadStale {
		led, cancel := s.UntilCutOff(ctx)
		defer cancel()
		ctx = led
	}
	g, reading := errgroup.WithContext(ctx)
	out := &joined{Server: s, g: g, start: s.Now(), kept: kept.tasks, begun: make(map[api.TaskID]bool), idle: make(chan struct{}, 1), order: newLogOrder(send)}
	defer out.order.timer.Stop()
	for _, node := range kept.absent {
		out.reported.Store(node, true)
	}
	if r := options.Resume; r != nil {
		out.resume, out.start = r, out.start.Add(-r.Elapsed)
		options.Resume = nil
	}
	out.run(reading, subject, options)
	if err := g.Wait(); err != nil || ctx.Err() == nil {
		return err
	}
	if cause := context.Cause(ctx); api.CodeOf(cause) == api.CodeUnavailable {
		return cause
	}
	return api.Errorf(api.CodeUnavailable, "this manager is shutting down: ask another")
}

// joined merges the output of several tasks into one stream.
type joined struct {
	*Server
	g      *errgroup.Group
	start  time.Time      // of the caller's first request
	resume *api.LogResume // nil: this is the first request
	kept   []*api.Task    // see forgotten
	begun  map[api.TaskID]bool
	order  *logOrder
	idle   chan struct{} // wakes run when a reader has ended
	// reported has the IDs of the nodes whose absence the caller knows, until they send output again.
	reported sync.Map

	mu      sync.Mutex
	readers int
	lost    []*source // their nodes did not answer
}

// source is a task whose output is read.
type source struct {
	task       *api.Task
	node       *api.Node // nil if it was removed
	name, host string
	last       bool // of its slot
	forgotten  bool // only its node knows the task
	options    api.LogOptions
	position   resume.Position
	again      bool      // this is not the first attempt to read it
	lostAt     time.Time // since when its node does not answer
}

// run starts readers until no further one is needed, or ctx ends.
func (j *joined) run(ctx context.Context, subject logSubject, options api.LogOptions) {
	retry := time.NewTicker(logRetry)
	defer retry.Stop()
	for ; ctx.Err() == nil; options.Tail = 0 {
		changed, snap := j.Replica.Changed(), j.Replica.Snapshot() // in this order, to miss no change
		wants, more := subject(snap)
		j.add(ctx, snap, wants, options)
		if !options.Follow || !more && j.finished(snap) {
			return
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-j.idle:
		case <-retry.C:
			j.retry(ctx, snap)
		}
	}
}

// finished reports whether all output was read, except that of ended tasks whose nodes stay away.
func (j *joined) finished(snap *api.Snapshot) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.readers == 0 && !slices.ContainsFunc(j.lost, func(from *source) bool {
		t, node := snap.Tasks[from.task.ID], snap.Nodes[from.task.NodeID]
		if t == nil || node == nil {
			return false
		}
		return t.IsActive() || node.State != api.NodeDown && j.Now().Sub(from.lostAt) < logLinger
	})
}

// add starts to read the output of new tasks. Within a slot, ended tasks are read one after another.
func (j *joined) add(ctx context.Context, snap *api.Snapshot, wants func(*api.Task) bool, options api.LogOptions) {
	type slot struct {
		service api.ServiceID
		key     api.SlotKey
	}
	slots := make(map[slot][]*source)
	for id, t := range snap.Tasks {
		if j.begun[id] || t.Status.ContainerID == "" || !wants(t) {
			continue
		}
		j.begun[id] = true
		if ended := !t.IsLive(); !ended || !t.Status.At.Before(options.Since) {
			of := slot{t.ServiceID, t.SlotKey()}
			slots[of] = append(slots[of], j.newSource(snap, t, options))
		}
	}
	groups := j.forgotten(snap, options)
	for _, tasks := range slots {
		slices.SortFunc(tasks, func(a, b *source) int { return a.task.CompareAge(b.task) })
		tasks[len(tasks)-1].last = true
		var ended []*source
		for _, from := range tasks {
			if from.ended() {
				ended = append(ended, from)
			} else {
				groups = append(groups, []*source{from})
			}
		}
		if len(ended) > 0 {
			groups = append(groups, ended)
		}
	}
	feeds := make([]*logFeed, len(groups))
	for i := range groups {
		feeds[i] = j.order.join()
	}
	for i, tasks := range groups { // after all have joined
		j.startReader(ctx, feeds[i], tasks...)
	}
}

func (j *joined) newSource(snap *api.Snapshot, t *api.Task, options api.LogOptions) *source {
	from := &source{task: t, node: snap.Nodes[t.NodeID], name: snap.TaskName(t), host: find.LastHostname(snap, t.NodeID), options: options}
	if from.node == nil && t.Slot == 0 {
		from.name = t.ServiceName + "." + from.host
	}
	if j.resume != nil {
		from.continueAt(j.resume.Tasks[t.ID])
	}
	return from
}

// ended reports whether the task writes no more output. An orphaned task may still run.
func (from *source) ended() bool {
	return !from.task.IsLive() && from.task.Status.State != api.TaskOrphaned
}

// continueAt prepares a further attempt. since is zero if none of the task's output was read.
func (from *source) continueAt(since time.Time) {
	if from.again = true; !since.IsZero() {
		from.options.Since, from.options.Tail = since, 0
	}
}

// retry continues the output of tasks whose nodes did not answer, unless those are still down.
func (j *joined) retry(ctx context.Context, snap *api.Snapshot) {
	var due []*source
	j.mu.Lock()
	j.lost = slices.DeleteFunc(j.lost, func(from *source) bool {
		switch from.node = snap.Nodes[from.task.NodeID]; {
		case from.node == nil, snap.Tasks[from.task.ID] == nil && from.node.State == api.NodeDown:
		case from.node.State == api.NodeDown:
			return false
		default:
			due = append(due, from)
		}
		return true
	})
	j.mu.Unlock()
	for _, from := range due {
		from.continueAt(from.position.Rewind())
		j.startReader(ctx, j.order.latecomer(), from)
	}
}

// startReader reads the output of tasks, one after another.
func (j *joined) startReader(ctx context.Context, feed *logFeed, tasks ...*source) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readers++
	j.g.Go(func() error {
		defer j.readerEnded()
		defer feed.caughtUp()
		for _, from := range tasks {
			failure := j.read(ctx, from, feed)
			if failure == nil || ctx.Err() != nil {
				continue
			}
			if err := j.report(from, feed, failure); err != nil {
				return err
			}
			if from.forgotten && isSilence(failure) { // the other tasks are on the same node
				break
			}
		}
		return nil
	})
}

func (j *joined) readerEnded() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readers--
	select {
	case j.idle <- struct{}{}:
	default:
	}
}

// read sends the output of one task.
func (j *joined) read(ctx context.Context, from *source, feed *logFeed) error {
	if from.again && from.options.Tail > 0 {
		if err := j.replaceTail(ctx, from); err != nil {
			return err
		}
	}
	options := from.options
	if from.ended() {
		options.Follow = false
	}
	var newest time.Time
	if options.Follow { // the stream does not say where the past ends
		err := j.taskLogs(ctx, from, api.LogOptions{Tail: 1, Since: options.Since, Access: options.Access, Grep: options.Grep, Details: options.Details}, func(chunk *api.LogChunk) error {
			newest = chunk.At
			return nil
		})
		if err != nil {
			return err
		}
		if newest.IsZero() {
			feed.caughtUp()
		}
	}
	return j.taskLogs(ctx, from, options, func(chunk *api.LogChunk) error {
		if !from.position.Advance(chunk) {
			return nil
		}
		from.lostAt = time.Time{}
		j.reported.Delete(from.task.NodeID)
		if options.Follow && !chunk.At.Before(newest) {
			return feed.current(from.sign(chunk))
		}
		return feed.say(from.sign(chunk))
	})
}

// replaceTail turns a number of last lines into a time. The task may have written more than those lines since
// the caller's first request, and the caller needs them all.
func (j *joined) replaceTail(ctx context.Context, from *source) error {
	since, past := j.start, from.options
	past.Follow = false
	err := j.taskLogs(ctx, from, past, func(chunk *api.LogChunk) error {
		if !chunk.At.IsZero() && chunk.At.Before(since) {
			since = chunk.At
		}
		return nil
	})
	if err == nil {
		from.continueAt(slices.MaxFunc([]time.Time{since, past.Since}, time.Time.Compare))
	}
	return err
}

// report tells the caller why a task's output cannot be read. Missing output is reported only for the last task
// of a slot. A node that was removed or does not answer is reported once for all its tasks. With Follow, the latter
// is tried again.
func (j *joined) report(from *source, feed *logFeed, err error) error {
	text := fmt.Sprintf("cannot read the output on node %s: %v", from.host, err)
	if api.CodeOf(err) == api.CodeNotFound {
		if !from.last {
			return nil
		}
		if from.node != nil {
			text = "no output is left"
		}
	}
	var at time.Time
	if status := from.task.Status; from.task.HasEnded() && !from.forgotten {
		text += "; the task ended: " + cmp.Or(status.Message, string(status.State))
		at = status.At
	}
	if from.options.Follow && isSilence(err) {
		defer j.lose(from)
		if !from.lostAt.IsZero() {
			return nil
		}
		from.lostAt, at = j.Now(), time.Time{} // a time would move the caller's position
		text = "node " + from.host + " does not answer; the output continues when it is back"
	}
	if from.node == nil || isSilence(err) {
		if _, known := j.reported.Swap(from.task.NodeID, true); known {
			return nil
		}
	}
	return feed.say(from.sign(&api.LogChunk{Stderr: true, Notice: true, At: at, Data: []byte(text + "\n")}))
}

// isSilence reports whether an error means that a node does not answer at the moment.
func isSilence(err error) bool {
	answer, answered := errors.AsType[*api.Error](err)
	return !answered || answer.Code == api.CodeUnavailable
}

func (j *joined) lose(from *source) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lost = append(j.lost, from)
}

// sign adds the names of the task and its node to a chunk.
func (from *source) sign(chunk *api.LogChunk) *api.LogChunk {
	chunk.Task, chunk.TaskID, chunk.Node = from.name, from.task.ID, from.host
	return chunk
}

// errUnfiltered means that a node has ignored api.LogOptions.Grep.
var errUnfiltered = errors.New("the node does not filter")

// taskLogs sends the output that a task's node has kept. It filters for a node of 0.6.0.
func (s *Server) taskLogs(ctx context.Context, from *source, options api.LogOptions, send func(*api.LogChunk) error) error {
	switch {
	case from.node == nil:
		return api.Errorf(api.CodeNotFound, "the node was removed")
	case from.node.State == api.NodeDown:
		return errors.New("the node is down")
	}
	ask := func(ctx context.Context, options api.LogOptions, send func(*api.LogChunk) error) error {
		options.Batches = true
		req := &api.TaskLogsRequest{Task: from.task.ID, Options: options}
		return rpc.Follow(ctx, s.Peers.Node(from.node), api.CallTaskLogs, req, func(message *api.LogChunk) error {
			return logbatch.Unpack(message, send)
		})
	}
	err := ask(ctx, options, func(chunk *api.LogChunk) error {
		if options.Grep != "" && !chunk.Filtered { // the first chunk shows that
			return errUnfiltered
		}
		return send(chunk)
	})
	if errors.Is(err, errUnfiltered) {
		return logFilter.Read(ctx, ask, options, send)
	}
	return err
}
