package node

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/ruleset"
)

// ipv6Facts finds the tasks of this node that may get IPv6 clients, and cannot answer them.
func (m *member) ipv6Facts(view *api.Snapshot, containers map[api.TaskID]api.ContainerState) api.IPv6Facts {
	devices, err := m.clientDevices()
	if err != nil {
		m.log.Warn("cannot see whether IPv6 clients reach this node", "err", err)
	}
	facts := api.IPv6Facts{Off: netdev.IPv6IsOff()}
	facts.Clients = slices.ContainsFunc(devices, func(d ruleset.Device) bool { return slices.ContainsFunc(d.Addrs, netip.Addr.Is6) })
	plan := network.Plan(view, m.self.Node, nil, nil)
	backends := network.IPv6Backends(&plan, facts.Clients)
	for id, state := range containers {
		t := view.Tasks[id]
		hasOwnNetwork := state.SandboxRunning && state.NetworkMode == ""
		if t == nil || !hasOwnNetwork || !backends[t.Endpoint.Addr] {
			continue
		}
		has, err := m.network.links.HasAddress6(state.NetNS)
		if err != nil { // the task has just ended
			m.log.Debug("cannot see a task's addresses", "task", id, "err", err)
		} else if !has {
			facts.Lacking = append(facts.Lacking, view.TaskName(t))
		}
	}
	slices.Sort(facts.Lacking)
	facts.Lacking = slices.Compact(facts.Lacking) // an update runs two tasks of one name
	return facts
}
