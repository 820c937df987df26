package backups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// Only the commands of this file shorten the life of a backup. They mark its record, and the next pruning deletes the
// data and then the record.

// shortening is what `orch volume expire` has decided for the backups up to a time.
type shortening struct {
	Keep     time.Duration      `json:"keep,omitempty"`
	IDs      []string           `json:"ids,omitempty"` // instead of Keep
	Imported bool               `json:"imported,omitempty"`
	Until    time.Time          `json:"until"`
	Response api.ExpiredBackups `json:"response"`
}

// expire answers `orch volume expire`.
func (s *server) expire(ctx context.Context, req *api.ExpireRequest) (*api.ExpiredBackups, error) {
	decide := func(snap *api.Snapshot) (*shortening, error) {
		return newCatalog(snap).planShortening(req, s.Timestamp())
	}
	if req.DryRun {
		d, err := decide(s.Replica.Snapshot())
		if err != nil {
			return nil, err
		}
		return &d.Response, nil
	}
	d, err := feature.Decide(ctx, s.Manager, decide)
	if err != nil {
		return nil, err
	}
	edited := newCatalog(s.Replica.Snapshot()).shorten(req.Volume, d)
	if err := s.editBackups(ctx, edited, time.Time{}); err != nil || d.Keep == 0 {
		return &d.Response, err
	}
	_, err = s.Replica.CommitPlan(volume.WithConsent(ctx), func(snap *api.Snapshot) ([]api.Change, error) {
		return volume.PlanShorten(snap, req.Volume, d.Keep), nil
	})
	return &d.Response, err
}

func (c *catalog) planShortening(req *api.ExpireRequest, now time.Time) (*shortening, error) {
	name, backups := req.Volume, c.backupsFor(req.Volume)
	d := &shortening{Keep: cmp.Or(req.Keep, c.policies[name].Keep), Imported: req.Imported, Until: now}
	switch err := cmp.Or(c.err, mayWriteStores(c.snap)); {
	case err != nil:
		return nil, err
	case len(backups) == 0:
		return nil, api.Errorf(api.CodeNotFound, "volume %s has no backup: `orch volume ls` lists the volumes", name)
	case req.Keep < 0 || req.Keep > 0 && len(req.Backups) > 0:
		return nil, api.Errorf(api.CodeInvalid, "give either a positive --keep, or --backup")
	case len(req.Backups) > 0:
		d.Keep = 0
	case d.Keep == 0:
		return nil, api.Errorf(api.CodeInvalid, "volume %s has no backup policy: say with --keep how long its backups are kept", name)
	}
	for _, prefix := range req.Backups {
		b, err := c.byID(name, prefix)
		if err != nil {
			return nil, err
		}
		if b.Volume != name {
			return nil, api.Errorf(api.CodeInvalid, "backup %.12s is of the volume %s, not of %s", b.ID, b.Volume, name)
		}
		d.IDs = append(d.IDs, b.ID)
	}
	edited := c.shorten(name, d)
	d.Response = c.describeShortening(backups, edited, d)
	changes, err := planEdits(c.snap, edited, time.Time{})
	return d, cmp.Or(err, volume.Check(c.snap, changes, volume.MayLoseBackups))
}

// shorten returns the backups that a decision changes, in their new form and oldest first. A keep leaves out the
// pinned backups and the last ones with files, and deletes no copy's newest one.
func (c *catalog) shorten(name string, d *shortening) (edited []*api.VolumeBackup) {
	v, p := c.records.Get(name), c.policies[name]
	lastWithFiles := c.lastWithFiles(name)
	for _, series := range volume.Series(c.backups[name], d.Until) {
		var previous, staying *api.VolumeBackup
		for i, age := range v.Ages(series) {
			b, next := series[i], *series[i]
			if d.Keep > 0 && !b.Pinned && !slices.Contains(lastWithFiles, b) {
				next.Keep, next.Thinned = min(b.Keep, d.Keep), cmp.Or(b.Thinned, volume.Thinned(p.Thin, d.Keep, b, previous))
				next.Discarded = age > min(cmp.Or(next.Thinned, d.Keep), d.Keep)
			}
			if next.Discarded = next.Discarded || slices.Contains(d.IDs, b.ID); !next.Discarded {
				if life := volume.Thinned(p.Thin, cmp.Or(d.Keep, p.Keep), b, staying); staying != previous && (life == 0 || next.Thinned != 0 && life > next.Thinned) {
					next.Thinned = life // the backup takes the place of a deleted one in its hour, day or week
				}
				staying = b
			}
			if previous = b; next != *b {
				edited = append(edited, &next)
			}
		}
	}
	edited = append(edited, discarded(slices.DeleteFunc(c.backupsFor(name), func(b *api.VolumeBackup) bool {
		return !slices.Contains(d.IDs, b.ID) || !b.Imported && !b.At.After(d.Until) // the series have the others
	}))...)
	if all := c.backupsFor(name); d.Imported {
		newest := map[string]time.Time{}
		for _, b := range all {
			newest[keyOf(b)] = b.At
		}
		edited = append(edited, discarded(slices.DeleteFunc(all, func(b *api.VolumeBackup) bool { return !b.Imported || newest[keyOf(b)].Sub(b.At) <= d.Keep }))...)
	}
	slices.SortFunc(edited, volume.CompareBackups)
	return edited
}

func (c *catalog) describeShortening(backups, edited []*api.VolumeBackup, d *shortening) (res api.ExpiredBackups) {
	name, next, exempt := backups[0].Volume, map[string]*api.VolumeBackup{}, 0
	for _, b := range edited {
		next[b.ID] = b
	}
	v := c.records.Get(name)
	for _, b := range backups {
		switch now := cmp.Or(next[b.ID], b); {
		case now.Discarded:
			res.Deleted, res.First, res.Last = res.Deleted+1, cmp.Or(res.First, b.At), b.At
		case d.Keep == 0:
		case b.Pinned || b.Imported && !d.Imported:
			exempt++
		case v.Policy != nil && !b.Imported && cmp.Or(now.Thinned, max(d.Keep, v.Policy.Keep)) < v.Keep(b):
			res.Shortened++
		}
	}
	res.Left = len(backups) - res.Deleted
	if exempt > 0 {
		res.Warnings = append(res.Warnings, fmt.Sprintf("the backups that are imported, or from before a restore or an empty start, stay (%d): see --imported and --backup", exempt))
	}
	for _, b := range c.lastWithFiles(name) {
		if d.Keep > 0 && next[b.ID] == nil {
			res.Warnings = append(res.Warnings, fmt.Sprintf("backup %.12s stays, because the later ones have no files: see --backup", b.ID))
		}
	}
	res.Warnings = append(res.Warnings, c.failingStores(edited)...)
	if keep := c.policies[name].Keep; d.Keep > 0 && d.Keep < keep {
		res.Warnings = append(res.Warnings, fmt.Sprintf("the policy of %s keeps the remaining and the new backups for %s: lower keep in the compose file too", name, api.FormatPeriod(keep)))
	}
	if res.Left == 0 {
		res.Warnings = append(res.Warnings, "volume "+name+" has no backup afterwards")
	}
	return res
}

// failingStores warns about the stores that may not be able to delete these backups.
func (c *catalog) failingStores(backups []*api.VolumeBackup) (warnings []string) {
	stores, _ := storeRecords.All(c.snap) // the deletion reports an unreadable record
	for _, st := range api.Sorted(stores) {
		has := func(b *api.VolumeBackup) bool { return b.Store == st.Access.Name }
		if failure := cmp.Or(st.Prune.Error, st.State.Error); failure != "" && slices.ContainsFunc(backups, has) {
			warnings = append(warnings, "the data of the backups may stay until this is fixed: "+failure)
		}
		if hasMissing(c.snap, st.Access.Name) && slices.ContainsFunc(backups, has) {
			warnings = append(warnings, "the data of the backups stays while store "+st.Access.Name+" misses other backups: see `orch doctor`")
		}
	}
	return warnings
}

// discarded returns copies of backups that are marked for deletion.
func discarded(backups []*api.VolumeBackup) (marked []*api.VolumeBackup) {
	for _, b := range backups {
		next := *b
		next.Discarded = true
		marked = append(marked, &next)
	}
	return marked
}

// editBackups stores the edited records of backups. Their volume's snapshots without a record go up to the time until.
func (s *server) editBackups(ctx context.Context, edited []*api.VolumeBackup, until time.Time) error {
	return commitInBatches(volume.WithConsent(ctx), s, edited, func(snap *api.Snapshot, some []*api.VolumeBackup) ([]api.Change, error) {
		return planEdits(snap, some, until)
	})
}

// planEdits also makes the pruning of the backups' stores due.
func planEdits(snap *api.Snapshot, edited []*api.VolumeBackup, until time.Time) (changes []api.Change, _ error) {
	for _, b := range edited {
		stored, err := backupRecords.Get(snap, b.ID)
		if err != nil || stored == nil || stored.Pinned != b.Pinned { // pruned or pinned meanwhile
			continue
		}
		put, err := backupRecords.Put(snap, b.ID, b)
		if err != nil {
			return nil, err
		}
		changes = append(changes, put...)
	}
	due, err := planDiscard(snap, edited, until)
	return append(changes, due...), err
}

// planDiscard notes in the backups' stores that pruning is due.
func planDiscard(snap *api.Snapshot, edited []*api.VolumeBackup, until time.Time) ([]api.Change, error) {
	stores, err := storeRecords.All(snap)
	if err != nil {
		return nil, err
	}
	return planEach(api.SortedKeys(stores), func(name string) ([]api.Change, error) {
		st := stores[name]
		for _, b := range edited {
			if b.Store != name {
				continue
			}
			if st.Discarded == nil {
				st.Discarded = map[string]time.Time{}
			}
			st.Discarded[b.Volume] = slices.MaxFunc([]time.Time{st.Discarded[b.Volume], until}, time.Time.Compare)
		}
		return storeRecords.Put(snap, name, st)
	})
}
