package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// planStoreEdit edits the record of a store. It fails if the store was removed or replaced since it was read.
func planStoreEdit(snap *api.Snapshot, read *store, edit func(*store)) ([]api.Change, error) {
	st, err := findStore(snap, read.Access.Name)
	if err != nil {
		return nil, err
	}
	if st.RepositoryID != read.RepositoryID {
		return nil, api.Errorf(api.CodeConflict, "store %s was replaced meanwhile", read.Access.Name)
	}
	edit(st)
	return storeRecords.Put(snap, st.Access.Name, st)
}

func (s *server) listStores(context.Context, *api.Empty) (*api.StoreList, error) {
	snap := s.Replica.Snapshot()
	stores, errStores := storeRecords.All(snap)
	backups, err := volume.Backups(snap)
	if err := cmp.Or(errStores, err); err != nil {
		return nil, err
	}
	counts := map[string]int{}
	for _, list := range backups {
		for _, b := range list {
			counts[b.Store]++
		}
	}
	list := &api.StoreList{Stores: []api.StoreEntry{}}
	for _, name := range api.SortedKeys(stores) {
		st := stores[name]
		entry := api.StoreEntry{Name: name, Repository: st.Access.Repository, Backups: counts[name], LastState: st.State.Succeeded, Workers: st.workerRights(snap)}
		if problems := st.problems(snap, s.Now()); len(problems) > 0 {
			entry.Problem = problems[0].Why
		}
		list.Stores = append(list.Stores, entry)
	}
	return list, nil
}

func (s *server) storeKey(_ context.Context, req *api.StoreRequest) (*api.StoreResponse, error) {
	st, err := findStore(s.Replica.Snapshot(), req.Name)
	if err != nil {
		return nil, err
	}
	return &api.StoreResponse{Key: st.Key}, nil
}

// updateStore changes the way to a store, after the leader has reached the same repository that way.
func (s *server) updateStore(ctx context.Context, req *api.UpdateStoreRequest) (*api.StoreResponse, error) {
	ctx, finish, err := s.Start(ctx, claim{kind: claimStores})
	if err != nil {
		return nil, err
	}
	defer finish()
	st, err := findStore(s.Replica.Snapshot(), req.Name)
	if err != nil {
		return nil, err
	}
	next := *st
	next.Access.StoreLocation = relocated(st.Access.StoreLocation, req.StoreLocation)
	repo, err := s.openSame(ctx, &next)
	if err != nil {
		return nil, err
	}
	defer repo.Close()
	login, warnings, err := s.updatedWorkerLogin(ctx, st, next.Access, req)
	if err != nil {
		return nil, err
	}
	compared := s.Replica.Snapshot()
	lacking, err := s.lackingIn(ctx, repo, st, next.Access)
	if err != nil {
		return nil, err
	}
	_, err = s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		access, errAccess := planAccess(compared, snap, st, next.Access)
		workers, err := planWorkerLogin(snap, req.Name, login)
		return append(access, workers...), cmp.Or(errAccess, err)
	})
	if err != nil {
		return nil, err
	}
	s.Log.Info("store updated", "store", req.Name, "location", next.Access.Repository)
	res := &api.StoreResponse{Existed: true, Warnings: warnings}
	s.checkOnNodes(ctx, &next, res)
	s.checkWrites(ctx, repo, req.Name, res)
	if len(lacking) > 0 {
		res.Warnings = append(res.Warnings, fmt.Sprintf("%s lacks %d of the store's backups, which are no longer listed", next.Access.Repository, len(lacking)))
	}
	if err := s.deleteRecords(ctx, lacking); err != nil || !req.ForgetMissing {
		return res, err
	}
	return res, s.forgetMissing(ctx, repo, req.Name)
}

// openSame opens a store, and refuses another repository than the recorded one. The caller closes the repository.
func (s *server) openSame(ctx context.Context, st *store) (work.Repository, error) {
	repo, err := s.cfg.Open(st.Access, 0)
	if err != nil {
		return nil, storeError(err)
	}
	id, err := repo.ID(ctx)
	if isWrongKey(err) || (err == nil && id != st.RepositoryID) {
		err = api.Errorf(api.CodeConflict, "%s is another repository than store %s has: add it with `orch volume store create`", st.Access.Repository, st.Access.Name)
	}
	if err != nil {
		repo.Close()
		return nil, storeError(restic.AboutGivenLogin(err))
	}
	return repo, nil
}

// updatedWorkerLogin returns the tested login for workers that a store has after an update, or nil. A failed test
// is only a warning if the update leaves that login and the store's address alone.
func (s *server) updatedWorkerLogin(ctx context.Context, st *store, next api.StoreAccess, req *api.UpdateStoreRequest) (_ *workerLogin, warnings []string, _ error) {
	if req.NoWorkerLogin && req.Workers != nil {
		return nil, nil, api.Errorf(api.CodeInvalid, "give either --no-worker-login, or a login for workers")
	}
	if req.NoWorkerLogin {
		return nil, nil, nil
	}
	snap := s.Replica.Snapshot()
	login, err := nextWorkerLogin(snap, next, req.Workers)
	if login == nil {
		return nil, nil, err
	}
	if snap.IsRehearsal() { // the test writes, and a rehearsal must not
		login.Rights = api.WorkersUntested
		return login, nil, nil
	}
	err = s.testWorkerLogin(ctx, next, login)
	if err != nil && req.Workers == nil && next.Repository == st.Access.Repository {
		return login, []string{err.Error()}, nil
	}
	return login, nil, err
}

// planAccess gives a store its next access. A new address must have been compared with all backups of the store.
func planAccess(compared, snap *api.Snapshot, read *store, access api.StoreAccess) ([]api.Change, error) {
	known := backupRecords.Encoded(compared)
	late, err := backupsOf(snap, func(b *api.VolumeBackup) bool { return b.Store == access.Name && known[b.ID] == nil })
	if err != nil {
		return nil, err
	}
	if len(late) > 0 && access.Repository != read.Access.Repository {
		return nil, api.Errorf(api.CodeConflict, "store %s has got a backup meanwhile, which %s may lack: repeat this command", access.Name, access.Repository)
	}
	return planStoreEdit(snap, read, func(next *store) { next.Access = access })
}

// lackingIn returns the IDs of a store's backups that the repository at its next address lacks. It refuses such an
// outdated copy while the present address works.
func (s *server) lackingIn(ctx context.Context, next work.Repository, st *store, access api.StoreAccess) (ids []string, _ error) {
	if access.Repository == st.Access.Repository {
		return nil, nil
	}
	listed, errRecords := backupsOf(s.Replica.Snapshot(), func(b *api.VolumeBackup) bool { return b.Store == st.Access.Name })
	found, err := next.Snapshots(ctx)
	if err := cmp.Or(errRecords, storeError(err)); err != nil {
		return nil, err
	}
	exists := idsOf(found)
	for _, b := range listed {
		if !exists[b.ID] {
			ids = append(ids, b.ID)
		}
	}
	if len(ids) > 0 && s.readID(ctx, st) == nil {
		return nil, api.Errorf(api.CodeConflict, "%s lacks %d of the store's backups: copy the repository from %s again, and repeat this command before the next backup",
			access.Repository, len(ids), st.Access.Repository)
	}
	return ids, nil
}

// relocated returns a location with the fields that are set in changes. An empty variable is removed. Another
// backend keeps none of the old credentials.
func relocated(old, changes api.StoreLocation) api.StoreLocation {
	address := cmp.Or(changes.Repository, old.Repository)
	if restic.BackendOf(address) != restic.BackendOf(old.Repository) {
		old = api.StoreLocation{}
	}
	env := map[string]string{}
	maps.Copy(env, old.Env)
	maps.Copy(env, changes.Env)
	maps.DeleteFunc(env, func(_, value string) bool { return value == "" })
	return api.StoreLocation{
		Repository: address, Env: env,
		SSHKey: cmp.Or(changes.SSHKey, old.SSHKey), KnownHosts: cmp.Or(changes.KnownHosts, old.KnownHosts), CACert: cmp.Or(changes.CACert, old.CACert),
	}
}

// removeStore forgets a store and its backups. The store goes with the last batch, so that a repeated call continues.
func (s *server) removeStore(ctx context.Context, req *api.StoreRequest) (*api.Empty, error) {
	ctx, finish, err := s.Start(volume.WithConsent(ctx), claim{kind: claimStores})
	if err != nil {
		return nil, err
	}
	defer finish()
	snap := s.Replica.Snapshot()
	st, err := findStore(snap, req.Name)
	if err != nil {
		return nil, err
	}
	user, _ := firstPolicyOn(snap, req.Name)
	gone := user != nil && s.isGone(ctx, st)
	for more := true; more; {
		_, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
			changes, err := planStoreRemoval(snap, req.Name, gone)
			if err == nil { // a later batch must not be refused
				err = volume.Check(snap, changes, volume.MayLoseBackups)
			}
			if more = len(changes) > recordsAtOnce; !more {
				return nil, err
			}
			return changes[:recordsAtOnce], err
		})
		if err != nil {
			return nil, err
		}
	}
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.Empty, error) {
		changes, err := planStoreRemoval(snap, req.Name, gone)
		return changes, &api.Empty{}, err
	})
}

// isGone reports whether a store's location has lost its repository. Such a store can be removed and created again
// while policies name it.
func (s *server) isGone(ctx context.Context, st *store) bool {
	err := s.readID(ctx, st)
	return errors.Is(err, restic.ErrNoRepository) || isWrongKey(err)
}

// readID returns an error unless a store's repository can be opened.
func (s *server) readID(ctx context.Context, st *store) error {
	repo, err := s.cfg.Open(st.Access, 0)
	if err != nil {
		return err
	}
	defer repo.Close()
	_, err = repo.ID(ctx)
	return err
}

func planStoreRemoval(snap *api.Snapshot, name string, gone bool) ([]api.Change, error) {
	if _, err := findStore(snap, name); err != nil {
		return nil, err
	}
	if svc, p := firstPolicyOn(snap, name); svc != nil && !gone {
		return nil, api.Errorf(api.CodeConflict, "service %s backs up volume %s to store %s: change x-orch.backup of the volume and deploy, then remove the store", svc.Spec.Name, p.Volume, name)
	}
	changes, err := planForget(snap, func(b *api.VolumeBackup) bool { return b.Store == name })
	return slices.Concat(changes, planForgetHistory(snap, name), workerLogins.Delete(snap, name), storeRecords.Delete(snap, name)), err
}

// planForgetHistory deletes a store's records of missing backups and of saved states.
func planForgetHistory(snap *api.Snapshot, name string) (changes []api.Change) {
	for _, b := range missingFrom(snap, name) {
		changes = append(changes, missingBackups.Delete(snap, b.ID)...)
	}
	return append(changes, stateRecords.Delete(snap, name)...)
}

// planStaleStatuses deletes the statuses whose last backup is gone. A copy with a policy is then backed up at once.
func planStaleStatuses(snap *api.Snapshot, gone func(*api.VolumeBackup) bool) (changes []api.Change, _ error) {
	all, err := statusRecords.All(snap)
	for _, key := range api.SortedKeys(all) {
		if last := all[key].Last; last != nil && gone(last) {
			changes = append(changes, statusRecords.Delete(snap, key)...)
		}
	}
	return changes, err
}

// firstPolicyOn returns a policy that names a store, with its service; nil if there is none.
func firstPolicyOn(snap *api.Snapshot, store string) (*api.Service, *api.BackupPolicy) {
	for _, svc := range find.Services(snap, "") {
		if i := slices.IndexFunc(svc.Spec.Backups, func(p api.BackupPolicy) bool { return p.Store == store }); i >= 0 {
			return svc, &svc.Spec.Backups[i]
		}
	}
	return nil, nil
}

// lastingFailures is the number of failures in a row that make a problem of pruning.
const lastingFailures = 3

func (st *store) problems(snap *api.Snapshot, now time.Time) (problems []api.Problem) {
	add := func(code api.ProblemCode, why, do string) {
		problems = append(problems, api.Problem{Kind: api.KindCluster, Name: "store " + st.Access.Name, Code: code, Why: why, Do: do})
	}
	if missing := missingFrom(snap, st.Access.Name); len(missing) > 0 {
		why, do := describeMissing(st.Access.Name, missing)
		add(api.ProblemBackupsMissing, why, do)
	}
	const fix = "fix the cause; the leader tries again by itself. `orch volume store update` changes the store's address or credentials"
	saved := cmp.Or(st.State.Succeeded, st.Created)
	switch {
	case !st.takesState(snap):
	case st.State.Failures > 0:
		add(api.ProblemStateNotSaved, "the cluster's state cannot be backed up: "+st.State.Error, fix)
	case now.Sub(saved) > stateEvery+time.Hour:
		add(api.ProblemStateNotSaved, "the cluster's state has not been backed up since "+saved.UTC().Format(time.DateTime)+" UTC",
			"check with `orch doctor` that the managers have a leader, and read the leader's log")
	}
	switch every := st.pruneInterval(snap); {
	case st.Prune.Failures >= lastingFailures:
		add(api.ProblemNotPruned, "expired backups cannot be deleted: "+st.Prune.Error, fix)
	case st.Prune.Failures == 0 && !st.lastPruned().IsZero() && now.Sub(st.lastPruned()) > every+max(every, time.Hour):
		add(api.ProblemNotPruned, "expired backups have not been deleted since "+utcDate(st.lastPruned())+", which needs a moment in which nothing else uses the store",
			"raise `every` in the policies whose backups follow each other without a break, or give them another store")
	}
	return problems
}

// addFacts tells `orch doctor` whether the nodes need restic, and the warnings of stores and of the last scheduled backups.
func addFacts(snap *api.Snapshot, now time.Time, facts *api.NodeFacts) {
	stores, _ := storeRecords.All(snap) // an unreadable record fails the backups themselves
	facts.HasStores = len(stores) > 0
	if !facts.HasStores {
		return
	}
	for _, st := range api.Sorted(stores) {
		facts.StoreWarnings = append(facts.StoreWarnings, st.workerWarnings(snap)...)
	}
	c := newCatalog(snap)
	copies, _ := c.statuses(now) // an unreadable record is a problem of its own
	for _, one := range copies {
		if b := c.newestOfCopy(one.volumeCopy); b != nil && b.Warning != "" {
			facts.BackupWarnings = append(facts.BackupWarnings, fmt.Sprintf("the last backup of %s on %s: %s", b.Volume, one.hostname, b.Warning))
		}
	}
}
