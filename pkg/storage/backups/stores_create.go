package backups

import (
	"cmp"
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// pendingKeys has generated keys by their repositories' addresses, from before a repository is created until its store
// exists. After a failure in between, the next attempt opens the repository with that key.
var pendingKeys = api.RecordKind[string]{Name: "pending store key"}

// derive returns a key for one purpose, which does not reveal the store's key. It is slow to compute, because the key
// of an existing repository may be a weak password. Existing stores depend on each constant here.
func derive(key, purpose string) ([]byte, error) {
	if known, has := derived.Load([2]string{key, purpose}); has {
		return slices.Clone(known.([]byte)), nil
	}
	result, err := pbkdf2.Key(sha256.New, key, []byte("orch backup store: "+purpose), 100_000, 32)
	if err == nil {
		derived.Store([2]string{key, purpose}, slices.Clone(result))
	}
	return result, err
}

// derived has the results of derive, because each save of the state needs one.
var derived sync.Map

func nodesPassword(key string) (string, error) {
	password, err := derive(key, "nodes")
	return hex.EncodeToString(password), err
}

func stateKey(key string) (seal.UnlockKey, error) { return derive(key, "state") }

// owner returns the access with the user's key.
func (st *store) owner() api.StoreAccess {
	access := st.Access
	access.Password, access.KeyHint = st.Key, ""
	return access
}

func isWrongKey(err error) bool { return errors.Is(err, restic.ErrWrongKey) }

// storeError gives restic's errors a code that makes no caller retry.
func storeError(err error) error {
	if err == nil || errors.As(err, new(*api.Error)) {
		return err
	}
	return api.Errorf(api.CodeInvalid, "%v", err)
}

// createStore adds a store. A repeated request continues after a failure, and imports backups that are new.
func (s *server) createStore(ctx context.Context, req *api.CreateStoreRequest) (*api.StoreResponse, error) {
	if err := cmp.Or(mayWriteStores(s.Replica.Snapshot()), api.ValidateName("store", req.Name), storeError(restic.Validate(req.StoreLocation))); err != nil {
		return nil, err
	}
	ctx, finish, err := s.Start(ctx, claim{kind: claimStores})
	if err != nil {
		return nil, err
	}
	defer finish()
	snap := s.Replica.Snapshot()
	st, err := s.draftStore(snap, req)
	if err != nil {
		return nil, err
	}
	login, err := nextWorkerLogin(snap, st.Access, req.Workers)
	if err != nil {
		return nil, err
	}
	existed, found, err := s.setUpRepository(ctx, st, req.Key != "")
	if err == nil && req.Workers != nil {
		err = s.testWorkerLogin(ctx, st.Access, login)
	}
	if err != nil {
		return nil, storeError(restic.AboutGivenLogin(err))
	}
	st.Borrowed = slices.ContainsFunc(found, func(sn restic.Snapshot) bool { return sn.Tags.State && sn.Tags.Cluster != snap.Cluster.ID })
	res, err := feature.Remember(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.StoreResponse, error) {
		pending, _ := pendingKeys.Get(snap, req.Repository) // an earlier attempt has made the repository, and nobody has seen its key
		changes, err := planStore(snap, st, login)
		return changes, &api.StoreResponse{Existed: existed && (pending == nil || *pending != st.Key)}, err
	})
	if err != nil {
		return nil, err
	}
	s.Log.Info("store added", "store", req.Name, "location", req.Repository)
	res.Key = st.Key
	unknown, err := unknownBackups(s.Replica.Snapshot(), s.Timestamp(), st, found)
	if err == nil {
		res.Imported, err = len(unknown), commitInBatches(ctx, s, unknown, planBackups)
	}
	if err != nil {
		return nil, fmt.Errorf("store %s was added, but not all its backups were imported; repeat the command: %w", req.Name, err)
	}
	if !st.takesState(snap) {
		res.Warnings = append(res.Warnings, "another cluster saves its state in this repository. This cluster saves its own there only while a volume's policy names the store")
	}
	s.checkOnNodes(ctx, st, res)
	return res, nil
}

// draftStore returns the requested store with its key. It has a RepositoryID only if the cluster has it already.
func (s *server) draftStore(snap *api.Snapshot, req *api.CreateStoreRequest) (*store, error) {
	stores, err := storeRecords.All(snap)
	if err != nil {
		return nil, err
	}
	st := &store{Access: api.StoreAccess{Name: req.Name, StoreLocation: req.StoreLocation}, Key: req.Key, Created: s.Timestamp()}
	for name, old := range stores {
		switch sameAddress := old.Access.Repository == req.Repository; {
		case name == req.Name && sameAddress:
			st.Key, st.RepositoryID, st.Discarded = cmp.Or(req.Key, old.Key), old.RepositoryID, old.Discarded
		case name == req.Name:
			return nil, api.Errorf(api.CodeConflict, "store %s exists already, at %s: choose another name, or change its address with `orch volume store update`", name, old.Access.Repository)
		case sameAddress:
			return nil, sameRepository(name)
		}
	}
	pending, err := pendingKeys.Get(snap, req.Repository)
	switch {
	case st.Key != "":
	case pending != nil:
		st.Key = *pending
	default:
		st.Key = seal.NewUnlockKey(s.Rand).Text()
	}
	return st, err
}

func sameRepository(store string) error {
	return api.Errorf(api.CodeConflict, "store %s has this location already: use that store, change its address with `orch volume store update`, or remove it", store)
}

// setUpRepository opens or creates a store's repository, and lets the nodes' password open it. It completes st, and
// returns the snapshots.
func (s *server) setUpRepository(ctx context.Context, st *store, userHasKey bool) (existed bool, found []restic.Snapshot, _ error) {
	owner := st.owner()
	repo, err := s.cfg.Open(owner, 0)
	if err != nil {
		return false, nil, err
	}
	defer repo.Close()
	id, err := awaitEarlierInit(ctx, repo, rpc.AttemptOf(ctx))
	existed = err == nil
	if errors.Is(err, restic.ErrNoRepository) && st.RepositoryID == "" {
		id, err = s.initRepository(ctx, repo, st, userHasKey)
	}
	switch {
	case isWrongKey(err) && !userHasKey:
		return false, nil, api.Errorf(api.CodeConflict, "%s has a repository already: give its key with --key-file, or choose another location", owner.Repository)
	case errors.Is(err, restic.ErrNoRepository):
		return false, nil, api.Errorf(api.CodeConflict, "%v. If it is gone for good, run `orch volume store rm %s`, then create the store again", err, shell.Word(owner.Name))
	case err != nil:
		return false, nil, err
	case st.RepositoryID != "" && st.RepositoryID != id:
		return false, nil, api.Errorf(api.CodeConflict, "%s has another repository now: run `orch volume store rm %s` first", owner.Repository, shell.Word(owner.Name))
	}
	st.RepositoryID = id
	if err := s.admitNodes(ctx, repo, st); err != nil || !existed {
		return existed, nil, err
	}
	found, err = repo.Snapshots(ctx)
	return true, found, err
}

// initTime is how long after a call's first attempt a deposed leader may still be creating the repository.
const initTime = 10 * time.Second

// awaitEarlierInit returns a repository's ID. In a repeated call it waits for a missing repository, because two
// concurrent runs of `restic init` can leave a repository that no password opens.
func awaitEarlierInit(ctx context.Context, repo work.Repository, attempt rpc.Attempt) (string, error) {
	for until := time.Now().Add(initTime - attempt.Age); ; wait.Sleep(ctx, tick/2) {
		id, err := repo.ID(ctx)
		if !attempt.Repeated || !errors.Is(err, restic.ErrNoRepository) || time.Now().After(until) {
			return id, err
		}
	}
}

// initRepository creates a repository, and returns its ID. It first stores a key that nobody else has.
func (s *server) initRepository(ctx context.Context, repo work.Repository, st *store, userHasKey bool) (string, error) {
	if !userHasKey {
		_, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
			return pendingKeys.Put(snap, st.Access.Repository, &st.Key)
		})
		if err != nil {
			return "", err
		}
	}
	if err := repo.Init(ctx); err != nil {
		return "", err
	}
	return repo.ID(ctx)
}

// admitNodes adds the nodes' password to a repository that lacks it, and sets it in st.
func (s *server) admitNodes(ctx context.Context, owner work.Repository, st *store) (err error) {
	if st.Access.Password, err = nodesPassword(st.Key); err != nil {
		return err
	}
	repo, err := s.cfg.Open(st.Access, 0)
	if err != nil {
		return err
	}
	defer repo.Close()
	if st.Access.KeyHint, err = repo.KeyID(ctx); !isWrongKey(err) {
		return err
	}
	if err := owner.AddKey(ctx, st.Access.Password); err != nil {
		return err
	}
	st.Access.KeyHint, err = repo.KeyID(ctx)
	return err
}

// planStore stores a new store, or the new credentials of a known one. The login for workers may be nil.
func planStore(snap *api.Snapshot, st *store, login *workerLogin) ([]api.Change, error) {
	stores, err := storeRecords.All(snap)
	if err != nil {
		return nil, err
	}
	for name, other := range stores {
		if name != st.Access.Name && other.RepositoryID == st.RepositoryID {
			return nil, sameRepository(name)
		}
	}
	next := cmp.Or(stores[st.Access.Name], st)
	next.Access, next.Key = st.Access, st.Key
	changes, errStore := storeRecords.Put(snap, st.Access.Name, next)
	workers, err := planWorkerLogin(snap, st.Access.Name, login)
	if stores[st.Access.Name] == nil { // a leader of 0.5 has left these records when it removed a store
		changes = append(changes, planForgetHistory(snap, st.Access.Name)...)
	}
	return slices.Concat(changes, workers, pendingKeys.Delete(snap, st.Access.Repository)), cmp.Or(errStore, err)
}

// isBackup reports whether a snapshot looks like a complete backup of a volume. Only a record says that it is one.
func isBackup(sn restic.Snapshot) bool {
	return sn.Tags.Orch && !sn.Tags.Draft && !sn.Tags.State && sn.Tags.Volume != ""
}

// unknownBackups returns records for the snapshots that have none, oldest first. It leaves out this cluster's
// snapshots from before a copy's newest record: they have expired, or their backup has failed. A record from after
// asOf, the time of the state, does not count for that: a wrong clock has dated it.
func unknownBackups(snap *api.Snapshot, asOf time.Time, st *store, found []restic.Snapshot) (unknown []*api.VolumeBackup, _ error) {
	known, newest := backupRecords.Encoded(snap), map[string]time.Time{}
	all, err := backupsOf(snap, func(b *api.VolumeBackup) bool { return !b.At.After(asOf) })
	for _, b := range all {
		if key := keyOf(b); b.Store == st.Access.Name && cmp.Or(b.Cluster, snap.Cluster.ID) == snap.Cluster.ID && b.At.After(newest[key]) {
			newest[key] = b.At
		}
	}
	for _, sn := range found {
		t := sn.Tags
		outdated := sn.Time.Before(newest[volume.CopyKey(t.Volume, t.Slot, sn.Host)]) || !sn.Time.After(st.Discarded[t.Volume])
		if !isBackup(sn) || known[sn.ID] != nil || t.Cluster == snap.Cluster.ID && outdated {
			continue
		}
		unknown = append(unknown, &api.VolumeBackup{
			ID: sn.ID, Volume: t.Volume, Store: st.Access.Name, Node: sn.Host, Slot: t.Slot, At: sn.Time, Set: t.Set, Dump: t.Dump, Bytes: sn.Bytes,
			Cluster: t.Cluster, Generation: t.Generation, VolumeEmpty: t.Empty, Imported: true,
		})
	}
	return unknown, err
}
