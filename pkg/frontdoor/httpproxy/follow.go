package httpproxy

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"reflect"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/frontdoor/wire"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

const (
	reconnectDelay    = 100 * time.Millisecond
	statsInterval     = 5 * time.Second
	ejectionsInterval = time.Second
	// responsesInterval is short, because an update monitors a new task for only seconds.
	responsesInterval = 500 * time.Millisecond
)

// Node connects a front door to the daemon of its node.
type Node struct {
	Socket string
	Task   api.TaskID
	// Open returns the front door. It is called with the first plan, because the task counts as ready when it
	// listens.
	Open func() (*Door, error)
	Log  *slog.Logger
}

// Serve runs a front door with the daemon's plans and secrets. While the daemon is away, the last ones stay in
// force. When ctx ends, the front door completes its requests.
func (n *Node) Serve(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	following, stop := context.WithCancel(context.WithoutCancel(ctx)) // also while requests are completed
	defer stop()
	f := &follower{Node: n, opened: make(chan error, 1), secrets: &api.DoorSecrets{}}
	running.Go(func() { f.follow(following) })
	select {
	case err := <-f.opened:
		if err != nil {
			return err
		}
		return f.door.Run(ctx)
	case <-ctx.Done():
		return nil
	}
}

type follower struct {
	*Node
	opened chan error // receives once, with the first plan

	door    *Door            // nil before the first plan
	secrets *api.DoorSecrets // received before it
}

// follow connects to the daemon again and again, until ctx ends.
func (f *follower) follow(ctx context.Context) {
	away := false
	for ctx.Err() == nil {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", f.Socket)
		if err == nil {
			away = false
			err = f.converse(ctx, conn)
		}
		if err != nil && ctx.Err() == nil && !away {
			away = true
			f.Log.Info("the node's daemon is away: all routes stay as they are", "err", err)
		}
		wait.Sleep(ctx, reconnectDelay)
	}
}

// converse follows the daemon until the connection ends.
func (f *follower) converse(ctx context.Context, conn net.Conn) error {
	ctx, cancel := context.WithCancel(ctx)
	var reporting sync.WaitGroup
	defer reporting.Wait()
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	out := &speaker{out: json.NewEncoder(conn)}
	if err := out.say(wire.FromDoor{Task: f.Task, Serves: f.door != nil, Lists: true}); err != nil {
		return err
	}
	beginReports := sync.OnceFunc(func() {
		door := f.door
		reporting.Go(func() { out.report(ctx, door) })
	})
	if f.door != nil { // a daemon that starts without a leader sends no plan
		beginReports()
	}
	plan, in := &api.DoorPlan{}, json.NewDecoder(conn)
	for {
		var m wire.ToDoor
		if err := in.Decode(&m); err != nil {
			return err
		}
		if m.Secrets != nil {
			if f.door != nil {
				f.door.SetSecrets(m.Secrets)
			} else {
				f.secrets = f.secrets.With(m.Secrets)
			}
		}
		if m.Paths != nil && f.door != nil {
			f.door.SetPaths(m.Paths.Bad)
		}
		if m.Plan == nil {
			continue
		}
		plan = m.Plan.Apply(plan)
		if err := f.apply(ctx, plan); err != nil {
			return err
		}
		if err := out.say(wire.FromDoor{Applied: m.Plan.Number}); err != nil {
			return err
		}
		beginReports()
	}
}

// apply puts a plan into force. The first one opens the front door.
func (f *follower) apply(ctx context.Context, plan *api.DoorPlan) error {
	if f.door != nil {
		return f.door.Apply(ctx, plan)
	}
	door, err := f.Open()
	if err == nil {
		door.socket = f.Socket
		door.SetSecrets(f.secrets)
		err = door.Apply(ctx, plan)
	}
	f.door = door
	f.opened <- err
	return err
}

// speaker sends messages to the daemon.
type speaker struct {
	mu  sync.Mutex
	out *json.Encoder
}

func (s *speaker) say(m wire.FromDoor) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.Encode(m)
}

// report sends the front door's counters from time to time, and at once after a new failure.
func (s *speaker) report(ctx context.Context, door *Door) {
	statsDue, responsesDue, ejectionsDue := time.Tick(statsInterval), time.Tick(responsesInterval), time.Tick(ejectionsInterval)
	told := outlier.Sum()
	stats := func() wire.FromDoor { return wire.FromDoor{Stats: new(door.Stats())} }
	door.responses.take()      // responses from the daemon's absence would look like a burst
	if s.say(stats()) != nil { // a new daemon has no counters yet
		return
	}
	for {
		var m wire.FromDoor
		select {
		case <-ctx.Done():
			return
		case <-statsDue:
			m = stats()
		case <-door.failures.news:
			m = stats()
		case <-ejectionsDue:
			now := door.Ejections()
			if reflect.DeepEqual(now, told) {
				continue
			}
			m.Ejections, told = &now, now
		case <-responsesDue:
			m.Responses = door.responses.take()
			if len(m.Responses) == 0 {
				continue
			}
		}
		if s.say(m) != nil {
			return // the reader notices too
		}
	}
}
