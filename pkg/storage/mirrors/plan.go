package mirrors

import (
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

const (
	// faultMemory is how long the leader avoids a node that could not mount or fill a copy.
	faultMemory = 10 * time.Minute
	// lastCopyMemory is that time for a current second copy, while the primary fails too: the tasks have no other copy.
	lastCopyMemory = time.Minute
)

// planner changes its own copies of the records. It never marks a copy as stale or as current: only the primary does.
type planner struct {
	snap    *api.Snapshot
	records *volume.Records
	mirrors map[string]*api.Mirror
	users   map[string][]*api.Service // by volume
	// failovers are the promotions of this plan, by volume.
	failovers map[string]*failover
	// holders are the holders after this plan, by volume. Only Plan fills it and sets waits.
	holders map[string]*holder
	waits   Waits
}

func newPlanner(snap *api.Snapshot) *planner {
	mirrors, _ := api.Mirrors.All(snap) // problems reports the error
	if len(mirrors) == 0 {              // reading the volumes takes time
		return &planner{snap: snap}
	}
	p := &planner{
		snap: snap, records: volume.Read(snap), mirrors: mirrors,
		users: map[string][]*api.Service{}, failovers: map[string]*failover{}, holders: map[string]*holder{},
	}
	for _, svc := range api.Sorted(snap.Services) {
		for _, m := range svc.Spec.Task.Mounts {
			if m.NamedVolume() && mirrors[m.Source] != nil {
				p.users[m.Source] = append(p.users[m.Source], svc)
			}
		}
	}
	return p
}

// Plan is the leader's planner. It chooses the nodes of the copies, promotes second copies, and gives orders.
func Plan(snap *api.Snapshot, now time.Time, newID func() string) (changes []api.Change, wake time.Time) {
	return Waits{Planned: plannedWait, Unplanned: unplannedWait, Failing: failingWait}.Plan(snap, now, newID)
}

// Plan is the leader's planner with these waits.
func (w Waits) Plan(snap *api.Snapshot, now time.Time, newID func() string) (changes []api.Change, wake time.Time) {
	p := newPlanner(snap)
	if len(p.mirrors) != len(api.Mirrors.Encoded(snap)) { // a record is unreadable
		return changes, wake
	}
	p.waits = w
	for _, m := range api.Sorted(p.mirrors) {
		wake = feature.Sooner(wake, forgetOldFaults(m, now))
		if p.hasEnded(m) {
			isReplaced := m.Order == api.MirrorDrop && m.Ending == "" // by a restore, which makes it anew
			if !isReplaced {
				changes = append(changes, volume.ForgetStatus(snap, m.Volume)...)
				changes = append(changes, api.Mirrors.Delete(snap, m.Volume)...)
				delete(p.mirrors, m.Volume)
				continue
			}
			m.Size = volume.ActualSize(snap, m) // a size that waits for room would keep the tasks down
			*m = api.Mirror{MirrorSpec: m.MirrorSpec, Stack: m.Stack, Cluster: snap.Cluster.Epoch}
		}
		if m.ID == "" {
			m.ID = newID()
			changes = append(changes, volume.ForgetStatus(snap, m.Volume)...)
		}
		p.updateSides(m)
		*m = volume.AfterDoubt(snap, *m)
	}
	for _, g := range p.groups() {
		g.plan(now)
	}
	for _, m := range api.Sorted(p.mirrors) {
		put, err := api.Mirrors.Put(snap, m.Volume, m)
		if err != nil { // a newer version's record stays as it is
			delete(p.failovers, m.Volume)
		}
		changes = append(changes, put...)
	}
	holders, waitEnds := planHolders(snap, p.holders, now)
	return slices.Concat(changes, planFailovers(snap, p.mirrors, p.failovers), holders, p.planSyncedDirectories()), feature.Sooner(wake, waitEnds)
}

// forgetOldFaults removes the faults of m whose nodes get another try. It returns when the next one does.
func forgetOldFaults(m *api.Mirror, now time.Time) (next time.Time) {
	isDown := m.Current && volume.HasFailed(m, m.Primary.Node)
	memory := func(node api.NodeID) time.Duration {
		if isDown && node == m.Second.Node {
			return lastCopyMemory
		}
		return faultMemory
	}
	maps.DeleteFunc(m.Faults, func(node api.NodeID, f api.MirrorFault) bool { return now.Sub(f.At).Abs() >= memory(node) })
	for node, f := range m.Faults {
		next = feature.Sooner(next, f.At.Add(memory(node)))
	}
	return next
}

// hasEnded reports whether a mirror has no copies any more, or has none yet and needs none. A second copy that is
// out of reach becomes a plain volume when its node returns.
func (p *planner) hasEnded(m *api.Mirror) bool {
	if m.Order == api.MirrorDrop {
		return !volume.IsReady(p.snap, m.Second.Node)
	}
	switch volume.PhaseOf(p.snap, m) {
	case volume.PhaseEnding:
		return !m.Made
	case volume.PhaseNew:
		return len(p.users[m.Volume]) == 0 && p.plainHome(m.Volume) == nil
	}
	return false
}

// updateSides changes the nodes of m. It follows machines that have joined again under a new ID, and chooses the
// primary of a mirror that is not made.
func (p *planner) updateSides(m *api.Mirror) {
	inDoubt := volume.InDoubt(p.snap, m)
	if n := p.joinedAgain(m, m.Primary); n != nil { // a primary checks its copy before it mounts
		m.Primary.Node = n.ID
	}
	// A second copy's machine may be empty, so it must propose volume.Rejoin. In doubt, it shows its note anyway.
	if n := p.joinedAgain(m, m.Second); n != nil && inDoubt {
		m.Second.Node = n.ID
	}
	if !m.Made && !inDoubt {
		m.Primary = p.firstPrimary(m)
	}
}

// joinedAgain returns the node with the hostname of a side whose node was removed, or nil.
func (p *planner) joinedAgain(m *api.Mirror, side api.MirrorSide) *api.Node {
	if p.snap.Nodes[side.Node] != nil {
		return nil
	}
	for _, n := range api.Sorted(p.snap.Nodes) {
		hasCopy := n.ID == m.Primary.Node || n.ID == m.Second.Node
		if n.Hostname == side.Hostname && !hasCopy {
			return n
		}
	}
	return nil
}

// firstPrimary returns the primary of a mirror that is not made: the node of its data, or else the node that the
// scheduler has chosen for its first task. It is zero if there is neither.
func (p *planner) firstPrimary(m *api.Mirror) (primary api.MirrorSide) {
	if c := p.plainHome(m.Volume); c != nil {
		return api.MirrorSide{Node: c.Node, Hostname: c.Hostname}
	}
	if p.takesTasks(m.Primary.Node) {
		return m.Primary
	}
	for _, t := range api.Sorted(p.snap.Tasks) {
		if isPlaced(t) && p.takesTasks(t.NodeID) && volume.Mounts(p.snap, t, m.Volume) {
			primary = sideOf(p.snap.Nodes[t.NodeID])
		}
	}
	return primary
}

func (p *planner) takesTasks(id api.NodeID) bool {
	n := p.snap.Nodes[id]
	return n != nil && n.TakesTasks()
}

// isPlaced reports whether a task has a node, and has not ended.
func isPlaced(t *api.Task) bool {
	return !t.IsPending() && t.IsLive()
}

func sideOf(n *api.Node) api.MirrorSide { return api.MirrorSide{Node: n.ID, Hostname: n.Hostname} }

// plainHome returns the current copy of a plain volume's lowest slot, or nil.
func (p *planner) plainHome(name string) (home *volume.Copy) {
	v := p.records.Get(name)
	for _, c := range v.Copies {
		if c.Slot != 0 && !c.Abandoned && (home == nil || c.Slot < home.Slot) {
			home = v.Current(c.Slot)
		}
	}
	return home
}

// cannotEnd reports whether the primary is unable to delete a mirror or to make it plain. The leader then withdraws
// the admin's request. It is too late for that once the other nodes are told to drop their copies.
func (p *planner) cannotEnd(m *api.Mirror) bool {
	primaryWorks := volume.IsReady(p.snap, m.Primary.Node) && !volume.HasFailed(m, m.Primary.Node)
	return !primaryWorks && m.Order != api.MirrorDrop
}

// order returns what a mirror's primary must do. With switches, the second copy is to take over.
func (p *planner) order(m *api.Mirror, switches bool) api.MirrorOrder {
	switch {
	case m.Order == api.MirrorDrop, volume.InDoubt(p.snap, m):
		return m.Order
	case !m.Made && p.records.Transfer(m.Volume) != nil, !p.records.MayBeMade(m):
		return api.MirrorWait
	case p.installsOn(m, m.Primary.Node):
		return api.MirrorUnfold
	case m.Ending != "":
		return m.Ending
	case switches:
		return api.MirrorLeave
	case p.mustStopForMount(m):
		return api.MirrorMount
	}
	return ""
}

// mustStopForMount reports whether a mirror's tasks must stop, and stay stopped until the primary has mounted it.
func (p *planner) mustStopForMount(m *api.Mirror) bool {
	switch {
	case volume.HasFailed(m, m.Primary.Node):
		return true
	case volume.IsMounted(m):
		return m.Mounted != m.MirrorSpec && !growsInUse(p.snap, m) // its size or flush has changed
	case !m.Made && volume.InUse(p.snap, m): // tasks still run on the plain volume
		return true
	}
	return m.Order == api.MirrorMount
}

// growsInUse reports whether the primary can give a mirror its new settings while the tasks run on.
func growsInUse(snap *api.Snapshot, m *api.Mirror) bool {
	isAble := snap.Nodes[m.Primary.Node] != nil && !volume.StatusOf(snap, m).MustRemount
	return isAble && onlyResizes(m) && m.Order != api.MirrorMount
}

// installsOn reports whether a transfer is installing other content of a mirror's volume on a node.
func (p *planner) installsOn(m *api.Mirror, node api.NodeID) bool {
	t := p.records.Transfer(m.Volume)
	if t == nil || movesBySwitch(t, m.Volume) {
		return false
	}
	return t.Phase == api.TransferInstalling && volume.TargetOf(t, m.Volume) == node
}

func movesBySwitch(t *api.Transfer, name string) bool {
	return slices.ContainsFunc(t.Volumes, func(v api.TransferVolume) bool { return v.Name == name && v.Mirrored })
}

// Judge answers a proposal, and returns its changes.
func Judge(snap *api.Snapshot, p *volume.Proposal, now time.Time) (volume.Verdict, []api.Change, error) {
	p = p.Bounded()
	verdict := volume.Verdict{Version: snap.Version()}
	changes, err := volume.PlanProposal(snap, p, now)
	switch {
	case api.CodeOf(err) == api.CodeConflict:
		verdict.Refusal = err.Error()
		changes = nil
	case err != nil:
		return volume.Verdict{}, nil, err
	}
	verdict.Mirror, err = api.Mirrors.Get(snap.With(changes), p.Volume)
	if err == nil && verdict.Refusal == "" && p.Kind == volume.Release {
		changes = append(changes, planHeldOpen(snap, verdict.Mirror, p)...)
	}
	return verdict, changes, err
}
