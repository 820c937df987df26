package notify

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/news"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/progress"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// The leader looks at the cluster looksPerPatience times in the shortest patience, within these bounds.
	looksPerPatience = 10
	shortestLook     = 500 * time.Millisecond
	longestLook      = 5 * time.Second
	lookTimeout      = 30 * time.Second
	// diskAge is how long the nodes' answers about their disks are used. A new sample costs every node a call.
	diskAge = 15 * time.Second
	// failureSpan is how far back a crash loop's last failure is looked up.
	failureSpan = 15 * time.Minute
)

// activeTargets returns the targets that get messages or heartbeats. A rehearsal has none.
func activeTargets(snap *api.Snapshot) (map[string]*send.Target, error) {
	if snap.IsRehearsal() {
		return nil, nil
	}
	return targetRecords.All(snap)
}

// listeners returns the targets that get messages.
func listeners(snap *api.Snapshot) (map[string]*send.Target, error) {
	targets, err := activeTargets(snap)
	maps.DeleteFunc(targets, func(_ string, t *send.Target) bool { return t.Type == api.NotifyHeartbeat })
	return targets, err
}

// watcher is the leader's memory between two looks at the cluster.
type watcher struct {
	server
	client    *rpc.Client
	watches   map[string]news.Watch // by target
	usage     *api.ClusterUsage
	sampled   time.Time
	overtaken []news.Past // that no look has reported yet
}

// follow sends overtaken deploys, which may have ended between two looks. It drops them if the looks fall far behind.
func (s server) follow(ctx context.Context, to chan<- news.Past) {
	before := s.Replica.Snapshot()
	_ = s.Replica.Await(ctx, func(after *api.Snapshot) (bool, error) { // fails only with ctx
		if subjects := news.Overtaken(before, after); len(subjects) > 0 && len(to) < cap(to) {
			to <- news.Past{Moment: s.momentOf(before), Subjects: subjects}
		}
		before = after
		return false, nil
	})
}

// momentOf returns a state as the history of releases sees it now.
func (s server) momentOf(snap *api.Snapshot) news.Moment {
	return news.Moment{View: progress.NewView(snap, snap.Index, s.Timestamp()), Judge: s.Features.Judge}
}

// watch queues messages until the leader's term ends. Without targets it asks nothing.
func (s server) watch(ctx context.Context, client *rpc.Client) {
	w := &watcher{server: s, client: client}
	overtaken := make(chan news.Past, 100)
	go s.follow(ctx, overtaken)
	for interval, failing := tick, false; wait.Sleep(ctx, interval); {
		for len(overtaken) > 0 {
			w.overtaken = append(w.overtaken, <-overtaken)
		}
		targets, err := listeners(s.Replica.Snapshot())
		interval = tick
		if len(targets) == 0 {
			w.watches, w.overtaken = nil, nil
		} else {
			interval = longestLook
			for _, t := range targets {
				interval = max(min(interval, t.After/looksPerPatience), shortestLook)
			}
			err = w.step(ctx)
		}
		if err != nil && !failing && ctx.Err() == nil {
			s.Log.Warn("cannot plan notifications; will retry", "err", err)
		}
		failing = err != nil
	}
}

// step looks at the cluster once. A message and the fact that it was told are one Raft entry.
func (w *watcher) step(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	before, _ := listeners(w.Replica.Snapshot())
	cluster, err := w.look(ctx)
	if err != nil || !cluster.HasLeader() {
		return err
	}
	if anticipates(cluster, w.Replica.Snapshot()) {
		return nil
	}
	in := news.Input{Problems: overview.Problems(cluster), Planned: overview.Planned(cluster), Overtaken: w.overtaken, Now: w.Now()}
	var watches map[string]news.Watch
	_, err = w.Replica.CommitPlan(ctx, func(snap *api.Snapshot) (all []api.Change, err error) {
		watches = make(map[string]news.Watch)
		in.Present = w.momentOf(snap)
		targets, err := listeners(snap)
		for name, t := range targets {
			if before[name] == nil {
				continue // the target knows a newer state than this look
			}
			in.Target, in.Settings = name, t.NotifySettings
			changes, watch, err := w.plan(snap, in)
			if err != nil {
				return nil, err
			}
			all, watches[name] = append(all, changes...), watch
		}
		return all, err
	})
	if err == nil {
		w.watches, w.overtaken = watches, nil
	}
	return err
}

// anticipates reports whether a look shows a node as down before its lease has ended. A new leader lists silent nodes
// that way, while it gives them time to report. They may still be booting, so nobody is told yet.
func anticipates(cluster *overview.Cluster, snap *api.Snapshot) bool {
	return slices.ContainsFunc(cluster.Nodes, func(n api.NodeEntry) bool {
		stored := snap.Nodes[n.ID]
		return n.State == api.NodeDown && stored != nil && stored.State == api.NodeReady
	})
}

func (w *watcher) plan(snap *api.Snapshot, in news.Input) ([]api.Change, news.Watch, error) {
	known, err := news.ToldRecords.Get(snap, in.Target)
	if known == nil {
		return nil, news.Watch{}, err
	}
	watch, watched := w.watches[in.Target]
	if !watched {
		saved, _ := timerRecords.Get(snap, in.Target) // without it, the patience begins anew
		watch = saved.Resume(in.Now, in.Settings.After)
	}
	messages, next, watch := news.Plan(in, *known, watch)
	told, errTold := news.ToldRecords.Put(snap, in.Target, &next)
	queued, err := changeQueue(snap, in.Target, func(q *queue) {
		for _, m := range messages {
			q.push(w.stamp(m))
		}
	})
	return slices.Concat(told, queued, saveTimers(snap, in.Target, watch)), watch, errors.Join(errTold, err)
}

// look makes the calls of `orch top`.
func (w *watcher) look(ctx context.Context) (*overview.Cluster, error) {
	if w.usage == nil || w.Now().Sub(w.sampled) >= diskAge {
		usage, err := rpc.Do(ctx, w.client, api.CallUsage, &api.UsageRequest{})
		if err != nil {
			return nil, err
		}
		w.usage, w.sampled = usage, w.Now()
	}
	// Services before nodes: a look that shows the effects of a lost node then shows the node too.
	services, err := rpc.Do(ctx, w.client, api.CallServices, &api.ServicesRequest{Problems: true})
	if err != nil {
		return nil, err
	}
	nodes, err := rpc.Do(ctx, w.client, api.CallNodes, &api.NodesRequest{})
	if err != nil {
		return nil, err
	}
	// The task of `orch run` is no deploy, and its user sees why it waits.
	services.Services = slices.DeleteFunc(services.Services, func(s api.ServiceEntry) bool { return s.Spec.Task.Attended != nil })
	cluster := &overview.Cluster{Nodes: nodes.Nodes, Services: services.Services, Found: services.Problems, Usage: w.usage}
	if slices.ContainsFunc(cluster.Services, func(s api.ServiceEntry) bool { return s.Status.CrashLoops > 0 }) {
		err := rpc.Follow(ctx, w.client, api.CallEvents, &api.EventsRequest{Since: w.Timestamp().Add(-failureSpan)}, func(first *api.Events) error {
			cluster.Events = first.Events
			return io.EOF
		})
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	return overview.Observed(cluster), nil
}
