package notify

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/news"
)

const maxTargets = 32

// clusterName is compiled on first use. It takes about a megabyte, in each of a node's processes.
var clusterName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[\pL\pN][\pL\pN ._-]{0,39}$`) })

// checkName refuses a name. It does not repeat a URL that was given in the name's place.
func checkName(name string) error {
	if strings.ContainsAny(name, ":/@") {
		return api.Errorf(api.CodeInvalid, "a target's name looks like a URL: give a name, such as team")
	}
	return api.ValidateName("target", name)
}

// targetOf checks a request, and fills in the defaults except the cluster's name.
func targetOf(req *api.AddNotifyRequest) (*send.Target, error) {
	if err := checkName(req.Name); err != nil {
		return nil, err
	}
	t := &send.Target{NotifySettings: req.NotifySettings, URL: strings.TrimSpace(req.URL), CACert: req.CACert}
	heartbeat := t.Type == api.NotifyHeartbeat
	if heartbeat {
		t.Every = cmp.Or(t.Every, api.DefaultHeartbeatEvery)
	} else {
		t.After = cmp.Or(t.After, api.DefaultNotifyAfter)
	}
	err := t.Complete()
	switch period := cmp.Or(t.Every, t.After); {
	case err != nil:
	case heartbeat && (t.After != 0 || t.Deploys):
		err = errors.New("a heartbeat gets no messages: leave out --after and --deploys")
	case !heartbeat && t.Every != 0:
		err = errors.New("--every is the interval of a heartbeat: add --heartbeat, or leave it out")
	case period < time.Second || period > 24*time.Hour:
		err = errors.New("--after and --every must be between 1s and 24h")
	case t.Cluster != "" && !clusterName().MatchString(t.Cluster):
		err = errors.New("--cluster-name takes up to 40 letters, digits, spaces, dots, dashes and underscores")
	}
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "target %s: %v", req.Name, err)
	}
	return t, nil
}

func (s server) add(ctx context.Context, req *api.AddNotifyRequest) (*api.AddNotifyResponse, error) {
	t, err := targetOf(req)
	if err != nil {
		return nil, err
	}
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.AddNotifyResponse, error) {
		next := *t
		changes, err := planAdd(snap, req.Name, &next, req.Replace)
		entry := api.NotifyEntry{Name: req.Name, NotifySettings: next.NotifySettings}
		return changes, &api.AddNotifyResponse{NotifyEntry: entry}, err
	})
}

// planAdd returns the records of a new or replaced target. It fills in the cluster's name.
func planAdd(snap *api.Snapshot, name string, t *send.Target, replace bool) ([]api.Change, error) {
	targets, err := targetRecords.All(snap)
	if err != nil {
		return nil, err
	}
	old := targets[name]
	for _, other := range append([]string{name}, api.SortedKeys(targets)...) {
		if targets[other] != nil {
			t.Cluster = cmp.Or(t.Cluster, targets[other].Cluster)
		}
	}
	t.Cluster = cmp.Or(t.Cluster, snap.ClusterName(), "orch "+snap.Cluster.ID)
	switch {
	case old != nil && !replace && *old == *t:
		return nil, nil
	case old != nil && !replace:
		return nil, api.Errorf(api.CodeConflict, "target %s exists with another URL or other settings: give --replace, or choose another name", name)
	case old == nil && len(targets) >= maxTargets:
		return nil, api.Errorf(api.CodeConflict, "the cluster has %d targets, and takes no more: remove one with `orch notify rm`", maxTargets)
	}
	target, errTarget := targetRecords.Put(snap, name, t)
	if old != nil && (old.Type == api.NotifyHeartbeat) == (t.Type == api.NotifyHeartbeat) {
		queued, err := changeQueue(snap, name, func(q *queue) { q.attempts, q.Refusals, q.LastSent = attempts{}, 0, time.Time{} })
		return slices.Concat(target, queued), cmp.Or(errTarget, err)
	}
	start := news.Start(snap)
	told, errTold := news.ToldRecords.Put(snap, name, &start)
	queued, err := queueRecords.Put(snap, name, &queue{})
	return slices.Concat(target, told, queued, timerRecords.Delete(snap, name)), cmp.Or(errTarget, errTold, err)
}

func findTarget(snap *api.Snapshot, name string) (*send.Target, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	t, err := targetRecords.Get(snap, name)
	if t == nil && err == nil {
		return nil, api.Errorf(api.CodeNotFound, "no notification target is named %q: `orch notify ls` lists the targets", name)
	}
	return t, err
}

func (s server) remove(ctx context.Context, req *api.NotifyRequest) (*api.Empty, error) {
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.Empty, error) {
		_, err := findTarget(snap, req.Name)
		return slices.Concat(
			targetRecords.Delete(snap, req.Name), news.ToldRecords.Delete(snap, req.Name), queueRecords.Delete(snap, req.Name),
			timerRecords.Delete(snap, req.Name), codeRecords.Delete(snap, req.Name),
		), &api.Empty{}, err
	})
}

func (s server) list(context.Context, *api.Empty) (*api.NotifyList, error) {
	return listTargets(s.Replica.LastKnown())
}

func listTargets(snap *api.Snapshot) (*api.NotifyList, error) {
	targets, errTargets := targetRecords.All(snap)
	queues, err := queueRecords.All(snap)
	list := &api.NotifyList{Targets: []api.NotifyEntry{}}
	for _, name := range api.SortedKeys(targets) {
		q := cmp.Or(queues[name], &queue{})
		list.Targets = append(list.Targets, api.NotifyEntry{
			Name: name, NotifySettings: targets[name].NotifySettings, LastSent: q.LastSent, Waiting: len(q.Messages), Problem: q.Error,
		})
	}
	return list, cmp.Or(errTargets, err)
}

// test sends a message at once, past the queue. A success ends the target's pause and its problem.
func (s server) test(ctx context.Context, req *api.NotifyRequest) (*api.NotifyTests, error) {
	snap := s.Replica.Snapshot()
	if err := snap.RefuseInRehearsal("sends no notification"); err != nil {
		return nil, err
	}
	targets, err := targetRecords.All(snap)
	names := api.SortedKeys(targets)
	switch {
	case err != nil:
	case req.Name != "":
		names = []string{req.Name}
		_, err = findTarget(snap, req.Name)
	case len(names) == 0:
		err = api.Errorf(api.CodeNotFound, "the cluster has no notification target: add one with `orch notify add NAME URL`")
	}
	if err != nil {
		return nil, err
	}
	results, errs := make([]api.NotifyTest, len(names)), make([]error, len(names))
	var tests sync.WaitGroup
	for i, name := range names {
		m := s.stamp(news.NewTest(name))
		tests.Go(func() {
			answer, failure := s.send(ctx, targets[name], m)
			if results[i] = (api.NotifyTest{Name: name, Answer: answer}); failure != nil {
				results[i].Error = failure.Reason
				return
			}
			errs[i] = s.settle(ctx, name, m, s.Timestamp(), nil)
		})
	}
	tests.Wait()
	return &api.NotifyTests{Results: results}, cmp.Or(errs...)
}

// HasTargets reports whether a target gets messages, and whether one gets heartbeats. A target that keeps failing
// does not count.
func HasTargets(snap *api.Snapshot) (messages, heartbeats bool) {
	targets, _ := targetRecords.All(snap) // the leader could not send to an unreadable one either
	for name, t := range targets {
		switch q, _ := queueRecords.Get(snap, name); {
		case q != nil && q.Failures >= maxFailures:
		case t.Type == api.NotifyHeartbeat:
			heartbeats = true
		default:
			messages = true
		}
	}
	return messages, heartbeats
}
