package mirrors

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/feature"
	"github.com/orch-dev/orch/pkg/overview"
	"github.com/orch-dev/orch/pkg/volume"
)

const (
	fillingPercent = 85
	// differenceMemory is how long a difference between the copies stays a problem.
	differenceMemory = 24 * time.Hour
)

func problems(snap *api.Snapshot, now time.Time) (found []api.Problem) {
	if _, err := api.Mirrors.All(snap); err != nil {
		return []api.Problem{{Kind: api.KindCluster, Name: "mirrors", Code: api.ProblemUnreadable, Why: err.Error(), Do: "upgrade all managers to the same version of orch"}}
	}
	for _, g := range newPlanner(snap).groups() {
		for _, m := range g.members {
			found = append(found, g.problemsOf(m, now)...)
		}
	}
	return found
}

// problemsOf returns a mirror's problems, the worst first.
func (g *group) problemsOf(m *api.Mirror, now time.Time) (found []api.Problem) {
	add := func(code api.ProblemCode, why, do string) {
		found = append(found, api.Problem{Kind: api.KindVolume, Name: m.Volume, Code: code, Why: why, Do: do})
	}
	status := volume.StatusOf(g.snap, m)
	switch why, do := g.whyDown(m); {
	case why != "":
		add(api.ProblemMirrorDown, why, do)
		return found
	case !m.Made || m.Order == api.MirrorDrop:
		return nil
	case !m.Current:
		why, do = g.whySingle(m, status)
		add(api.ProblemMirrorSingle, "its only current copy is on "+m.Primary.Hostname+": "+why, do)
	case m.Next == m.Second.Node && !g.suits(g.snap.Nodes[m.Next]):
		_, why = g.suitable()
		add(api.ProblemMirrorSingle, "its tasks cannot fail over"+why, "change the nodes or the services' constraints, or add a node")
	}
	if status.Total > 0 && status.Used*100 >= status.Total*fillingPercent {
		add(api.ProblemVolumeFilling, fmt.Sprintf("it is %d%% full: %s of %s", status.Used*100/status.Total, overview.Bytes(status.Used), overview.Bytes(status.Total)),
			"raise x-orch.size in the compose file and deploy, or delete files")
	} else if status.Total > 0 && status.Total < volume.MirrorCapacity(m.Size) && m.Mounted == m.MirrorSpec && m.Current && now.Sub(status.Equal) > time.Minute {
		add(api.ProblemVolumeFilling, "it could not grow to "+overview.Bytes(m.Size)+" on "+m.Primary.Hostname, "free some space on that node, and deploy with a larger size")
	}
	if now.Sub(status.Differed) < differenceMemory {
		add(api.ProblemMirrorDiffered, "a comparison has found different data in its two copies; orch has taken those of the primary for both",
			"check the disks of both nodes, and the data with its program's own tools; restore a backup if it is damaged")
	}
	return found
}

// whyDown says why a mirror serves no task, and what to do.
func (g *group) whyDown(m *api.Mirror) (why, do string) {
	const wayOn = "go on from a backup with `orch volume restore %[1]s`, or start empty with `orch volume forget %[1]s`"
	fault, spare := m.Faults[m.Primary.Node].Why, volume.HasSpare(g.snap, m)
	plain, plainAt := g.plainVolume()
	switch obstacle := volume.StatusOf(g.snap, m).Obstacle; {
	case m.Order != "" && obstacle != "" && isMounted(m):
		return "its tasks are stopped for a change on " + m.Primary.Hostname + ", but " + obstacle, "fix that, and orch goes on"
	case g.records.Transfer(m.Volume) != nil:
	case volume.InDoubt(g.snap, m):
		why = "the cluster was recovered or restored, and " + cmp.Or(overview.Enumerate(volume.Unheard(g.snap, m), "or"), "another machine") + " may have its newest copy"
		if n, _ := volume.NewestCopy(g.snap, m); n != nil {
			return why, fmt.Sprintf("join that machine again, or go on with the copy on %s, which may lack the last writes: `orch volume forget %s`", n.Hostname, m.Volume)
		}
		return why, fmt.Sprintf("join that machine again, or "+wayOn+". That keeps a plain volume of this name; `orch volume use %[1]s --content NAME` takes another", m.Volume)
	case lacksKeeper(g.snap, m.Primary.Node):
		return "node " + m.Primary.Hostname + " runs an older version of orch", "upgrade that node"
	case fault != "" && !m.Made:
		return "it cannot be made on " + m.Primary.Hostname + ": " + fault, "fix that, or raise x-orch.size if the data does not fit. Or go on with a plain volume: `orch volume unmirror " + m.Volume + "`"
	case fault != "" && m.Current && m.Faults[m.Second.Node].Why == "" && g.snap.Nodes[m.Second.Node] != nil:
		return "it cannot be mounted on " + m.Primary.Hostname + ": " + fault, "bring " + m.Second.Hostname + " back, which has a current copy"
	case fault != "":
		return "it cannot be mounted on " + m.Primary.Hostname + ": " + fault, fmt.Sprintf("fix that, and orch tries again. Or rescue the files from its image (docs/guides/mirrors.md, \"Without orch\"), "+wayOn, m.Volume)
	case !m.Made || volume.IsReady(g.snap, m.Primary.Node):
	case spare && plainAt != "":
		return fmt.Sprintf("node %s is down, and its tasks also need the plain volume %s there", m.Primary.Hostname, plain),
			fmt.Sprintf("bring the node back, or go on with the current copy on %s after `orch volume restore %s` or `orch volume forget %[2]s`", m.Second.Hostname, plain)
	case spare:
		return fmt.Sprintf("node %s is down, and %s cannot run its tasks, or lacks a current copy of another of their volumes", m.Primary.Hostname, m.Second.Hostname),
			"bring the node back, or see `orch why " + m.Second.Hostname + "`"
	default:
		return "node " + m.Primary.Hostname + " is down, and no other node with a current copy is ready", fmt.Sprintf("bring the node back, or "+wayOn, m.Volume)
	}
	return "", ""
}

// whySingle says how far the second copy is, and what to do.
func (g *group) whySingle(m *api.Mirror, status volume.MirrorStatus) (why, do string) {
	switch fault := m.Faults[m.Second.Node].Why; {
	case g.snap.Nodes[m.Next] == nil:
		_, reasons := g.suitable()
		return "no node can take the second" + reasons, "bring a node back, or add one; orch then fills the copy by itself"
	case fault != "" && status.Filled == 0:
		return "the second could not be filled on " + m.Second.Hostname + ": " + fault, "fix that, or add a node; orch tries again by itself"
	}
	return fmt.Sprintf("the second is being filled on %s (%d%%)", g.snap.Nodes[m.Next].Hostname, status.Filled), "wait, and keep " + m.Primary.Hostname + " running until then"
}

// explain adds the state of the mirrors of a service, a task or a node.
func explain(snap *api.Snapshot, now time.Time, why *api.Why) {
	service := api.ServiceID(why.ID)
	if t := snap.Tasks[api.TaskID(why.ID)]; t != nil {
		service = t.ServiceID
	}
	for _, g := range newPlanner(snap).groups() {
		for _, m := range g.members {
			if why.ID != string(m.Primary.Node) && why.ID != string(m.Second.Node) && !slices.Contains(g.users[m.Volume], snap.Services[service]) {
				continue
			}
			text := fmt.Sprintf("volume %s is mirrored: its primary is on %s, and a current copy on %s", m.Volume, m.Primary.Hostname, m.Second.Hostname)
			if found := g.problemsOf(m, now); len(found) > 0 {
				text = fmt.Sprintf("volume %s is mirrored, and %s. To go on, %s", m.Volume, found[0].Why, found[0].Do)
			} else if !m.Made {
				text = "volume " + m.Volume + " is mirrored, and its first copy is being made"
			}
			why.Reasons = append(why.Reasons, text)
		}
	}
}

func gauges(snap *api.Snapshot, _ time.Time) (list []feature.Gauge, _ error) {
	all, err := api.Mirrors.All(snap)
	for _, m := range api.Sorted(all) {
		if !m.Made {
			continue
		}
		status, labels := volume.StatusOf(snap, m), map[string]string{"volume": m.Volume}
		filled := max(float64(status.Filled)/100, float64(count(m.Current)))
		works := volume.IsReady(snap, m.Primary.Node) && m.Faults[m.Primary.Node].Why == ""
		list = append(list, []feature.Gauge{
			{Name: "mirror_current_copies", Labels: labels, Value: float64(count(works) + count(volume.HasSpare(snap, m))), Help: "Usable copies of the mirrored volume that have every acknowledged write."},
			{Name: "mirror_filled_ratio", Labels: labels, Value: filled, Help: "How far the second copy is filled; 1 while it is current."},
			{Name: "mirror_used_bytes", Labels: labels, Value: float64(status.Used), Help: "Used bytes of the mirrored volume's file system, to one percent of its size."},
			{Name: "mirror_size_bytes", Labels: labels, Value: float64(status.Total), Help: "Size of the mirrored volume's file system."},
		}...)
	}
	return list, err
}
