package mirrors

import (
	"cmp"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// group has the mirrors that must be on the same nodes, because tasks mount them together.
type group struct {
	*planner
	members  []*api.Mirror
	services []*api.Service // that mount them, with their sidecars and owners
}

func (p *planner) groups() (groups []*group) {
	if len(p.mirrors) == 0 { // finding the sidecars takes time
		return nil
	}
	taken := map[string]bool{}
	sidecars := p.snap.Sidecars()
	for _, first := range api.Sorted(p.mirrors) {
		if taken[first.Volume] {
			continue
		}
		taken[first.Volume] = true
		g := &group{planner: p, members: []*api.Mirror{first}}
		for i := 0; i < len(g.members); i++ { // addService adds members
			for _, user := range p.users[g.members[i].Volume] {
				owner := cmp.Or(p.snap.ServiceByName(user.Spec.Task.NetworkMode.Owner()), user)
				g.addService(owner, taken)
				for _, sidecar := range sidecars[owner.Spec.Name] {
					g.addService(sidecar, taken)
				}
			}
		}
		groups = append(groups, g)
	}
	return groups
}

// addService adds a service, and its mirrors that are not yet taken. It marks those in taken.
func (g *group) addService(svc *api.Service, taken map[string]bool) {
	if slices.Contains(g.services, svc) || svc.Spec.Task.Attended != nil {
		return
	}
	g.services = append(g.services, svc)
	for _, mount := range svc.Spec.Task.Mounts {
		if m := g.mirrors[mount.Source]; m != nil && !taken[m.Volume] {
			taken[m.Volume] = true
			g.members = append(g.members, m)
		}
	}
}

// plan changes the members' records. It moves the primaries to one node, and the second copies to another.
func (g *group) plan(now time.Time) {
	crowded := g.crowded()
	to := g.target(crowded)
	to.ready = g.readyToSwitch(to.node)
	for _, m := range g.members {
		if g.seeksNode(m) && g.isUsable(to.node) && g.takesTasks(to.node) {
			m.Primary = sideOf(g.snap.Nodes[to.node])
		}
		if reason := g.promotionReason(m, to); reason != "" {
			g.failovers[m.Volume] = newFailover(m, reason, now)
			promote(m)
		}
		if g.cannotEnd(m) {
			m.Ending = ""
		}
		m.Order = g.order(m, g.switches(m, to))
		g.updateHolder(m, now)
	}
	partner := g.partner(to.node, crowded, now)
	for _, m := range g.members {
		m.Next = g.next(m, to.node, partner)
	}
}

// readyToSwitch reports whether all members could switch to a node now.
func (g *group) readyToSwitch(node api.NodeID) bool {
	for _, m := range g.members {
		lacksCopy := m.Made && !hasCurrent(m, node)
		if lacksCopy || g.awaitsTransfer(m) {
			return false
		}
	}
	return true
}

// awaitsTransfer reports whether a move has not yet come to its switch.
func (g *group) awaitsTransfer(m *api.Mirror) bool {
	t := g.records.Transfer(m.Volume)
	return t != nil && t.Phase != api.TransferInstalling && volume.IsReady(g.snap, m.Primary.Node)
}

func hasCurrent(m *api.Mirror, node api.NodeID) bool {
	return m.Primary.Node == node || m.Current && m.Second.Node == node
}

// next returns the value of a mirror's Next. A mirror whose primary is not on the target first needs a copy there.
func (g *group) next(m *api.Mirror, target, partner api.NodeID) api.NodeID {
	switch {
	case m.Primary.Node != target && volume.IsReady(g.snap, target):
		return target
	case reboot.GoesOnWithout(g.snap, m, m.Second.Node):
		return m.Primary.Node
	case reboot.GoesOnWithout(g.snap, m, partner):
		return ""
	case partner != "" && partner != m.Primary.Node:
		return partner
	case g.secondIsRemoved(m): // its link may hold, although the machine has left the cluster: see volume.SecondMustGo
		return m.Primary.Node
	}
	return ""
}

func (g *group) secondIsRemoved(m *api.Mirror) bool {
	return m.Second.Node != "" && g.snap.Nodes[m.Second.Node] == nil
}
