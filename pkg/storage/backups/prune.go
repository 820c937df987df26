package backups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// A store is pruned each pruneEvery, or as often as its shortest Keep says.
const pruneEvery = 6 * time.Hour

// pruneInterval returns how often a store is pruned.
func (st *store) pruneInterval(snap *api.Snapshot) time.Duration {
	every := pruneEvery
	for _, svc := range snap.Services {
		for _, p := range svc.Spec.Backups {
			if p.Store == st.Access.Name {
				every = min(every, max(p.Keep, stateGap))
				for _, step := range p.Thin.Steps() {
					every = min(every, max(step.After, stateGap))
				}
			}
		}
	}
	return every
}

func (st *store) lastPruned() time.Time { return cmp.Or(st.Prune.Succeeded, st.Created) }

// pruneDue reports whether it is time to look for expired backups in a store.
func (st *store) pruneDue(snap *api.Snapshot, now time.Time) bool {
	if st.Prune.Failures > 0 {
		return st.Prune.mayRetry(now)
	}
	if hasMissing(snap, st.Access.Name) {
		return now.Sub(st.lastPruned()).Abs() >= min(missingRecheck, st.pruneInterval(snap))
	}
	return len(st.Discarded) > 0 || now.Sub(st.lastPruned()).Abs() >= st.pruneInterval(snap)
}

// retention decides what a store keeps.
type retention struct {
	cluster string
	backups []*api.VolumeBackup // the store's records, oldest first
	goes    map[string]bool     // by ID: the backup has expired or was deleted, and no restore reads it
	// limits has, by the key of a copy, the time before which its snapshots without a record go.
	limits    map[string]time.Time
	keeps     map[string]time.Duration // of the policies behind these limits, by volume
	discarded map[string]time.Time
	states    *savedStates
	now       time.Time
}

func newRetention(snap *api.Snapshot, st *store, now time.Time) (*retention, error) {
	r := &retention{cluster: snap.Cluster.ID, goes: map[string]bool{}, limits: map[string]time.Time{}, discarded: st.Discarded, now: now}
	r.keeps = map[string]time.Duration{}
	states, errStates := stateRecords.Get(snap, st.Access.Name)
	all, err := volume.Backups(snap)
	if err := cmp.Or(errStates, err); err != nil {
		return nil, err
	}
	r.states = cmp.Or(states, &savedStates{})
	c := newCatalog(snap)
	for name, backups := range all {
		lastWithFiles := c.lastWithFiles(name)
		backups = slices.DeleteFunc(slices.Clone(backups), func(b *api.VolumeBackup) bool { return b.Store != st.Access.Name })
		r.backups = append(r.backups, backups...)
		for _, series := range volume.Series(backups, now) {
			r.noteExpired(c.records.Get(name), series, lastWithFiles)
		}
	}
	slices.SortFunc(r.backups, volume.CompareBackups)
	for _, b := range r.backups {
		r.goes[b.ID] = r.goes[b.ID] || b.Discarded
	}
	transfers, err := transferRecords.All(snap)
	for _, t := range transfers {
		for _, v := range t.Volumes {
			if v.Backup != nil && !t.Phase.Ended() {
				delete(r.goes, v.Backup.ID)
			}
		}
	}
	return r, err
}

// noteExpired finds the expired backups of one copy. Those in lastWithFiles stay.
func (r *retention) noteExpired(v *volume.Volume, series, lastWithFiles []*api.VolumeBackup) {
	if v.Policy == nil {
		return
	}
	for _, b := range v.Expired(series) {
		r.goes[b.ID] = !slices.Contains(lastWithFiles, b)
	}
	if v.Ages(series)[0]+volume.Patience(v.Policy.Every) < v.Policy.Keep {
		return // the time before the first record may have been an outage, which does not count as age
	}
	limit := series[len(series)-1].At.Add(-v.Policy.Keep)
	for _, b := range series {
		if !r.goes[b.ID] && !b.Pinned && b.At.Before(limit) {
			limit = b.At
		}
	}
	r.limits[keyOf(series[0])], r.keeps[v.Name] = limit, v.Policy.Keep
}

// expired returns the IDs of the backups to delete.
func (r *retention) expired() (ids []string) {
	for _, b := range r.backups {
		if r.goes[b.ID] {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// garbage returns the IDs of the snapshots to forget. A worker can write snapshots with any tags and times,
// so only the records decide about recorded ones. A snapshot without a record stays as long as a backup would:
// after a restore of the cluster it may be the newest backup.
func (r *retention) garbage(found []restic.Snapshot) (ids []string) {
	recorded := map[string]*api.VolumeBackup{}
	for _, b := range r.backups {
		recorded[b.ID] = b
	}
	own := slices.DeleteFunc(slices.Clone(found), func(sn restic.Snapshot) bool { return sn.Tags.Cluster != r.cluster })
	last := lastOfOrigins(own)
	for _, sn := range own {
		if r.isGarbage(sn, recorded[sn.ID], last[originOf(sn)].ID == sn.ID) {
			ids = append(ids, sn.ID)
		}
	}
	return ids
}

// origin identifies a copy's data from one empty start or restore to the next.
type origin struct {
	copyKey string
	number  uint64
}

func originOf(sn restic.Snapshot) origin {
	return origin{volume.CopyKey(sn.Tags.Volume, sn.Tags.Slot, sn.Host), sn.Tags.Generation.Origin}
}

// lastOfOrigins returns the newest backup of each known origin.
func lastOfOrigins(found []restic.Snapshot) map[origin]restic.Snapshot {
	last := map[origin]restic.Snapshot{}
	for _, sn := range found {
		if o := originOf(sn); isBackup(sn) && o.number != 0 && sn.Time.After(last[o].Time) {
			last[o] = sn
		}
	}
	return last
}

// isGarbage judges one of the cluster's snapshots, whose record may be nil. A worker has named the ID in that record,
// so the record counts only for a snapshot of its own volume.
func (r *retention) isGarbage(sn restic.Snapshot, record *api.VolumeBackup, isLastOfOrigin bool) bool {
	switch {
	case sn.Tags.State:
		return r.states.goes(sn, r.now)
	case record != nil:
		return r.goes[sn.ID] && record.Volume == sn.Tags.Volume
	}
	return sn.Tags.Draft || (isBackup(sn) && r.unrecordedGoes(sn, isLastOfOrigin))
}

// unrecordedGoes reports whether a backup without a record has expired, or was deleted. The keep in its tags counts
// too: a recovered state may lack the policy under which the backup was made. The last backup before a restore or an
// empty start never expires.
func (r *retention) unrecordedGoes(sn restic.Snapshot, isLastOfOrigin bool) bool {
	if !sn.Time.After(r.discarded[sn.Tags.Volume]) {
		return true
	}
	if isLastOfOrigin {
		return false
	}
	limit := r.limits[volume.CopyKey(sn.Tags.Volume, sn.Tags.Slot, sn.Host)]
	return sn.Time.Before(limit) && limit.Sub(sn.Time) > sn.Tags.Keep-r.keeps[sn.Tags.Volume]
}

// prune deletes what has expired in a store, and records the outcome. The caller has the store for itself.
func (s *server) prune(ctx context.Context, st *store) {
	order := work.Order{ID: "prune/" + st.Access.Name, Stores: []string{st.Access.Name}}
	busy, failure := s.awaitOrders(ctx, st, order.ID)
	if busy && failure == nil {
		return // the next attempt finds what is left to do
	}
	if failure == nil {
		order.ID += "/" + s.newID()
		failure = s.worker.Run(ctx, order, func(ctx context.Context) error { return s.forgetGarbage(ctx, st) })
	}
	isHeld := errors.Is(failure, errHeld)
	if isHeld {
		failure = nil // the missing backups are a problem of their own
	}
	s.noteOutcome(ctx, st, "delete expired backups", failure, func(snap *api.Snapshot) ([]api.Change, error) {
		return planStoreEdit(snap, st, func(next *store) {
			next.Prune = next.Prune.after(s.Timestamp(), failure)
			if failure == nil && !isHeld {
				next.dropDiscarded(snap, st.Discarded)
			}
		})
	})
}

// errHeld ends the pruning of a store with missing backups. Pruning would delete their data, which may still be there,
// and the expired backups that can stand in for them.
var errHeld = errors.New("backups are missing, so nothing is deleted")

// dropDiscarded removes the entries of Discarded that a pruning has dealt with. It has begun with the entries done.
func (st *store) dropDiscarded(snap *api.Snapshot, done map[string]time.Time) {
	all, _ := volume.Backups(snap)
	waits := func(b *api.VolumeBackup) bool { return b.Discarded && b.Store == st.Access.Name }
	maps.DeleteFunc(st.Discarded, func(name string, at time.Time) bool {
		return at.Equal(done[name]) && !slices.ContainsFunc(all[name], waits)
	})
}

// awaitOrders reports whether a node still runs work on the store that an earlier leader started. If that work is
// a pruning, awaitOrders waits for its end and returns its error.
func (s *server) awaitOrders(ctx context.Context, st *store, pruning string) (busy bool, _ error) {
	running := s.runningOrders(ctx, st.Access.Name)
	for node, orders := range running {
		for _, order := range orders {
			if strings.HasPrefix(order.ID, pruning+"/") {
				_, err := s.resume(ctx, node, order.ID, func(*api.Progress) error { return nil })
				return true, err
			}
		}
	}
	return len(running) > 0, nil
}

// forgetGarbage deletes snapshots, then their records, and then their data. So the backups in a store that refuses
// the deletion stay usable.
func (s *server) forgetGarbage(ctx context.Context, st *store) error {
	repo, err := s.cfg.Open(st.Access, 0)
	if err != nil {
		return err
	}
	defer repo.Close()
	listed := s.Replica.Snapshot() // its backups are older than the list
	found, err := repo.Snapshots(ctx)
	if err != nil {
		return err
	}
	if anyMissing, err := s.noteMissing(ctx, st, listed, found); err != nil {
		return err
	} else if anyMissing {
		return errHeld
	}
	r, err := newRetention(s.Replica.Snapshot(), st, s.Now())
	if err != nil {
		return err
	}
	ids := r.garbage(found)
	if err := r.checkRules(s.Replica.Snapshot()); err != nil {
		return err
	}
	if err := repo.Forget(ctx, ids...); err != nil {
		return err
	}
	gone := r.expired()
	errRecords := s.deleteRecords(ctx, gone)               // after a change of leader, the next pruning deletes them
	if len(ids)+len(gone) == 0 && st.Prune.Failures == 0 { // a failed attempt may have left data without snapshots
		return nil
	}
	return cmp.Or(repo.Prune(ctx), errRecords)
}

// checkRules asks the rules of volumes about the deletion, because their check of the commit would come too late.
func (r *retention) checkRules(snap *api.Snapshot) error {
	deletions := mapped(r.expired(), func(id string) []api.Change { return backupRecords.Delete(snap, id) })
	return volume.Check(snap, slices.Concat(deletions...), volume.NoConsent)
}

func idsOf(snapshots []restic.Snapshot) map[string]bool {
	ids := map[string]bool{}
	for _, sn := range snapshots {
		ids[sn.ID] = true
	}
	return ids
}

// deleteRecords deletes the records of backups whose snapshots are gone.
func (s *server) deleteRecords(ctx context.Context, ids []string) error {
	return commitInBatches(volume.WithConsent(ctx), s, ids, planUnlist)
}

// planUnlist deletes the records of backups, and the statuses that name them.
func planUnlist(snap *api.Snapshot, ids []string) ([]api.Change, error) {
	changes, err := planStaleStatuses(snap, func(b *api.VolumeBackup) bool { return slices.Contains(ids, b.ID) })
	for _, id := range ids {
		changes = append(changes, backupRecords.Delete(snap, id)...)
	}
	return changes, err
}
