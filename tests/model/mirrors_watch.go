package model

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	volumerecords "github.com/orch-dev/orch/pkg/plan/volume"
)

// mirrorWorld is what the day keeps about mirrors.
type mirrorWorld struct {
	connections int
	seconds     map[string]*mirrorProcess // by the keys of their links
	histories   map[string]*history       // by the mirror's ID
	lost        map[lostCopy]bool

	// Only drills set these.
	used   int64 // bytes in each mirror
	differ bool  // comparisons find a difference
}

// history has the rows that a mirror has acknowledged, on whichever node.
type history struct {
	newest *row
	began  time.Time
}

// lostCopy is a copy that a fault has destroyed, and that was not filled again.
type lostCopy struct{ id, hostname string }

func watchMirrors(w *world) watcher {
	w.mirrors = mirrorWorld{seconds: map[string]*mirrorProcess{}, histories: map[string]*history{}, lost: map[lostCopy]bool{}}
	return watcher{
		committed: func(before, after *api.Snapshot, _ []byte) {
			changedRecords(api.Mirrors, before, after, func(old, m *api.Mirror) {
				w.trace("%d: mirror %s is %+v", after.Index, cmp.Or(m, old).Volume, m)
				if m != nil {
					w.checkTrusted(m)
				}
			})
		},
		started: w.checkMounts,
		tick: func() {
			for _, p := range w.mirrorProcesses() {
				p.look()
			}
			for _, m := range w.allMirrors() {
				w.checkTrusted(m)
			}
		},
		mend: mendMirrors, unsettled: w.unsettledMirrors,
	}
}

func (w *world) allMirrors() []*api.Mirror {
	all, err := api.Mirrors.All(w.state)
	must(err)
	return api.Sorted(all)
}

// mirrorProcesses returns the processes that run.
func (w *world) mirrorProcesses() (all []*mirrorProcess) {
	for _, m := range w.machines {
		for _, c := range api.Sorted(m.copies) {
			if c.process.runs() {
				all = append(all, c.process)
			}
		}
	}
	return all
}

// isLive reports whether a record says where a volume's data is. A record from before a recovery does not.
func (w *world) isLive(m *api.Mirror) bool {
	ends := []api.MirrorOrder{api.MirrorUnfold, api.MirrorDelete, api.MirrorDrop}
	return m != nil && m.Made && m.Cluster == w.group.epoch && !slices.Contains(ends, m.Order)
}

// trusted returns the sides that have all acknowledged rows, if the record is right.
func trusted(m *api.Mirror) []api.MirrorSide {
	if m.Current {
		return []api.MirrorSide{m.Primary, m.Second}
	}
	return []api.MirrorSide{m.Primary}
}

// copyOn returns a side's copy of a mirror; nil if that has no files.
func (w *world) copyOn(side api.MirrorSide, m *api.Mirror) *mirrorCopy {
	for _, host := range w.machines {
		if c := host.copies[m.Volume]; host.name == side.Hostname && c != nil && c.content != nil && c.content.mirror == m.ID {
			return c
		}
	}
	return nil
}

// Neither case loses a row: a mount of such a copy would break onlyCurrentServes.
var (
	copyDestroyed = blindSpot("mirror-copy-destroyed", trustedIsWhole,
		"A record trusts a copy that a fault has destroyed, and the model does not know when the leader must notice.")
	mirrorEnded = blindSpot("mirror-ended-since", trustedIsWhole,
		"A restored state has the record of a mirror whose copies were rightly deleted later.")
)

// checkTrusted checks that the primary's copy and a current one have each acknowledged row, unless a fault has
// destroyed that copy. After a recovery, `volume forget` may choose a copy that lacks rows.
func (w *world) checkTrusted(m *api.Mirror) {
	h := w.mirrors.histories[m.ID]
	if h == nil || !w.isLive(m) {
		return
	}
	for _, side := range trusted(m) {
		switch c := w.copyOn(side, m); {
		case c != nil && !c.content.torn && c.content.newest.has(h.newest):
		case c == nil && w.mirrors.lost[lostCopy{m.ID, side.Hostname}] && w.excuse(copyDestroyed, m.ID+side.Hostname):
		case c == nil && w.wasRewound(h.began) && w.excuse(mirrorEnded, m.ID):
		case c == nil:
			w.violate(trustedIsWhole, "the record of %s trusts %s, which has deleted its copy", m.Volume, side.Hostname)
		case side == m.Primary && m.Base > 0 && m.Since == m.Base && w.wasSaid(h.began, func(a answer) bool { return a.is("volume forget", m.Volume) }):
			h = &history{c.content.newest, time.Now()}
			w.mirrors.histories[m.ID] = h
		default:
			w.violate(trustedIsWhole, "the record of %s trusts %s, which has %v (torn: %t), but %v were acknowledged", m.Volume, side.Hostname, c.content.newest, c.content.torn, h.newest)
		}
	}
}

// wasRewound reports whether the cluster was recovered or restored since a time.
func (w *world) wasRewound(since time.Time) bool {
	return w.wasSaid(since, func(a answer) bool { return a.is("cluster restore") || a.is("cluster recover") })
}

// mounted sees each mount of a mirror.
func (p *mirrorProcess) mounted() {
	content := p.own.content
	if p.mirrors.histories[content.mirror] == nil {
		p.mirrors.histories[content.mirror] = &history{content.newest, time.Now()}
	}
	switch p.history = p.mirrors.histories[content.mirror]; {
	case p.hidden.mount != nil || p.hidden.content.exists() && !p.hidden.content.isEmpty():
		p.violate(rowsKept, "%v hides %v", p, p.hidden.content.newest)
	case content.torn || !content.newest.has(p.history.newest):
		p.violate(onlyCurrentServes, "%v mounts %v (torn: %t), but %v were acknowledged", p, content.newest, content.torn, p.history.newest)
	}
	p.moveHomes(content.mirror, content)
}

// acknowledged sees each row of a mirror. The row must follow the last one, so two nodes cannot acknowledge in turn.
func (p *mirrorProcess) acknowledged() {
	newest := p.own.content.newest
	if !newest.has(p.history.newest) {
		p.violate(onlyCurrentServes, "%v acknowledges %v, and another node has acknowledged %v", p, newest, p.history.newest)
	}
	p.history.newest = newest
}

// checkMounts checks that a task gets the mirror, and not a plain directory of the same name.
func (w *world) checkMounts(c *container) {
	placed := w.data.placed[c.task.ID].state
	for _, mount := range c.task.Spec.Mounts {
		m, _ := api.Mirrors.Get(w.state, mount.Source)
		if placed == nil || !mount.NamedVolume() || !w.isLive(m) {
			continue
		}
		v := c.machine.engine.volumes[mount.Source]
		if then, _ := api.Mirrors.Get(placed, m.Volume); then != nil && then.ID == m.ID && (v == nil || v.content.mirror != m.ID) {
			w.violate(onlyCurrentServes, "%v starts without the mirror %s", c, m.Volume)
		}
	}
}

// moveHomes lets the ledgers follow a mirror's rows to another directory.
func (w *world) moveHomes(id string, to *directory) {
	for _, l := range w.data.ledgers {
		if id != "" && l.home != nil && l.home.mirror == id && to.newest.has(l.newest) {
			l.home = to
		}
	}
}

// dropContent sees each copy that orch deletes or overwrites. Only `volume rm` may delete the home of rows.
func (m *machine) dropContent(name string, c *mirrorCopy) {
	if c.process.runs() && c.process.history != nil {
		m.violate(rowsKept, "%v deletes its copy of %s, which is mounted", m, name)
	}
	if c.content == nil {
		return
	}
	m.happened("%v deletes its copy of %s with %v", m, name, c.content.newest)
	for r, l := range m.data.ledgers {
		if l.home == c.content && l.newest != nil && !m.wasSaid(l.since.at, func(a answer) bool { return a.is("volume rm", r.volume) }) {
			m.violate(rowsKept, "%v deletes its copy of %s with %v, and no command has asked for that", m, name, l.newest)
		}
	}
	c.content = nil
}

// loseCopies destroys the copies of a machine without power. The rows must survive if the record trusts another copy.
func (m *machine) loseCopies() {
	for _, c := range m.copies {
		m.mirrors.lost[lostCopy{c.note.ID, m.name}] = true
	}
	for _, record := range m.allMirrors() {
		if c := m.copyOn(record.Second, record); c != nil && record.Current && record.Primary.Hostname == m.name && m.isLive(record) {
			m.moveHomes(record.ID, c.content)
		}
	}
	clear(m.copies)
}

// needsOperator reports whether the manual lets a mirror wait for a command: it is in doubt, or no node of the
// cluster has a copy that the record trusts.
func (w *world) needsOperator(m *api.Mirror) bool {
	has := func(side api.MirrorSide) bool {
		return w.state.Nodes[side.Node] != nil && (!m.Made || w.copyOn(side, m) != nil)
	}
	return volumerecords.InDoubt(w.state, m) || m.Primary.Node != "" && m.Order != api.MirrorDrop && !slices.ContainsFunc(trusted(m), has)
}

// mendMirrors follows the advice for those mirrors, and for no others.
func mendMirrors(s *step) {
	for range 3 {
		if s.within(30*time.Second, func() bool { return !slices.ContainsFunc(s.allMirrors(), s.needsOperator) }) {
			return
		}
		for _, m := range s.allMirrors() {
			newest, _ := volumerecords.NewestCopy(s.state, m)
			if s.needsOperator(m) && (newest != nil || s.chance(50) || !s.orch("volume restore %s", m.Volume).succeeded()) {
				s.orch("volume forget %s", m.Volume)
			}
		}
		mendVolumes(s) // a mirror in doubt blocks the commands for the other volumes of its tasks
	}
}

// unsettledMirrors checks that each mirror is mounted, has two equal copies if two nodes suit it, and serves its tasks.
func (w *world) unsettledMirrors() string {
	for _, m := range w.allMirrors() {
		if restless := w.unsettledMirror(m); restless != "" {
			return fmt.Sprintf("the mirror %s %s: %+v", m.Volume, restless, *m)
		}
	}
	for _, host := range w.machinesWhere(w.isUp) {
		for _, name := range api.SortedKeys(host.copies) {
			c := host.copies[name]
			m, _ := api.Mirrors.Get(w.state, name)
			if c.note.ID != "" && (m == nil || m.ID != c.note.ID || m.Current && host.name != m.Primary.Hostname && host.name != m.Second.Hostname) {
				return fmt.Sprintf("%v keeps a copy of %s that no mirror needs", host, name)
			}
		}
	}
	return ""
}

func (w *world) unsettledMirror(m *api.Mirror) string {
	users := slices.DeleteFunc(api.Sorted(w.state.Services), func(svc *api.Service) bool {
		return !slices.ContainsFunc(svc.Spec.Task.Mounts, func(mount api.Mount) bool { return mount.Source == m.Volume })
	})
	suitsAll := func(n *api.Node) bool {
		return n != nil && n.Availability != api.AvailabilityDrain && !slices.ContainsFunc(users, func(svc *api.Service) bool {
			_, unmet := svc.Spec.Placement.Unmet(n)
			return unmet
		})
	}
	first, second := w.copyOn(m.Primary, m), w.copyOn(m.Second, m)
	switch {
	case m.Primary.Node == "" && !m.Made: // it waits for its first task
		return ""
	case m.Order != "" || m.Mounted != m.MirrorSpec || first == nil || !first.process.runs():
		return "is not mounted"
	case !m.Current && slices.ContainsFunc(api.Sorted(w.state.Nodes), func(n *api.Node) bool { return n.ID != m.Primary.Node && suitsAll(n) }):
		return "has one current copy"
	case m.Current && (second == nil || !first.process.linked() || first.process.peer != second.process):
		return "has no link"
	case m.Current && (first.content.newest != second.content.newest || first.unacknowledged != second.unacknowledged):
		return "has copies that differ"
	}
	for _, side := range trusted(m) {
		if n := w.state.Nodes[side.Node]; suitsAll(n) && n.TakesTasks() {
			if t := w.waitingTask(users, m); t != nil {
				return fmt.Sprintf("could serve %s on %s, which waits (%s)", t.Name(), n.Hostname, t.Reason)
			}
		}
	}
	return ""
}

// waitingTask returns a pending task of a mirror's only user, if nothing but mirrors decides about its node.
func (w *world) waitingTask(users []*api.Service, m *api.Mirror) *api.Task {
	isPlain := func(mount api.Mount) bool { // a mirror that is not made goes where a node has its plain volume
		other, _ := api.Mirrors.Get(w.state, mount.Source)
		return other == nil || !other.Made && len(volumerecords.Read(w.state).Listed(mount.Source)) > 0
	}
	for _, t := range api.Sorted(w.state.Tasks) {
		if len(users) == 1 && users[0].Stack == "bank" && t.ServiceID == users[0].ID && t.Status.State == api.TaskPending &&
			volumerecords.Mounts(w.state, t, m.Volume) && !slices.ContainsFunc(t.Spec.Mounts, isPlain) {
			return t
		}
	}
	return nil
}
