package feature

import (
	"context"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/ipam"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// TakenPort is a port that a service asks for, and on which a process of some nodes listens.
type TakenPort struct {
	Service string
	api.Port
	Nodes []string // hostnames
}

// FindTakenPort returns the first new published port on which a node's own process listens, or nil. The
// process would keep its clients, so the service would not answer on that node.
func (m *Manager) FindTakenPort(ctx context.Context, specs []api.ServiceSpec) *TakenPort {
	snap := m.Replica.Snapshot()
	var ports []api.Port
	for i := range specs {
		ports = append(ports, specs[i].Ports...)
	}
	publishers := ipam.PublishersOf(snap, ports)
	var answers *api.Answers[api.Listeners]
	for i := range specs {
		spec := &specs[i]
		if old := snap.ServiceByName(spec.Name); old != nil && old.Spec.Task.NetworkMode == api.NetworkHost {
			continue // the process may be its own
		}
		for _, p := range spec.Ports {
			if !isNew(publishers, spec.Name, p) {
				continue
			}
			if answers == nil {
				answers = AskNodes(ctx, m, api.CallListeners, find.ReadyNodes(snap, find.AnyNode), &api.Empty{}, CheckTimeout)
			}
			if on := listeningOn(answers, snap, spec, p); len(on) > 0 {
				return &TakenPort{spec.Name, p, on}
			}
		}
	}
	return nil
}

// isNew reports whether a service asks for a port that no service has yet.
func isNew(publishers ipam.Publishers, service string, p api.Port) bool {
	asks := &api.Service{Spec: api.ServiceSpec{Name: service, Ports: []api.Port{p}}}
	return p.Published != 0 && publishers.Conflict(asks) == nil
}

// listeningOn returns the nodes where a process listens on a port that the service would
// publish there. A node that does not answer counts as free.
func listeningOn(answers *api.Answers[api.Listeners], snap *api.Snapshot, spec *api.ServiceSpec, p api.Port) (names []string) {
	same := func(l netip.AddrPort) bool { return network.Hides(p, l) }
	for _, a := range answers.Nodes {
		published := !p.Host || find.Suits(&spec.Placement, snap.Nodes[a.Node])
		if a.Answer != nil && published && slices.ContainsFunc(a.Answer.Of(p.Protocol), same) {
			names = append(names, a.Hostname)
		}
	}
	return names
}
