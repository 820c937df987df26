package backups

import (
	"reflect"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// A volume that starts empty again is backed up like any other. These backups must neither push out the last one with
// the earlier data, nor be taken for it.

// checkEmptyStarts finds each volume that a new service gets without its earlier policy. It warns about one that starts
// empty although it has backups: a restore may be the user's next step. It also warns if the choice of a node decides whether a task gets a copy that was given up.
func checkEmptyStarts(p *change.Plan) error {
	added := p.ChangedIn(func(old, next *api.ServiceSpec) bool {
		return !reflect.DeepEqual(old.Task.Mounts, next.Task.Mounts) || len(next.Task.Mounts) > 0 && next.Replicas > old.Replicas
	})
	if len(added) == 0 {
		return nil
	}
	isAbandoned := func(c api.VolumeCopy) bool { return c.Abandoned }
	if len(backupRecords.Encoded(p.After())) == 0 && !slices.ContainsFunc(p.After().Cluster.Volumes, isAbandoned) {
		return nil
	}
	c := newCatalog(p.After())
	for _, name := range api.SortedKeys(c.users) {
		isNew := func(u user) bool { return slices.Contains(added, u.Service) }
		if !slices.ContainsFunc(c.users[name], isNew) {
			continue
		}
		if c.hasLostPolicy(name) && !slices.ContainsFunc(c.users[name], func(u user) bool { return p.Before().Services[u.ID] != nil }) {
			p.Lapse(forgottenPolicy(name, c.users[name][0].Stack))
		}
		if c.first(name, (*volumeCopy).current) != nil || c.records.Transfer(name) != nil {
			continue
		}
		last := c.lastBackup(&volumeCopy{volume: name})
		if last != nil && last.IsEmpty() {
			last = volume.LastWithFiles(c.snap, last)
		}
		if last == nil {
			c.warnAbandoned(p, name)
			continue
		}
		starts := "empty"
		if old := c.copies[name]; len(old) > 0 {
			starts = "empty, or with the old copy on " + hostnames(old)
		}
		p.Warn("volume %s starts %s, although it has a backup from %s: `orch volume restore %s --backup %s` brings that data back", name, starts, dateOf(last), shell.Word(name), shell.Word(shortID(last)))
	}
	return nil
}

// warnAbandoned warns about a volume without a current copy or a backup, if a ready node still has a copy that was given up.
func (c *catalog) warnAbandoned(p *change.Plan, name string) {
	old := c.where(name, func(o *volumeCopy) bool {
		return o.record != nil && volume.IsReady(c.snap, o.node) && c.snap.Nodes[o.node].Info.HasVolume(name)
	})
	if len(old) > 0 {
		p.Warn("volume %s starts empty, or with the old copy on %s, because it was given up: `%s` chooses that copy",
			name, hostnames(old), c.useCommand(&volumeCopy{volume: name}, old[0]))
	}
}

// forgottenPolicy returns the lapse of a volume whose stack was removed, and is deployed again without its backups.
func forgottenPolicy(name, stack string) change.Lapse {
	const cause = "it had a policy, but no service has it with x-orch.backup now"
	return change.Lapse{
		Loss: change.LossBackups, Kind: api.KindVolume, Name: name, Stack: stack, State: "no longer backed up", Cause: cause,
		Why: "volume " + name + " is no longer backed up: " + cause,
		Do:  "Is a compose file missing, or the key? Deploy all files with `orch deploy` to go on with the backups",
	}
}

// hasLostPolicy reports whether a volume without a policy has backups that one has made.
func (c *catalog) hasLostPolicy(name string) bool {
	v := c.records.Get(name)
	return v.Policy == nil && slices.ContainsFunc(v.Promises, func(p volume.Promise) bool { return p.Keep != volume.Forever })
}

// planPin keeps a backup until an admin deletes it.
func planPin(snap *api.Snapshot, b *api.VolumeBackup, beforeRestore bool) ([]api.Change, error) {
	next := *b
	next.Pinned, next.BeforeRestore = true, beforeRestore
	return backupRecords.Put(snap, b.ID, &next)
}

// planRecord records a new backup of a copy. It pins the previous backup if that has data of another origin.
func (c *catalog) planRecord(b *api.VolumeBackup, of *volumeCopy) ([]api.Change, error) {
	var previous *api.VolumeBackup
	var later []*api.VolumeBackup
	for _, o := range c.backupsFor(b.Volume) {
		switch {
		case !volume.SameSeries(b, o) || o.Imported:
		case o.At.After(b.At):
			later = append(later, o)
		default:
			previous = o
		}
	}
	b.Cluster = c.snap.Cluster.ID
	c.records.Get(b.Volume).SetLife(b, previous)
	volume.AllowForClock(b, previous, later)
	grace, err := c.planGrace(previous, b)
	if err != nil {
		return nil, err
	}
	changes, err := backupRecords.Put(c.snap, b.ID, b)
	changes = append(changes, grace...)
	if err != nil || previous == nil || previous.Pinned {
		return changes, err
	}
	hasOtherOrigin := previous.Generation.Origin != b.Generation.Origin
	if !hasOtherOrigin && !c.hasLeftDatabase(previous, b, of) {
		return changes, nil
	}
	pinned, err := planPin(c.snap, previous, hasOtherOrigin && of.content().Restored)
	return append(changes, pinned...), err
}

// earlierDataAdvised is how long after an empty start a restore points at the earlier data.
const earlierDataAdvised = 7 * 24 * time.Hour

// warnEarlierData warns if a restore has chosen the backup of a volume that recently started empty, or that began in
// this cluster after backups were imported.
func (p *preparation) warnEarlierData(chosen *api.VolumeBackup) {
	var next *api.VolumeBackup
	for _, b := range slices.Backward(p.backupsFor(chosen.Volume)) {
		if b.At.After(chosen.At) || b.Pinned && keyOf(b) != keyOf(chosen) {
			continue
		}
		if b.BeforeRestore && b.ID != chosen.ID {
			return
		}
		if b.Pinned && !b.BeforeRestore || b.Imported {
			if next != nil && p.now.Sub(next.At) < earlierDataAdvised {
				p.warn("backup %.12s is from after %s started anew. For its earlier data, of %s, give --backup %s", chosen.ID, b.Volume, dateOf(b), shell.Word(shortID(b)))
			}
			return
		}
		next = b
	}
}

func dateOf(b *api.VolumeBackup) string { return utcDate(b.At) }

func utcDate(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 MST") }
