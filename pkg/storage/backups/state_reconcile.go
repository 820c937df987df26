package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// listPatience is how long a restore of the cluster waits for a store that hangs or fails.
const listPatience = 15 * time.Second

// listing is what a store has now, or why that is unknown.
type listing struct {
	snapshots []restic.Snapshot
	err       error
}

// FromFile describes a state that was saved in a file at a time.
func FromFile(saved time.Time) *Fetched { return &Fetched{saved: saved} }

// Reconcile reads the stores of a saved state, and returns the changes that make its records of backups agree with
// them. It writes to no store. A store that cannot be read keeps its records, and gets a warning in Summary.
func (f *Fetched) Reconcile(ctx context.Context, cfg Config, snap *api.Snapshot) (changes []api.Change, _ error) {
	stores, err := storeRecords.All(snap)
	if err != nil {
		return nil, err
	}
	names := api.SortedKeys(stores)
	listings := make([]listing, len(names))
	var reads sync.WaitGroup
	for i, name := range names {
		reads.Go(func() { listings[i].snapshots, listings[i].err = f.list(ctx, cfg, stores[name]) })
	}
	reads.Wait()
	for i, name := range names {
		more, err := f.planListing(snap, stores[name], listings[i])
		if err != nil {
			return nil, err
		}
		changes = append(changes, more...)
	}
	return api.Merge(changes, volume.PlanExtend(snap.With(changes), laterKeeps(snap.Cluster.ID, f.saved, listings))), ctx.Err()
}

// laterKeeps returns, by volume, the longest keep of the cluster's backups after a time. That keep has also extended
// the earlier backups.
func laterKeeps(cluster string, after time.Time, listings []listing) map[string]time.Duration {
	keeps := map[string]time.Duration{}
	for _, l := range listings {
		for _, sn := range l.snapshots {
			if sn.Tags.Cluster == cluster && sn.Time.After(after) {
				keeps[sn.Tags.Volume] = max(keeps[sn.Tags.Volume], sn.Tags.Keep)
			}
		}
	}
	return keeps
}

func (f *Fetched) list(ctx context.Context, cfg Config, st *store) ([]restic.Snapshot, error) {
	if f.snapshots != nil && st.RepositoryID == f.repositoryID {
		return f.snapshots, nil
	}
	repo, err := cfg.Open(st.Access, listPatience)
	if err != nil {
		return nil, err
	}
	defer repo.Close()
	if id, err := repo.ID(ctx); err != nil {
		return nil, err
	} else if id != st.RepositoryID {
		return nil, errors.New("its location has another repository now")
	}
	return repo.Snapshots(ctx)
}

// planListing deletes the records of backups that a store has lost, and records the cluster's newer backups.
func (f *Fetched) planListing(snap *api.Snapshot, st *store, found listing) (changes []api.Change, _ error) {
	name := st.Access.Name
	again := fmt.Sprintf("run `orch volume store create %s %s` with the store's credentials before you restore volumes", shell.Word(name), shell.Word(st.Access.Repository))
	if found.err != nil {
		f.warn("store %s cannot be read, so the list of its backups is that of %s: %v. To get newer backups, fix that and %s", name, utc(f.saved), found.err, again)
		return nil, nil
	}
	exists := idsOf(found.snapshots)
	changes, errGone := planForget(snap, func(b *api.VolumeBackup) bool { return b.Store == name && !exists[b.ID] })
	f.warnOfMissing(snap, st, found.snapshots)
	own := slices.DeleteFunc(slices.Clone(found.snapshots), func(sn restic.Snapshot) bool { return sn.Tags.Cluster != snap.Cluster.ID })
	newer, err := unknownBackups(snap, f.saved, st, own)
	if err := errors.Join(errGone, err); err != nil || len(newer) == 0 {
		return changes, err
	}
	what := fmt.Sprintf("store %s has backups that the saved state did not list (%d, the newest from %s)", name, len(newer), utc(newer[len(newer)-1].At))
	if states, _ := statesOfCluster(own, snap.Cluster.ID); forked(lastOfEpochs(states)) {
		f.warn("%s. They stay unlisted, because a copy of the cluster has used the store too. To list them, %s", what, again)
		return changes, nil
	}
	f.warn("%s. `orch volume restore` takes the newest; with `--at %s` it takes the data of the state's time", what, utc(f.saved))
	put, err := planBackups(snap, newer)
	return append(changes, put...), err
}

// warnOfMissing warns of the state's backups that a store has lost, and that cannot have expired since the state was saved.
func (f *Fetched) warnOfMissing(snap *api.Snapshot, st *store, found []restic.Snapshot) {
	exists, records, lastUse := idsOf(found), volume.Read(snap), f.saved
	for _, sn := range found {
		if sn.Tags.Cluster == snap.Cluster.ID && sn.Time.After(lastUse) {
			lastUse = sn.Time
		}
	}
	missing, _ := backupsOf(snap, func(b *api.VolumeBackup) bool { // the caller reports the error
		wasToStay := !b.Discarded && lastUse.Sub(b.At) <= records.Get(b.Volume).Keep(b)
		return wasToStay && b.Store == st.Access.Name && !exists[b.ID]
	})
	if len(missing) > 0 {
		f.warn("store %s has lost %s, which the saved state lists and which had not expired. Unless an admin has deleted them, "+
			"find out who else has the store's login", st.Access.Name, summarize(missing))
	}
}

func (f *Fetched) warn(format string, args ...any) {
	f.warnings = append(f.warnings, fmt.Sprintf(format, args...))
}
