package backups

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// Locator finds the machines behind stores.
type Locator struct {
	// Lookup returns the addresses of a host, as net.Resolver.LookupNetIP does.
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
	// ServesHost reports whether a service gets the requests for a host name.
	ServesHost func(svc *api.Service, host string) bool
}

// Stores returns the stores by name, each with the node that has its files, if one has.
func (l Locator) Stores(ctx context.Context, m *feature.Manager) (stores []risk.Store) {
	snap := m.Replica.Snapshot()
	all, _ := storeRecords.All(snap) // problems reports the error
	for _, st := range api.Sorted(all) {
		var found risk.Store
		if server := restic.ServerOf(st.Access.Repository); server == nil {
			found = locateDirectory(ctx, m, st.Access.Repository)
		} else {
			addrs, _ := l.Lookup(ctx, "ip", server.Hostname()) // without addresses, the result is unsure
			found = l.locateServer(snap, server, addrs)
		}
		found.Name = st.Access.Name
		stores = append(stores, found)
	}
	return stores
}

// placeOf describes a store whose files some nodes seem to have.
func placeOf(nodes []api.NodeID, isOutside bool) risk.Store {
	if len(nodes) == 1 {
		return risk.Store{Node: nodes[0]}
	}
	return risk.Store{Unsure: !isOutside}
}

// locateDirectory finds the node that has a repository on its own disk. The repository is outside the
// cluster if all nodes answer, and those that have it have mounted it from a file server.
func locateDirectory(ctx context.Context, m *feature.Manager, dir string) risk.Store {
	nodes, config := find.ReadyNodes(m.Replica.Snapshot(), find.AnyNode), &api.Paths{Paths: []string{path.Join(dir, "config")}}
	var missing, mounted *api.Answers[api.Paths]
	var calls sync.WaitGroup
	calls.Go(func() { missing = feature.AskNodes(ctx, m, api.CallMissingPaths, nodes, config, feature.CheckTimeout) })
	calls.Go(func() {
		mounted = feature.AskNodes(ctx, m, feature.CallNetworkPaths, nodes, config, feature.CheckTimeout)
	})
	calls.Wait()
	var own []api.NodeID
	allAnswered, anyMounts := true, false
	for i, n := range nodes {
		switch lacks, mounts := missing.Nodes[i].Answer, mounted.Nodes[i].Answer; {
		case lacks == nil || mounts == nil:
			allAnswered = false
		case len(mounts.Paths) > 0:
			anyMounts = true
		case len(lacks.Paths) == 0:
			own = append(own, n.ID)
		}
	}
	return placeOf(own, allAnswered && anyMounts && len(own) == 0)
}

// locateServer finds the node behind a store's server, which has these addresses. That server may be a service
// of the cluster, for which every node answers.
func (l Locator) locateServer(snap *api.Snapshot, server *url.URL, addrs []netip.Addr) risk.Store {
	var nodes []api.NodeID
	floating := api.RecordKind[api.FloatingAddress]{Name: network.FloatingKind}.Encoded(snap)
	for _, n := range find.Nodes(snap) {
		if risk.IsCalled(n, server.Hostname()) || slices.ContainsFunc(addrs, func(a netip.Addr) bool { return a.Unmap() == n.Addr }) {
			nodes = append(nodes, n.ID)
		}
	}
	isInside := len(nodes) > 0 || slices.ContainsFunc(addrs, func(a netip.Addr) bool { return a.IsLoopback() || floating[a.Unmap().String()] != nil })
	hasPort := func(p api.Port) bool { return isInside && fmt.Sprint(p.Published) == server.Port() }
	for _, svc := range find.Services(snap, "") {
		if slices.ContainsFunc(svc.Ports, hasPort) || l.ServesHost(svc, server.Hostname()) {
			found := placeOf(nodesWithPlainData(snap, svc), false)
			found.Service = svc.Spec.Name
			return found
		}
	}
	return placeOf(nodes, !isInside && len(addrs) > 0)
}

// nodesWithPlainData returns the nodes of a service's running tasks, unless its data is mirrored or on a file server.
func nodesWithPlainData(snap *api.Snapshot, svc *api.Service) (nodes []api.NodeID) {
	if slices.ContainsFunc(svc.Spec.Task.Mounts, func(m api.Mount) bool { return m.Shared || api.Mirrors.Encoded(snap)[m.Source] != nil }) {
		return nil
	}
	for _, t := range find.Tasks(snap, svc.ID) {
		if t.IsRunning() && !slices.Contains(nodes, t.NodeID) {
			nodes = append(nodes, t.NodeID)
		}
	}
	return nodes
}
