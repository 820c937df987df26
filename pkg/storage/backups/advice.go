package backups

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// The commands in this file's advice must work as they stand: users copy them from notifications.

// lastBackup returns the backup that a plain restore of a copy takes, or nil.
func (c *catalog) lastBackup(one *volumeCopy) (otherwise *api.VolumeBackup) {
	for _, b := range slices.Backward(c.backups[one.volume]) {
		switch {
		case b.Discarded || !isOf(b, one, &api.Node{}):
		case !c.isForeign(b) && !one.hasReplaced(b):
			return b
		case otherwise == nil || c.isForeign(otherwise) && !c.isForeign(b):
			otherwise = b
		}
	}
	return otherwise
}

// newerOldCopy returns the newest copy that a move has left on a ready node, if it is newer than a backup, which may be
// nil. It returns nil unless the current copy is lost.
func (c *catalog) newerOldCopy(one *volumeCopy, backup *api.VolumeBackup) (newest *volumeCopy) {
	if one.state != api.CopyLost {
		return nil
	}
	var since time.Time
	if backup != nil {
		since = backup.At
	}
	for _, old := range c.copies[one.volume] {
		r := old.record
		if old.state == api.CopyOld && r != nil && volume.IsReady(c.snap, old.node) && slices.Contains(one.slots, r.Slot) &&
			r.Generation.Origin == one.content().Generation.Origin && r.Left.After(since) {
			newest, since = old, r.Left
		}
	}
	return newest
}

// fromFlag selects a copy in a command, if its volume has several.
func (c *catalog) fromFlag(one *volumeCopy) string {
	all := c.where(one.volume, (*volumeCopy).current)
	switch {
	case len(all) < 2:
		return ""
	case namesake(one, all) != nil:
		return " --from " + shell.Word(one.node)
	}
	return " --from " + shell.Word(one.hostname)
}

// namesake returns another copy on a node with the same hostname, or nil. One of the two nodes was removed.
func namesake(one *volumeCopy, all []*volumeCopy) *volumeCopy {
	for _, other := range all {
		if other.hostname == one.hostname && other.node != one.node {
			return other
		}
	}
	return nil
}

func (c *catalog) useCommand(one, instead *volumeCopy) string {
	command := "orch volume use " + shell.Word(one.volume) + " --node " + shell.Word(instead.hostname) + c.fromFlag(one)
	if instead == one {
		return command
	}
	return afterActivating(c.snap.Nodes[instead.node], command)
}

// restoreCommand restores a copy from its last backup with files. A global service's dump can only be loaded on the copy's own node.
func (c *catalog) restoreCommand(one *volumeCopy, last *api.VolumeBackup) string {
	command := "orch volume restore " + shell.Word(one.volume) + c.fromFlag(one)
	if earlier := c.rivalOf(last); earlier != nil {
		command = c.restoreByID(one, earlier)
	}
	if one.slot() != 0 || last.Dump == "" {
		return command
	}
	return afterActivating(c.snap.Nodes[one.node], command)
}

// afterActivating puts the activation of a paused or drained node before a command. n may be nil.
func afterActivating(n *api.Node, command string) string {
	if n == nil || n.Availability == api.AvailabilityActive {
		return command
	}
	return "orch node activate " + n.Hostname + " && " + command
}

// unstick says how to go on if a transfer cannot finish. A restore replaces a transfer only if that has lost its node.
func (c *catalog) unstick(t *api.Transfer) string {
	first := t.Volumes[0]
	restore := "orch volume restore " + shell.Word(first.Name)
	if one := c.on(first.Name, first.From); one != nil {
		restore += c.fromFlag(one)
	}
	if first.Backup != nil {
		restore += " --backup " + shell.Word(shortID(first.Backup))
	}
	if t.Stack != nil {
		return fmt.Sprintf("fix that, and orch goes on. Or end it with `orch volume cancel %s`, and repeat your command", shell.Word(first.Name))
	}
	if !volume.IsReady(c.snap, t.To) {
		return fmt.Sprintf("fix that, and orch goes on. If the node is lost, run `%s`", restore)
	}
	if first.Backup == nil || len(t.Volumes) > 1 {
		return fmt.Sprintf("fix that, and orch goes on. Or end it with `orch volume cancel %s`, and repeat your command", shell.Word(first.Name))
	}
	return fmt.Sprintf("fix that, and orch goes on. Or start again: `orch volume cancel %s && %s`", shell.Word(first.Name), restore)
}

// withoutBackup returns the volumes of the lost copies that have no backup.
func (c *catalog) withoutBackup(copies []*volumeCopy) (names []string) {
	for _, one := range copies {
		if one.state == api.CopyLost && c.lastBackup(one) == nil && !volume.CanSwitch(c.snap, c.records.Mirror(one.volume)) {
			names = append(names, one.volume)
		}
	}
	return names
}

// unpin returns the commands that let the services of a group run on the node to, or on some node if to is nil. They
// remove as few constraints as possible.
func (c *catalog) unpin(one *volumeCopy, group []*volumeCopy, to *api.Node) (best []string) {
	volumes := mapped(group, func(o *volumeCopy) string { return o.volume })
	found := false
	for _, n := range find.Nodes(c.snap) {
		if to == nil && !n.TakesTasks() || to != nil && n != to || one.slot() == 0 {
			continue
		}
		var commands []string
		for _, svc := range c.services(volumes...) {
			for _, constraint := range svc.Spec.Placement.Constraints {
				if !constraint.Matches(n) && !svc.Spec.Mode.Job() {
					commands = append(commands, fmt.Sprintf("orch service update --detach --constraint-rm %s %s", shell.Word(constraint.String()), svc.Spec.Name))
				}
			}
		}
		if !found || len(commands) < len(best) {
			best, found = commands, true
		}
	}
	return best
}

// settleDispute describes a disputed copy, and the commands that choose its data.
func (c *catalog) settleDispute(one *volumeCopy) (why, do string) {
	why = "it was moved or restored after the time of the cluster's restored state, so its copy on " + one.hostname + " is out of date"
	dispute := c.dispute(one)
	otherwise := fmt.Sprintf(". Otherwise, `%s` goes on with the data on %s", c.useCommand(one, one), one.hostname)
	if one.state == api.CopyLost {
		giveUp := withoutData(one)
		otherwise = fmt.Sprintf(". Otherwise, %s: `%s`", giveUp.does, giveUp.command)
	}
	if n := dispute.Newer; n != nil && c.on(one.volume, n.ID) != nil {
		commands := append(c.unpin(one, c.together(one), n), c.useCommand(one, c.on(one.volume, n.ID)))
		take := strings.Join(commands, " && ")
		if dispute.Unproven {
			why = fmt.Sprintf("node %s has a copy that the cluster's restored state does not know, so its copy on %s may be out of date", n.Hostname, one.hostname)
			return why, fmt.Sprintf("look at the files on %s, and choose them if they are newer: `%s`", n.Hostname, take) + otherwise
		}
		return why, "choose the newer copy: `" + take + "`" + otherwise
	}
	last := c.lastBackup(one)
	if retired := dispute.Retired; retired != nil && (last == nil || retired.At.After(last.At)) {
		w := useRetired(one.volume, retired, c.fromFlag(one))
		if dispute.Unproven {
			why = "it may have been mirrored after the time of the cluster's restored state, so its copy on " + one.hostname + " may be out of date"
			w.does = "look at these files, and take them if they are newer"
		}
		commands := append(c.unpin(one, c.together(one), w.to), afterActivating(w.to, w.command))
		return why + ". " + w.found, w.does + ": `" + strings.Join(commands, " && ") + "`" + otherwise
	}
	do = "join the machine with the newer copy"
	switch {
	case last == nil:
	case c.lacksLoader(last):
		do += ", or " + deployLoader
	default:
		do += ", or run `" + c.restoreCommand(one, last) + "`"
	}
	return why, do + otherwise
}

// deployLoader is the advice for a backup that lacksLoader.
const deployLoader = "deploy its database with x-orch.backup.dump again, so that its last backup can be restored"

// lacksLoader reports whether a backup is a dump that no service can load at present.
func (c *catalog) lacksLoader(b *api.VolumeBackup) bool {
	if b.Dump == "" {
		return false
	}
	_, _, err := c.loaderOf(b.Volume, b)
	return err != nil
}

// shortID returns the beginning of a backup's ID, which commands accept for it.
func shortID(b *api.VolumeBackup) string { return fmt.Sprintf("%.12s", b.ID) }
