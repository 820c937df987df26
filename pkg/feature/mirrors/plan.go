package mirrors

import (
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/feature"
	"github.com/orch-dev/orch/pkg/volume"
)

// faultMemory is how long the leader avoids a node that could not mount or fill a copy.
const faultMemory = 10 * time.Minute

// planner changes its own copies of the records. It never marks a copy as stale or as current: only the primary does.
type planner struct {
	snap    *api.Snapshot
	records *volume.Records
	mirrors map[string]*api.Mirror
	users   map[string][]*api.Service // by volume
}

func newPlanner(snap *api.Snapshot) *planner {
	mirrors, _ := api.Mirrors.All(snap) // problems reports the error
	if len(mirrors) == 0 {              // reading the volumes takes time
		return &planner{snap: snap}
	}
	p := &planner{snap: snap, records: volume.Read(snap), mirrors: mirrors, users: map[string][]*api.Service{}}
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
	if len(api.Mirrors.Encoded(snap)) == 0 {
		return nil, wake
	}
	p := newPlanner(snap)
	for _, m := range api.Sorted(p.mirrors) {
		maps.DeleteFunc(m.Faults, func(_ api.NodeID, f api.MirrorFault) bool { return now.Sub(f.At).Abs() >= faultMemory })
		for _, f := range m.Faults {
			wake = feature.Sooner(wake, f.At.Add(faultMemory))
		}
		if p.hasEnded(m) {
			if m.Ending != "" || m.Order != api.MirrorDrop {
				changes = append(append(changes, volume.StatusRecords.Delete(snap, m.Volume)...), api.Mirrors.Delete(snap, m.Volume)...)
				delete(p.mirrors, m.Volume)
				continue
			}
			*m = api.Mirror{MirrorSpec: m.MirrorSpec, Stack: m.Stack, Cluster: snap.Cluster.Epoch}
		}
		if m.ID == "" {
			m.ID, changes = newID(), append(changes, volume.StatusRecords.Delete(snap, m.Volume)...)
		}
		p.findSides(m)
		volume.SettleDoubt(snap, m)
	}
	for _, g := range p.groups() {
		g.plan()
	}
	for _, m := range api.Sorted(p.mirrors) {
		put, _ := api.Mirrors.Put(snap, m.Volume, m) // a newer version's record stays as it is
		changes = append(changes, put...)
	}
	return changes, wake
}

// hasEnded reports whether a mirror has no copies any more, or has none yet and needs none. A second copy that is
// out of reach becomes a plain volume when its node returns.
func (p *planner) hasEnded(m *api.Mirror) bool {
	if m.Order == api.MirrorDrop {
		return !volume.IsReady(p.snap, m.Second.Node)
	}
	return !m.Made && !volume.InDoubt(p.snap, m) && (m.Ending != "" || len(p.users[m.Volume]) == 0 && p.plainHome(m.Volume) == nil)
}

// findSides follows nodes that have joined again under a new ID. A mirror that is not made gets the node of its data,
// or else the node that the scheduler has chosen for its first task.
func (p *planner) findSides(m *api.Mirror) {
	for _, side := range []*api.MirrorSide{&m.Primary, &m.Second} {
		for _, n := range api.Sorted(p.snap.Nodes) {
			if p.snap.Nodes[side.Node] == nil && n.Hostname == side.Hostname && n.ID != m.Primary.Node && n.ID != m.Second.Node {
				side.Node = n.ID
			}
		}
	}
	if m.Made || volume.InDoubt(p.snap, m) {
		return
	}
	if c := p.plainHome(m.Volume); c != nil {
		m.Primary = api.MirrorSide{Node: c.Node, Hostname: c.Hostname}
		return
	}
	if n := p.snap.Nodes[m.Primary.Node]; n != nil && n.TakesTasks() {
		return
	}
	m.Primary = api.MirrorSide{}
	for _, t := range api.Sorted(p.snap.Tasks) {
		if n := p.snap.Nodes[t.NodeID]; n != nil && n.TakesTasks() && t.Status.State != api.TaskPending && !t.Status.State.Terminal() && volume.Mounts(p.snap, t, m.Volume) {
			m.Primary = sideOf(n)
		}
	}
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

// order returns what a mirror's primary must do. With leaves, the second copy is to take over.
func (p *planner) order(m *api.Mirror, leaves bool) api.MirrorOrder {
	t := p.records.Transfer(m.Volume)
	_, failed := m.Faults[m.Primary.Node]
	if m.Order != api.MirrorDrop && (failed || !volume.IsReady(p.snap, m.Primary.Node)) {
		m.Ending = ""
	}
	switch {
	case m.Order == api.MirrorDrop, volume.InDoubt(p.snap, m):
		return m.Order
	case t != nil && !m.Made:
		return api.MirrorWait
	case t != nil && t.Phase == api.TransferInstalling && t.To == m.Primary.Node && !movesBySwitch(t, m.Volume):
		return api.MirrorUnfold
	case m.Ending != "":
		return m.Ending
	case leaves:
		return api.MirrorLeave
	case failed, lacksKeeper(p.snap, m.Primary.Node), isMounted(m) && m.Mounted != m.MirrorSpec, !m.Made && volume.InUse(p.snap, m), !isMounted(m) && m.Order == api.MirrorMount:
		return api.MirrorMount
	}
	return ""
}

// lacksKeeper reports whether a node runs an older version, which would start tasks on an empty volume.
func lacksKeeper(snap *api.Snapshot, id api.NodeID) bool {
	return snap.Nodes[id] != nil && !snap.Nodes[id].Info.Has(api.FeatureMirrors)
}

func isMounted(m *api.Mirror) bool { return m.Mounted != api.MirrorSpec{} }

func movesBySwitch(t *api.Transfer, name string) bool {
	return slices.ContainsFunc(t.Volumes, func(v api.TransferVolume) bool { return v.Name == name && v.Mirrored })
}

// promote exchanges the roles of two current copies. Both stay current until the new primary has checked its copy.
func promote(m *api.Mirror) {
	m.Primary, m.Second, m.Mounted, m.Order = m.Second, m.Primary, api.MirrorSpec{}, ""
	m.Epoch++
}

// Judge answers a proposal, and returns its changes.
func Judge(snap *api.Snapshot, p *volume.Proposal, now time.Time) (verdict volume.Verdict, _ []api.Change, _ error) {
	changes, err := volume.PlanProposal(snap, p, now)
	if api.CodeOf(err) == api.CodeConflict {
		verdict.Refusal, changes = err.Error(), nil
	} else if err != nil {
		return verdict, nil, err
	}
	verdict.Version = snap.Version()
	verdict.Mirror, err = api.Mirrors.Get(snap.With(changes), p.Volume)
	return verdict, changes, err
}
