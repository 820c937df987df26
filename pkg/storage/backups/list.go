package backups

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// listVolumes answers `orch volume ls`.
func (s *server) listVolumes(ctx context.Context, req *api.VolumesRequest) (*api.VolumeList, error) {
	c := newCatalog(s.Seen())
	entries, err := c.entries(req.Names, s.Timestamp())
	if err != nil {
		return nil, err
	}
	if req.Sizes && len(entries) > 0 {
		names := &api.VolumeNames{Names: slices.Compact(mapped(entries, func(e api.VolumeEntry) string { return e.Name }))}
		has := func(n *api.Node) bool {
			return slices.ContainsFunc(names.Names, n.Info.HasVolume)
		}
		for _, a := range feature.AskNodes(ctx, s.Manager, api.CallVolumeSizes, find.ReadyNodes(c.snap, has), names, 2*feature.CheckTimeout).Nodes {
			for i, e := range entries {
				if a.Answer == nil || e.Node != a.Hostname || e.State == api.CopyLost || e.State == api.CopyMirror || e.State == api.CopyJoining {
					continue
				}
				if size, known := a.Answer.Bytes[e.Name]; known {
					entries[i].Bytes = size
				}
			}
		}
	}
	return &api.VolumeList{Volumes: entries}, nil
}

// entries describes the copies of the named volumes, or of all. A volume without a copy has an entry if it has backups.
func (c *catalog) entries(names []string, now time.Time) ([]api.VolumeEntry, error) {
	list, err := c.statuses(now)
	transfers, errTransfers := transferRecords.All(c.snap)
	if err := cmp.Or(c.err, err, errTransfers); err != nil {
		return nil, err
	}
	scheduled := make(map[*volumeCopy]*copyStatus, len(list))
	for i := range list {
		scheduled[list[i].volumeCopy] = &list[i]
	}
	all := len(names) == 0
	if all {
		names = append(api.SortedKeys(c.copies), api.SortedKeys(c.backups)...)
	}
	entries := []api.VolumeEntry{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		copies := c.copies[name]
		hasBackup := slices.ContainsFunc(c.backups[name], func(b *api.VolumeBackup) bool { return !b.Discarded })
		if len(copies) == 0 && !hasBackup && !all {
			return nil, c.notFound(name)
		}
		if hasBackup && c.first(name, (*volumeCopy).current) == nil {
			copies = append([]*volumeCopy{{volume: name, state: api.CopyNone}}, copies...)
		}
		for _, one := range copies {
			e := c.entry(one, lastTransfer(transfers, name))
			if s := scheduled[one]; s != nil {
				e.Verified = s.Verify.Succeeded
				_, why, _ := c.problemOf(s, now)
				e.Problem = cmp.Or(why, e.Problem)
			}
			entries = append(entries, c.withMirror(e)...)
		}
	}
	return entries, nil
}

// entry describes a copy, given the last transfer of its volume, which may be nil.
func (c *catalog) entry(one *volumeCopy, last *api.Transfer) api.VolumeEntry {
	e := api.VolumeEntry{Name: one.volume, Node: one.hostname, State: one.state, Bytes: -1, Generation: one.content().Generation.Number}
	e.NodeDown = one.loss == volume.NodeAway && c.snap.Nodes[one.node] != nil
	if one.state == api.CopyOld {
		outranks := func(o *volumeCopy) bool { return c.hasNewerOn(o, one.node) && !c.dispute(o).Unproven }
		if c.first(one.volume, outranks) != nil {
			e.Problem = "it has newer data than the cluster's restored state knows"
		}
		return e
	}
	if one.slot() == 0 || len(one.slots) == 0 || c.scheduled(one) { // else its slot was scaled away
		e.UsedBy = serviceNames(c.services(one.volume))
	}
	if p, has := c.policies[one.volume]; has {
		e.Policy = &p.BackupPolicy
	}
	var b *api.VolumeBackup
	if one.record != nil && one.state != api.CopyLost {
		e.LastBackup = c.records.LastBackup(one.record)
		b = c.records.BackupOf(one.record)
	} else if b = c.lastBackup(one); b != nil { // that a restore would take
		e.LastBackup = b.At
	}
	if b != nil {
		e.BackupEmpty, e.BackupWarning = b.IsEmpty(), b.Warning
	}
	switch t := c.records.Transfer(one.volume); {
	case t != nil:
		e.Transfer = volume.Describe(t) + ": " + string(t.Phase)
	case c.dispute(one) != nil:
		e.Problem, _ = c.settleDispute(one)
	case one.loss.HasVanished():
		e.Problem = "it " + one.loss.Text(one.hostname)
	case last != nil && last.Phase == api.TransferFailed:
		e.Problem = "the " + volume.Describe(last) + " failed: " + last.Error
	}
	return e
}

// lastTransfer returns the newest transfer of a volume that still has a record, or nil.
func lastTransfer(all map[string]*api.Transfer, name string) (last *api.Transfer) {
	for _, t := range all {
		if slices.Contains(volume.Names(t), name) && (last == nil || t.Started.After(last.Started)) {
			last = t
		}
	}
	return last
}

// listBackups answers `orch volume backups`.
func (s *server) listBackups(_ context.Context, req *api.VolumeRequest) (*api.VolumeBackups, error) {
	return newCatalog(s.Replica.Snapshot()).listBackups(req.Volume)
}

func (c *catalog) listBackups(name string) (*api.VolumeBackups, error) {
	all, v := c.backups[name], c.records.Get(name)
	if len(all) == 0 && len(c.copies[name]) == 0 && len(c.users[name]) == 0 {
		return nil, cmp.Or(c.err, c.notFound(name))
	}
	lastWithFiles := c.lastWithFiles(name)
	list := &api.VolumeBackups{Backups: []api.VolumeBackup{}}
	for _, b := range all {
		shown := *b
		shown.VolumeEmpty = b.HadNoFiles()
		shown.LastWithFiles = slices.Contains(lastWithFiles, b)
		if shown.Keep = v.Keep(b); shown.Keep == volume.Forever || shown.LastWithFiles {
			shown.Keep = 0
		}
		list.Backups = append(list.Backups, shown)
	}
	return list, c.err
}
