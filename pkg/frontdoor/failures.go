package frontdoor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// failuresTimeout limits the wait for the nodes. The list lacks the failures of a slower node.
const failuresTimeout = 2 * time.Second

// routes lists the host names, with what is wrong about each. On request it adds the requests that have failed lately.
func (s server) routes(ctx context.Context, req *api.RoutesRequest) (*api.RouteList, error) {
	snap := s.Replica.LastKnown()
	if snap.Cluster == nil {
		return nil, feature.NoState()
	}
	list := &api.RouteList{Routes: ListRoutes(snap, s.Now())}
	addMismatches(list.Routes, s.mismatches.find(snap, find.Services(snap, "")))
	if !req.Failures {
		return list, nil
	}
	entrances := slices.DeleteFunc(find.Nodes(snap), func(n *api.Node) bool { return n.State != api.NodeReady || !hasDoor(snap, n.ID) })
	var failures []api.DoorFailure
	for _, a := range feature.AskNodes(ctx, s.Manager, api.CallDoorFailures, entrances, &api.Empty{}, failuresTimeout).Nodes {
		if a.Answer != nil {
			failures = append(failures, a.Answer.Failures...)
		}
	}
	addFailures(list.Routes, failures, snap, s.Now())
	return list, nil
}

// addMismatches gives each mismatch to the entries of its route that have no other problem.
func addMismatches(entries []api.RouteEntry, mismatches []mismatch) {
	for _, m := range mismatches {
		for i := range entries {
			if e := &entries[i]; e.Problem == "" && e.Service == m.service && e.Host == m.host && e.Path == m.path {
				e.Problem = m.why + "; " + m.do
			}
		}
	}
}

// addFailures adds each route's last failure to its problem. A failure from before the last change of the
// service is left out: the change may have fixed it.
func addFailures(entries []api.RouteEntry, failures []api.DoorFailure, snap *api.Snapshot, now time.Time) {
	type route struct{ service, host, path string }
	last := make(map[route]api.DoorFailure)
	for _, f := range failures {
		if key := (route{f.Service, f.Host, f.Path}); f.Time.After(last[key].Time) {
			last[key] = f
		}
	}
	for i := range entries {
		e := &entries[i]
		f, failed := last[route{e.Service, e.Host, e.Path}]
		if !failed {
			continue
		}
		if svc := snap.ServiceByName(e.Service); svc == nil || f.Time.Before(svc.UpdatedAt) {
			continue
		}
		text := fmt.Sprintf("a request failed %s ago (status %d): %s", strings.ToLower(units.HumanDuration(now.Sub(f.Time))), f.Status, f.Cause)
		if strings.Contains(f.Cause, "connection refused") { // the cause is text from a node
			text += fmt.Sprintf("; the program must listen on 0.0.0.0 and port %d: if it uses another port, give the route that one", e.Port)
		}
		if e.Problem != "" {
			text = e.Problem + "; " + text
		}
		e.Problem = text
	}
}

// failures returns the failed requests that this node's front doors have reported.
func (cfg Config) failures(context.Context, *api.Empty) (*api.DoorFailures, error) {
	all := &api.DoorFailures{}
	for _, stats := range cfg.Stats() {
		all.Failures = append(all.Failures, stats.Failures...)
	}
	return all, nil
}
