package netrules

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// callLedger returns the calls of a node's Ledger to a manager.
var callLedger = api.UnaryCall[api.Empty, api.NetCalls]{Path: "/orch.agent/NetCalls"}

// learned has the allowed calls of a service, by the service's full name. Refused calls stay on the nodes: an
// intruder must not cause writes.
var learned = api.RecordKind[[]api.NetCall]{Name: "calls"}

const (
	rememberEvery = 10 * time.Second
	// precision is how exact the stored time of a call is. So a known call causes a write only that often.
	precision = 6 * time.Hour
)

// gather returns the stored calls with those that the nodes have now. A step of pre_start counts as its service.
func gather(ctx context.Context, m *feature.Manager, snap *api.Snapshot) (all callSet, warnings []string, err error) {
	stored, err := learned.All(snap)
	if err != nil {
		return nil, nil, err
	}
	var calls []api.NetCall
	for _, list := range stored {
		calls = append(calls, *list...)
	}
	if snap.HasNetRules() {
		for _, a := range feature.AskNodes(ctx, m, callLedger, find.ReadyNodes(snap, find.AnyNode), &api.Empty{}, feature.CheckTimeout).Nodes {
			if a.Answer != nil {
				calls = append(calls, credibleCalls(snap, snap.Nodes[a.Node], a.Answer.Calls)...)
			} else {
				warnings = append(warnings, "node "+a.Hostname+" "+a.Error+": its latest calls are missing")
			}
		}
	}
	owners := map[string]string{"": ""}
	for _, svc := range snap.Services {
		if owners[svc.Spec.Name] = svc.Spec.Name; svc.Spec.PreStartStep != nil {
			owners[svc.Spec.Name] = svc.Spec.PreStartStep.Of
		}
	}
	all, now := make(callSet), m.Timestamp()
	for _, c := range calls {
		if owner, exists := owners[c.From]; exists && now.Sub(c.Last) < memory+precision {
			c.From, c.Last = owner, slices.MinFunc([]time.Time{c.Last, now}, time.Time.Compare) // a node's clock may be ahead
			all.add(c)
		}
	}
	return all, warnings, nil
}

// maxHost is the length of the longest DNS name.
const maxHost = 253

// credibleCalls leaves out the allowed calls that a node cannot have seen, because the calling service neither runs there
// nor may. Users make their rules from the allowed calls. It also leaves out those with texts that no real call has.
func credibleCalls(snap *api.Snapshot, n *api.Node, reported []api.NetCall) []api.NetCall {
	mayCall := map[string]bool{"": true} // clients outside the cluster
	for _, svc := range snap.Services {
		mayCall[svc.Spec.Name] = find.Suits(&svc.Spec.Placement, n)
	}
	for _, t := range snap.Tasks {
		if t.NodeID == n.ID {
			mayCall[t.ServiceName] = true
		}
	}
	return slices.DeleteFunc(reported, func(c api.NetCall) bool {
		isTooLong := max(len(c.To.Host), len(c.To.Ports.Protocol), len(c.Client.Zone()), len(c.Refused)) > maxHost
		return isTooLong || (c.Refused == "" && !mayCall[c.From])
	})
}

func (s server) calls(ctx context.Context, req *api.StackRequest) (*api.NetCalls, error) {
	snap := s.Replica.LastKnown()
	inStack := make(map[string]bool)
	for _, svc := range find.Services(snap, req.Stack) {
		inStack[svc.Spec.Name] = true
	}
	if req.Stack != "" && len(inStack) == 0 {
		return nil, find.NoStack(req.Stack)
	}
	all, warnings, err := gather(ctx, s.Manager, snap)
	maps.DeleteFunc(all, func(k callKey, _ api.NetCall) bool { return req.Stack != "" && !inStack[k.from] })
	return &api.NetCalls{Calls: all.sorted(), Warnings: warnings}, err
}

// remember stores the services' calls, so that they outlive the nodes.
func remember(ctx context.Context, m *feature.Manager) {
	for wait.Sleep(ctx, rememberEvery) {
		snap := m.Replica.Snapshot()
		if !snap.HasNetRules() && len(learned.Encoded(snap)) == 0 {
			continue
		}
		all, _, err := gather(ctx, m, snap)
		if err == nil {
			_, err = m.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) { return planLearned(snap, all) })
		}
		if err != nil && ctx.Err() == nil {
			m.Log.Warn("cannot store which calls the services have made", "err", err)
		}
	}
}

func planLearned(snap *api.Snapshot, all callSet) (changes []api.Change, _ error) {
	lists := make(map[string][]api.NetCall)
	for _, c := range all.sorted() {
		if svc := snap.ServiceByName(c.From); c.Refused != "" || svc == nil || svc.Spec.Task.Attended != nil {
			continue
		}
		c.Last = c.Last.UTC().Truncate(precision)
		if list := lists[c.From]; len(list) < mostAllowed {
			lists[c.From] = append(list, c)
		} else {
			list[0].To = api.Target{} // stands for the rest, and sorts first
		}
	}
	for _, name := range api.SortedKeys(learned.Encoded(snap)) {
		if lists[name] == nil {
			changes = append(changes, learned.Delete(snap, name)...)
		}
	}
	for _, name := range api.SortedKeys(lists) {
		put, err := learned.Put(snap, name, new(lists[name]))
		if err != nil {
			return nil, err
		}
		changes = append(changes, put...)
	}
	return changes, nil
}
