package mirrors

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/volume"
)

// group has the mirrors that must be on the same nodes, because tasks mount them together.
type group struct {
	*planner
	members  []*api.Mirror
	services []*api.Service // that mount them, with their sidecars and owners
}

func (p *planner) groups() (groups []*group) {
	taken, sidecars := map[string]bool{}, p.snap.Sidecars()
	for _, first := range api.Sorted(p.mirrors) {
		g := &group{planner: p}
		add := func(name string) {
			if m := p.mirrors[name]; m != nil && !taken[name] {
				taken[name], g.members = true, append(g.members, m)
			}
		}
		add(first.Volume)
		for i := 0; i < len(g.members); i++ {
			for _, user := range p.users[g.members[i].Volume] {
				owner := cmp.Or(p.snap.ServiceByName(user.Spec.Task.NetworkMode.Owner()), user)
				for _, svc := range append([]*api.Service{owner}, sidecars[owner.Spec.Name]...) {
					if !slices.Contains(g.services, svc) && svc.Spec.Task.Attended == nil {
						g.services = append(g.services, svc)
						for _, m := range svc.Spec.Task.Mounts {
							add(m.Source)
						}
					}
				}
			}
		}
		if len(g.members) > 0 {
			groups = append(groups, g)
		}
	}
	return groups
}

// plan moves the primaries to one node, and the second copies to another.
func (g *group) plan() {
	target := g.target()
	ready := !slices.ContainsFunc(g.members, func(m *api.Mirror) bool { return m.Made && !hasCurrent(m, target) || g.awaitsTransfer(m) })
	for _, m := range g.members {
		if t := g.records.Transfer(m.Volume); t != nil && t.Phase == api.TransferInstalling && t.To == m.Second.Node && !movesBySwitch(t, m.Volume) {
			m.Order = g.order(m, false) // no promotion: the mirror's old files would replace the restored ones
			continue
		}
		_, failed := m.Faults[m.Primary.Node]
		mayPromote := volume.HasSpare(g.snap, m) && m.Order != api.MirrorDrop
		leaves, lost := mayPromote && ready && m.Second.Node == target, !volume.IsReady(g.snap, m.Primary.Node)
		if leaves && !isMounted(m) || mayPromote && (failed || lacksKeeper(g.snap, m.Primary.Node) || lost && target != m.Primary.Node || g.snap.Nodes[m.Primary.Node] == nil) {
			promote(m)
			leaves = false
		}
		m.Order = g.order(m, leaves)
	}
	partner := g.partner(target)
	for _, m := range g.members {
		if m.Next = partner; m.Primary.Node != target && volume.IsReady(g.snap, target) {
			m.Next = target
		}
		if m.Next == m.Primary.Node {
			m.Next = ""
		}
	}
}

// awaitsTransfer reports whether a move has not yet come to its switch.
func (g *group) awaitsTransfer(m *api.Mirror) bool {
	t := g.records.Transfer(m.Volume)
	return t != nil && t.Phase != api.TransferInstalling && volume.IsReady(g.snap, m.Primary.Node)
}

func hasCurrent(m *api.Mirror, node api.NodeID) bool {
	return m.Primary.Node == node || m.Current && m.Second.Node == node
}

// target returns the node for the primaries. It is their present node unless there is a better one.
func (g *group) target() api.NodeID {
	var present api.NodeID
	for _, m := range g.members {
		if t := g.records.Transfer(m.Volume); t != nil && movesBySwitch(t, m.Volume) {
			return t.To
		}
		if present == "" || m.Made && !g.keeps(present) && g.keeps(m.Primary.Node) {
			present = m.Primary.Node
		}
	}
	if _, at := g.plainVolume(); at == present && at != "" || g.snap.Nodes[at] != nil && g.snap.Nodes[at].Info.MayMirror() && volume.IsReady(g.snap, at) {
		return at
	}
	hasAll := func(id api.NodeID) bool {
		return !slices.ContainsFunc(g.members, func(m *api.Mirror) bool { return m.Primary.Node != "" && !hasCurrent(m, id) })
	}
	inUse := slices.ContainsFunc(g.members, func(m *api.Mirror) bool { return volume.InUse(g.snap, m) && m.Order != api.MirrorLeave })
	if g.keeps(present) && hasAll(present) && (inUse || g.snap.Nodes[present].TakesTasks()) {
		return present
	}
	for _, n := range api.Sorted(g.snap.Nodes) {
		if present != "" && g.keeps(n.ID) && hasAll(n.ID) && (n.TakesTasks() || !volume.IsReady(g.snap, present)) {
			return n.ID
		}
	}
	return present
}

// plainVolume returns a volume that binds one of the group's services to a node, and that node if there is one yet.
// Jobs do not count: the other services matter more.
func (g *group) plainVolume() (name string, at api.NodeID) {
	shared := g.snap.SharedVolumes()
	for _, svc := range g.services {
		for i := range svc.Spec.Task.Mounts {
			m := &svc.Spec.Task.Mounts[i]
			if !m.NamedVolume() || svc.Spec.Mode.Job() || g.mirrors[m.Source] != nil || shared.Has(m, m.Source) {
				continue
			}
			name = volume.TaskOf(svc, 1, "").Fill(m.Source, nil)
			if c := g.plainHome(name); c != nil {
				return name, c.Node
			}
		}
	}
	return name, ""
}

// suits reports whether a node may have copies, and run the group's services.
func (g *group) suits(n *api.Node) bool {
	return n != nil && n.Info.MayMirror() && n.Availability != api.AvailabilityDrain && !slices.ContainsFunc(g.services, func(svc *api.Service) bool {
		_, unmet := svc.Spec.Placement.Unmet(n)
		return !svc.Spec.Mode.Job() && (unmet || !svc.Spec.Task.Pin.Platform.Runs(n) || !svc.Spec.Task.Pin.Platforms.Runs(n))
	})
}

func (g *group) hasFailed(id api.NodeID) bool {
	return slices.ContainsFunc(g.members, func(m *api.Mirror) bool { return m.Faults[id].Why != "" })
}

// keeps reports whether nothing speaks against a node.
func (g *group) keeps(id api.NodeID) bool {
	return volume.IsReady(g.snap, id) && g.suits(g.snap.Nodes[id]) && !g.hasFailed(id)
}

// partner returns the node for the second copies; "" if there is none. A node that is down keeps them while its
// links hold: only its daemon is away.
func (g *group) partner(target api.NodeID) (best api.NodeID) {
	load := map[api.NodeID]int64{}
	for _, m := range g.mirrors {
		load[m.Primary.Node] += m.Size
		load[cmp.Or(m.Next, m.Second.Node)] += m.Size
	}
	var least []int64
	for _, n := range api.Sorted(g.snap.Nodes) {
		var seconds, linked int64
		for _, m := range g.members {
			seconds += count(m.Second.Node == n.ID || m.Next == n.ID)
			linked += count(m.Second.Node == n.ID && m.Current && isMounted(m))
		}
		there := n.State == api.NodeReady || linked == int64(len(g.members))
		if n.ID == target || !there || !g.suits(n) && seconds == 0 {
			continue
		}
		rank := []int64{count(!g.suits(n)), count(g.hasFailed(n.ID)), -linked, -seconds, count(!n.TakesTasks()), load[n.ID]}
		if best == "" || slices.Compare(rank, least) < 0 {
			best, least = n.ID, rank
		}
	}
	return best
}

func count(is bool) int64 {
	if is {
		return 1
	}
	return 0
}
