package backups

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/scheduler"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// way is one way to go on without a lost copy.
type way struct {
	found   string    // a sentence about the data, for the problem's description; may be empty
	does    string    // what the command does
	command string    // works as it stands
	to      *api.Node // gets the tasks; nil: any node
}

// wayOn describes a lost copy and the newest data that is left, and returns the advice.
func (c *catalog) wayOn(one *volumeCopy, now time.Time) (why, do string) {
	why, last := "it "+one.loss.Text(one.hostname), c.lastBackup(one)
	if last == nil {
		why += ", and it has no backup"
	} else {
		why += fmt.Sprintf("; its last backup is %s old (%s)", age(last, now), dateOf(last))
		why += c.emptinessOf(last)
	}
	group := c.together(one)
	w := c.bestWay(one, group, last)
	if w.found != "" {
		why += ". " + w.found
	}
	if updates := c.unpin(one, group, w.to); len(updates) > 0 {
		w.command = strings.Join(append(updates, w.command), " && ")
		w.does += ", and without the constraint that allows no other node (change it in the compose file too)"
	}
	switch n := c.snap.Nodes[one.node]; {
	case c.snap.IsCompromised(one.node):
		return why, "that node was compromised, so " + w.does + ": `" + w.command + "`"
	case n == nil:
	case n.IsAwaited():
		return why + ". Most nodes fell silent at once, and tasks may still write there", "wait; see `orch why " + shell.Word(one.hostname) + "`"
	case n.KernelAnswers():
		why += ". Only the node's daemon is away, and tasks may still write there"
		return why, "restart the daemon on " + one.hostname + ". Only if that does not bring the node back, " + w.does + ": `" + w.command + "`"
	}
	if !one.loss.HasVanished() {
		return why, "bring the node back, or " + w.does + ": `" + w.command + "`"
	}
	do = "bring the data back, as by mounting its disk and restarting Docker, and the task starts by itself. Or " + w.does + ": `" + w.command + "`"
	if giveUp := withoutData(one); !strings.HasSuffix(w.command, giveUp.command) {
		do += fmt.Sprintf(". To %s, run `%s`", giveUp.does, giveUp.command)
	}
	return why, do
}

// bestWay chooses the newest data that is left. last is the copy's last backup, or nil.
func (c *catalog) bestWay(one *volumeCopy, group []*volumeCopy, last *api.VolumeBackup) way {
	if device := c.records.Device(one.volume); device != "" && one.loss.HasVanished() {
		return way{does: "check that " + device + " on " + one.hostname + " has the data, and go on with it", command: "orch volume forget " + shell.Word(one.volume)}
	}
	old, retired := c.newerOldCopy(one, last), c.newerRetired(one.volume, last)
	retiredIsNewest := retired != nil && (old == nil || retired.At.After(old.record.Left))
	if retiredIsNewest && one.slot() != 0 && c.hasOnlyThisLoss(one, group) {
		return useRetired(one.volume, retired, c.fromFlag(one))
	}
	if old != nil && c.hasOldCopies(old.node, group) {
		return way{
			found: fmt.Sprintf("Node %s has an old copy from %s", old.hostname, utcDate(old.record.Left)),
			does:  "go on with that copy without the later writes", command: c.useCommand(one, old), to: c.snap.Nodes[old.node],
		}
	}
	if last == nil {
		w := withoutData(one)
		w.found = c.otherCopies(one)
		return w
	}
	if c.lacksLoader(last) {
		w := withoutData(one)
		w.found, w.does = c.otherCopies(one), deployLoader+". Otherwise, "+w.does
		return w
	}
	w := way{found: c.otherCopies(one), does: "go on from that backup without the later writes", command: c.restoreCommand(one, last)}
	if without := c.withoutBackup(group[1:]); len(without) > 0 {
		w.command = "orch volume forget " + shell.Words(without) + " && " + w.command
		w.does += ", and without the data of " + strings.Join(without, ", ")
	}
	return w
}

func withoutData(one *volumeCopy) way {
	w := way{does: "start without the data", command: "orch volume forget " + shell.Word(one.volume)}
	if one.loss == volume.Unmarked || one.loss == volume.Older {
		w.does = "go on with what the volume has now"
	}
	return w
}

func useRetired(name string, retired *volume.RetiredCopy, flags string) way {
	return way{
		found:   fmt.Sprintf("Node %s has the files of its former mirror in %s", retired.Node.Hostname, retired.Name),
		does:    "take these files",
		command: fmt.Sprintf("orch volume use %s --content %s --node %s%s", shell.Word(name), shell.Word(retired.Name), retired.Node.Hostname, flags),
		to:      retired.Node,
	}
}

// newerRetired returns the newest copy of a former mirror on a node that takes tasks, or nil if a backup is newer.
func (c *catalog) newerRetired(name string, backup *api.VolumeBackup) *volume.RetiredCopy {
	for _, retired := range slices.Backward(c.records.Retired(name)) {
		if retired.Node.TakesTasks() && (backup == nil || retired.At.After(backup.At)) {
			return &retired
		}
	}
	return nil
}

// hasOnlyThisLoss reports whether the other volumes of a lost copy's tasks can move.
func (c *catalog) hasOnlyThisLoss(one *volumeCopy, group []*volumeCopy) bool {
	return !slices.ContainsFunc(group, func(o *volumeCopy) bool { return o != one && o.state == api.CopyLost })
}

// hasOldCopies reports whether a node has a copy of each lost volume of a group.
func (c *catalog) hasOldCopies(node api.NodeID, group []*volumeCopy) bool {
	return !slices.ContainsFunc(group, func(o *volumeCopy) bool { return o.state == api.CopyLost && c.on(o.volume, node) == nil })
}

// otherCopies names the copies of a lost copy's volume that no task has used, and whose age is therefore unknown.
func (c *catalog) otherCopies(one *volumeCopy) string {
	unknown := c.where(one.volume, func(o *volumeCopy) bool { return o.state == api.CopyOld && o.record == nil })
	if len(unknown) == 0 {
		return ""
	}
	return fmt.Sprintf("A copy of unknown age is on %s: orch volume use goes on with such a copy", hostnames(unknown))
}

// awaitedData describes why a volume's next task must not start empty, and returns the advice. Both are empty if it may.
func (c *catalog) awaitedData(name string) (why, do string) {
	cause := c.emptyStartDoubt(name)
	if cause == volume.NoCause {
		return "", ""
	}
	why, forget := "it "+cause.Text(""), fmt.Sprintf("`orch volume forget %s` starts without that data", shell.Word(name))
	if unmarked := c.where(name, c.lacksForeignStamp); cause == volume.MovedBefore && len(unmarked) > 0 {
		forget = fmt.Sprintf("`orch volume forget %s` goes on with the copy of unknown age on %s", shell.Word(name), hostnames(unmarked))
	}
	last := c.lastBackup(&volumeCopy{volume: name})
	if retired := c.newerRetired(name, last); retired != nil {
		w := useRetired(name, retired, "")
		return why + ". " + w.found, fmt.Sprintf("%s: `%s`. Otherwise, %s", w.does, w.command, forget)
	}
	if last != nil && c.lacksLoader(last) {
		return why, "bring the machine with the data back, or " + deployLoader + ". Otherwise, " + forget
	}
	if last != nil && len(c.where(name, (*volumeCopy).current)) <= 1 {
		return why, fmt.Sprintf("bring the machine with the data back, or go on from the %s of %s: `orch volume restore %s`. Otherwise, %s", nounOf(last), dateOf(last), shell.Word(name), forget)
	}
	return why, "bring the machine with the data back. Otherwise, " + forget
}

// lacksForeignStamp reports whether no task has used a copy, and no earlier cluster has stamped it.
func (c *catalog) lacksForeignStamp(one *volumeCopy) bool {
	if one.record != nil {
		return false
	}
	_, has := c.snap.Nodes[one.node].Info.ForeignStamps[one.volume]
	return !has
}

// emptyStartDoubt returns why a task without a copy of a volume waits, although no node has lost one.
func (c *catalog) emptyStartDoubt(name string) volume.Cause {
	isNew := func(t *api.Task) bool {
		return volume.Mounts(c.snap, t, name) && (t.Slot == 0 || c.ofSlot(name, t.Slot) == nil)
	}
	if standing := c.records.JudgeEmptyStart(name); !standing.MayStart() && slices.ContainsFunc(c.waitingTasks(), isNew) {
		return standing.Cause
	}
	return volume.NoCause
}

// waitingTasks returns the tasks with mounts for which the scheduler has found no node. A sidecar's volumes keep its
// owner from a node, so it counts if its owner has none.
func (c *catalog) waitingTasks() []*api.Task {
	if c.waiting == nil {
		type replica struct {
			service string
			slot    int
		}
		unplaceable := map[replica]bool{}
		for _, t := range c.snap.Tasks {
			if scheduler.Unplaceable(t) {
				unplaceable[replica{t.ServiceName, t.Slot}] = true
			}
		}
		c.waiting = []*api.Task{}
		for _, t := range c.snap.Tasks {
			awaitsOwner := t.IsPending() && unplaceable[replica{t.Spec.NetworkMode.Owner(), t.Slot}]
			if len(t.Spec.Mounts) > 0 && (scheduler.Unplaceable(t) || awaitsOwner) {
				c.waiting = append(c.waiting, t)
			}
		}
		slices.SortFunc(c.waiting, (*api.Task).CompareAge)
	}
	return c.waiting
}
