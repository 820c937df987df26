package mirrors

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/manual"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

const fillingPercent = 85

func problems(snap *api.Snapshot, now time.Time) (found []api.Problem) {
	if _, err := api.Mirrors.All(snap); err != nil {
		return []api.Problem{{Kind: api.KindCluster, Name: "mirrors", Code: api.ProblemUnreadable, Why: err.Error(), Do: "upgrade all managers to the same version of orch"}}
	}
	planned := reboot.PlannedAt(snap, now)
	for _, g := range newPlanner(snap).groups() {
		for _, m := range g.members {
			for _, p := range g.problemsOf(m, now) {
				p.Planned = g.followsFromReboot(m, p.Code, planned)
				found = append(found, p)
			}
		}
	}
	return found
}

// followsFromReboot reports whether the reboots that go as planned explain a problem of a mirror.
func (g *group) followsFromReboot(m *api.Mirror, code api.ProblemCode, planned reboot.Planned) bool {
	primary, second := m.Primary.Node, m.Second.Node
	if h := holderOf(g.snap, m); h != nil {
		second = h.Node
	}
	switch {
	case code == api.ProblemMirrorDown:
		return planned.Reboots(primary) && volume.PhaseOf(g.snap, m) == volume.PhaseLost
	case code != api.ProblemMirrorSingle:
		return false
	case planned.Reboots(second):
		return true
	}
	// The second copy catches up, or is filled so that it can take over.
	isFilled := volume.IsReady(g.snap, m.Next) && m.Next != primary && !volume.HasFailed(m, m.Next)
	return isFilled && (planned.Concerns(m.Next) || planned.Reboots(primary))
}

// problemsOf returns a mirror's problems, the worst first.
func (g *group) problemsOf(m *api.Mirror, now time.Time) (found []api.Problem) {
	add := func(code api.ProblemCode, why, do string) {
		found = append(found, api.Problem{Kind: api.KindVolume, Name: m.Volume, Code: code, Why: why, Do: do})
	}
	if why, do := g.whyDown(m); why != "" {
		add(api.ProblemMirrorDown, why, do)
		return found
	}
	if !m.Made || m.Order == api.MirrorDrop {
		return nil
	}
	status := volume.StatusOf(g.snap, m)
	switch waits, advice := g.whyWaiting(m, now); {
	case waits != "" && m.Current:
		add(api.ProblemMirrorSingle, "its tasks cannot fail over: "+waits, advice)
	case waits != "":
		add(api.ProblemMirrorSingle, "its only current copy is on "+m.Primary.Hostname+": "+waits, advice)
	case !m.Current || g.secondIsRemoved(m):
		why, do := g.whySingle(m, status)
		add(api.ProblemMirrorSingle, "its only current copy is on "+m.Primary.Hostname+": "+why, do)
	case m.Next == m.Second.Node && !g.secondCouldRunTasks(m):
		add(api.ProblemMirrorSingle, "its tasks cannot fail over"+g.surveyNodes().objections, "change the nodes or the services' constraints or reservations, or add a node")
	}
	switch {
	case status.Total == 0: // not reported yet
	case volume.ActualSize(g.snap, m) < m.Size:
		why := fmt.Sprintf("it could not grow to %s: the disk of %s lacks the room. It is %d%% full", overview.Bytes(m.Size), status.Cramped.Hostname, status.Used*100/status.Total)
		add(api.ProblemVolumeFilling, why, fmt.Sprintf("free some space on %s, and the volume grows by itself. Or deploy with size: %dm again", status.Cramped.Hostname, status.Cramped.Size>>20))
	case status.Used*100 >= status.Total*fillingPercent:
		add(api.ProblemVolumeFilling, fmt.Sprintf("it is %d%% full: %s of %s", status.Used*100/status.Total, overview.Bytes(status.Used), overview.Bytes(status.Total)),
			"raise x-orch.size in the compose file and deploy, or delete files")
	case hasNotGrown(m, status): // the image has grown, but not its file system
		add(api.ProblemVolumeFilling, "it could not grow to "+overview.Bytes(m.Size)+" on "+m.Primary.Hostname, "free some space on that node, and deploy with a larger size")
	}
	for _, damage := range recentDamage(m, status, now) {
		add(api.ProblemMirrorDiffered, damage.why, damage.do)
	}
	return found
}

// secondCouldRunTasks reports whether a failover would leave the tasks as well off. Tasks that the primary's node cannot
// run either are their service's problem.
func (g *group) secondCouldRunTasks(m *api.Mirror) bool {
	primary, second := g.snap.Nodes[m.Primary.Node], g.snap.Nodes[m.Second.Node]
	if !g.suits(second) {
		return false
	}
	return g.whyIncapable(second) == "" || primary != nil && g.whyIncapable(primary) != ""
}

// hasNotGrown reports whether a mirror's file system is too small for its size. A report from before the last mount
// does not count, so the join after that mount must have ended.
func hasNotGrown(m *api.Mirror, status volume.MirrorStatus) bool {
	return m.Mounted == m.MirrorSpec && m.Current && status.Total < volume.MirrorCapacity(m.Size)
}

// restoreOrForget is the advice for a volume whose current copies are all out of reach.
func (g *group) restoreOrForget(name string) string {
	backups, _ := volume.Backups(g.snap) // the backups report an unreadable record
	if !slices.ContainsFunc(backups[name], func(b *api.VolumeBackup) bool { return !b.Discarded }) {
		return fmt.Sprintf("start empty with `orch volume forget %s`", shell.Word(name))
	}
	return fmt.Sprintf("go on from a backup with `orch volume restore %[1]s`, or start empty with `orch volume forget %[1]s`", shell.Word(name))
}

// whyDown says why a mirror serves no task, and what to do. Both are empty if it does, or will soon.
func (g *group) whyDown(m *api.Mirror) (why, do string) {
	status := volume.StatusOf(g.snap, m)
	switch phase := volume.PhaseOf(g.snap, m); {
	case status.Obstacle != "" && m.Order != "" && volume.IsMounted(m):
		return "its tasks are stopped for a change on " + m.Primary.Hostname + ", but " + status.Obstacle, "fix that, and orch goes on"
	case g.records.Transfer(m.Volume) != nil:
		return "", ""
	case phase == volume.PhaseInDoubt:
		return g.whyInDoubt(m)
	case volume.HasFailed(m, m.Primary.Node):
		return g.whyFailed(m)
	case phase == volume.PhaseLost:
		return g.whyLost(m)
	case status.Hangs:
		return "its disk on " + m.Primary.Hostname + " finishes no request, and no current copy can take over", "check that node's disk, and reboot the node if that does not help"
	}
	return "", ""
}

func (g *group) whyInDoubt(m *api.Mirror) (why, do string) {
	unheard := cmp.Or(overview.Enumerate(volume.Unheard(g.snap, m), "or"), "another machine")
	why = "the cluster was recovered or restored, and " + unheard + " may have its newest copy"
	if n, _ := volume.NewestCopy(g.snap, m); n != nil {
		goOn := fmt.Sprintf("go on with the copy on %s, which may lack the last writes: `orch volume forget %s`", n.Hostname, shell.Word(m.Volume))
		if emptied := volume.Emptied(m); len(emptied) > 0 && len(volume.Unheard(g.snap, m)) == 0 {
			return "the cluster was recovered or restored, and the copy on " + emptied[0] + ", which may have been the newest, is gone", goOn
		}
		return why, "join that machine again, or " + goOn
	}
	return why, fmt.Sprintf("join that machine again, or %s. That keeps a plain volume of this name; `orch volume use %s --content NAME` takes another", g.restoreOrForget(m.Volume), shell.Word(m.Volume))
}

func (g *group) whyFailed(m *api.Mirror) (why, do string) {
	if !m.Made {
		return g.whyNotMade(m)
	}
	why = "it cannot be mounted on " + m.Primary.Hostname + ": " + m.Faults[m.Primary.Node].Why
	if m.Current && !volume.HasFailed(m, m.Second.Node) && !g.secondIsRemoved(m) {
		return why, "bring " + m.Second.Hostname + " back, which has a current copy"
	}
	if m.Current && !g.secondIsRemoved(m) {
		why += ". The current copy on " + m.Second.Hostname + " has failed too, and is tried each minute: " + m.Faults[m.Second.Node].Why
	}
	return why, "fix that, and orch tries again. Or rescue the files from its image (see " + manual.MirrorWithoutOrch.String() + "), or " + g.restoreOrForget(m.Volume)
}

func (g *group) whyLost(m *api.Mirror) (why, do string) {
	if n := g.snap.Nodes[m.Primary.Node]; n != nil && n.IsAwaited() {
		return "node " + n.Hostname + " is down, and keeps it " + n.WhyAwaited(), "wait; see `orch why " + n.Hostname + "`"
	}
	if !volume.HasSpare(g.snap, m) {
		state, back := "is down", "bring the node back, or "
		if g.snap.IsCompromised(m.Primary.Node) {
			state, back = "was removed after a break-in", ""
		}
		do = back + g.restoreOrForget(m.Volume)
		if !m.Current {
			do += ". If another node has a whole but stale copy, that copy then becomes the volume " + m.Volume + "_mirror-DATE"
		}
		return "node " + m.Primary.Hostname + " " + state + ", and no other node with a current copy is ready", do
	}
	if home := g.otherData(); home != nil {
		return fmt.Sprintf("node %s is down, and its tasks also need %v there", m.Primary.Hostname, home), "bring the node back. Otherwise " + home.WayOut()
	}
	if plain, at := g.plainVolume(); at != "" {
		return fmt.Sprintf("node %s is down, and its tasks also need the plain volume %s there", m.Primary.Hostname, plain),
			fmt.Sprintf("bring the node back, or go on with the current copy on %s after `orch volume restore %s` or `orch volume forget %[2]s`", m.Second.Hostname, shell.Word(plain))
	}
	if g.snap.Nodes[m.Second.Node].Availability == api.AvailabilityDrain {
		return fmt.Sprintf("node %s is down, and the current copy is on %s, which is drained", m.Primary.Hostname, m.Second.Hostname),
			"bring the node back, or run `orch node activate " + shell.Word(m.Second.Hostname) + "`"
	}
	return fmt.Sprintf("node %s is down, and %s cannot run its tasks, or lacks a current copy of another of their volumes", m.Primary.Hostname, m.Second.Hostname),
		"bring the node back, or see `orch why " + shell.Word(m.Second.Hostname) + "`"
}

// whySingle says how far the second copy is, and what to do.
func (g *group) whySingle(m *api.Mirror, status volume.MirrorStatus) (why, do string) {
	next := g.snap.Nodes[m.Next]
	switch fault := m.Faults[m.Second.Node].Why; {
	case next == nil || next.ID == m.Primary.Node:
		return "no node can take the second" + g.surveyNodes().objections, "bring a node back, or add one; orch then fills the copy by itself"
	case fault != "" && status.Filled == 0:
		return "the second could not be filled on " + m.Second.Hostname + ": " + fault, "fix that, or add a node; orch tries again by itself"
	}
	return fmt.Sprintf("the second is being filled on %s (%d%%)", next.Hostname, status.Filled), "wait, and keep " + m.Primary.Hostname + " running until then"
}

// explain adds the state and the last failover of the mirrors of a service, a task or a node.
func explain(snap *api.Snapshot, now time.Time, why *api.Why) {
	service := api.ServiceID(why.ID)
	if t := snap.Tasks[api.TaskID(why.ID)]; t != nil {
		service = t.ServiceID
	}
	node := api.NodeID(why.ID)
	for _, g := range newPlanner(snap).groups() {
		for _, m := range g.members {
			hasCopy := node == m.Primary.Node || node == m.Second.Node
			if !hasCopy && !slices.Contains(g.users[m.Volume], snap.Services[service]) {
				continue
			}
			why.Reasons = append(why.Reasons, g.describe(m, now))
			if f := lastFailover(snap, m); f != nil {
				why.Reasons = append(why.Reasons, f.describe(m.Volume, now))
			}
		}
	}
}

// describe returns a mirror's state for `orch why`.
func (g *group) describe(m *api.Mirror, now time.Time) string {
	if found := g.problemsOf(m, now); len(found) > 0 {
		return fmt.Sprintf("volume %s is mirrored, and %s. To go on, %s", m.Volume, found[0].Why, found[0].Do)
	}
	switch volume.PhaseOf(g.snap, m) {
	case volume.PhaseNew:
		return "volume " + m.Volume + " is mirrored, and its first copy is being made"
	case volume.PhaseEnding:
		return "volume " + m.Volume + " is mirrored, and is being deleted or made plain"
	case volume.PhaseReplacing:
		return "volume " + m.Volume + " is mirrored, and is getting other content"
	}
	return fmt.Sprintf("volume %s is mirrored: its primary is on %s, and a current copy on %s", m.Volume, m.Primary.Hostname, m.Second.Hostname)
}

func gauges(snap *api.Snapshot, _ time.Time) (list []feature.Gauge, _ error) {
	all, err := api.Mirrors.All(snap)
	for _, m := range api.Sorted(all) {
		if !m.Made {
			continue
		}
		status, labels := volume.StatusOf(snap, m), map[string]string{"volume": m.Volume}
		filled := max(float64(status.Filled)/100, float64(count(m.Current)))
		works := volume.IsReady(snap, m.Primary.Node) && !volume.HasFailed(m, m.Primary.Node)
		list = append(list, []feature.Gauge{
			{Name: "mirror_current_copies", Labels: labels, Value: float64(count(works) + count(volume.HasSpare(snap, m))), Help: "Usable copies of the mirrored volume that have every acknowledged write."},
			{Name: "mirror_filled_ratio", Labels: labels, Value: filled, Help: "How far the second copy is filled; 1 while it is current."},
		}...)
		if status.Total == 0 { // the primary has not reported yet
			continue
		}
		list = append(list, []feature.Gauge{
			{Name: "mirror_used_bytes", Labels: labels, Value: float64(status.Used), Help: "Used bytes of the mirrored volume's file system, to one percent of its size."},
			{Name: "mirror_size_bytes", Labels: labels, Value: float64(status.Total), Help: "Size of the mirrored volume's file system."},
		}...)
	}
	return list, err
}
