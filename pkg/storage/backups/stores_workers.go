package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// workerLogins has the second logins of stores, by the stores' names.
var workerLogins = api.RecordKind[workerLogin]{Name: "workers' store login"}

// workerLogin is what workers get in place of a store's own login. It should be able to delete nothing but locks.
type workerLogin struct {
	// Given has what the user has given. restic.Beside completes it.
	Given  api.StoreLocation `json:"given"`
	Rights api.WorkerRights  `json:"rights"`
}

// beside returns the workers' access to a store, given the managers' access.
func (l *workerLogin) beside(full api.StoreAccess) api.StoreAccess {
	access := full
	access.StoreLocation = restic.Beside(full.StoreLocation, l.Given)
	access.AppendOnly = true
	return access
}

// accessFor returns the access that a node gets with its work. Every request to a node takes its access from here.
func (st *store) accessFor(snap *api.Snapshot, node api.NodeID) (api.StoreAccess, error) {
	if n := snap.Nodes[node]; n != nil && n.Role == api.RoleManager {
		return st.Access, nil
	}
	login, err := workerLogins.Get(snap, st.Access.Name)
	switch {
	case err != nil:
		return api.StoreAccess{}, err
	case login == nil:
		return st.Access, nil
	}
	return login.beside(st.Access), nil
}

// hasAddress reports whether managers or workers reach the store at an address.
func (st *store) hasAddress(snap *api.Snapshot, address string) bool {
	login, _ := workerLogins.Get(snap, st.Access.Name) // accessFor reports an unreadable record
	return address == st.Access.Repository || (login != nil && address == login.Given.Repository)
}

// workerRights says what workers can do in the store.
func (st *store) workerRights(snap *api.Snapshot) api.WorkerRights {
	login, err := workerLogins.Get(snap, st.Access.Name)
	switch {
	case err != nil:
		return api.WorkersUntested
	case login == nil:
		return api.WorkersHaveFullLogin
	}
	return login.Rights
}

// nextWorkerLogin returns a store's valid login for workers after changes, which may be nil. It returns nil if the
// store has no such login then.
func nextWorkerLogin(snap *api.Snapshot, full api.StoreAccess, changes *api.StoreLocation) (*workerLogin, error) {
	login, err := workerLogins.Get(snap, full.Name)
	if err != nil || (login == nil && changes == nil) {
		return nil, err
	}
	login = cmp.Or(login, &workerLogin{})
	if changes != nil {
		old := login.Given
		old.Repository = cmp.Or(old.Repository, full.Repository)
		login.Given = relocated(old, *changes)
		if login.Given.Repository == full.Repository { // the workers then follow the store to its next address
			login.Given.Repository = ""
		}
	}
	if err := restic.Validate(login.beside(full).StoreLocation); err != nil {
		return nil, workerLoginError(errors.New(workerFlags.Replace(err.Error())))
	}
	return login, nil
}

// workerFlags makes a message about a login name the flags for the workers' login.
var workerFlags = strings.NewReplacer("--env", "--worker-env", "--ssh-key", "--worker-ssh-key", "--known-hosts", "--worker-known-hosts", "--ca-cert", "--worker-ca-cert")

func workerLoginError(cause error) error {
	return api.Errorf(api.CodeInvalid, "the login for workers: %v", cause)
}

// planWorkerLogin stores the workers' login of a store. If login is nil, it deletes the stored one.
func planWorkerLogin(snap *api.Snapshot, store string, login *workerLogin) ([]api.Change, error) {
	if login == nil {
		return workerLogins.Delete(snap, store), nil
	}
	return workerLogins.Put(snap, store, login)
}

// testWorkerLogin sets the rights of a login: it writes a snapshot with the login, and tries to delete that. It fails
// unless the login can write to the repository of full.
func (s *server) testWorkerLogin(ctx context.Context, full api.StoreAccess, login *workerLogin) error {
	release, err := s.locks.share(ctx, full.Name) // pruning would delete the snapshot
	if err != nil {
		return err
	}
	defer release()
	asManager, err := s.cfg.Open(full, 0)
	if err != nil {
		return storeError(err)
	}
	defer asManager.Close()
	asWorker, err := s.cfg.Open(login.beside(full), 0)
	if err != nil {
		return workerLoginError(err)
	}
	defer asWorker.Close()
	probe, err := s.writeProbe(ctx, asWorker)
	if isWrongKey(err) {
		return otherRepository(full, login)
	} else if err != nil {
		return workerLoginError(errors.New(workerFlags.Replace(restic.AboutGivenLogin(err).Error())))
	}
	if arrived, err := hasSnapshot(ctx, asManager, probe.ID); err != nil {
		return storeError(err)
	} else if !arrived {
		return otherRepository(full, login)
	}
	rights, err := tryDeletion(ctx, asWorker, asManager, probe.ID)
	if err != nil {
		return storeError(err)
	}
	login.Rights = rights
	return nil
}

func otherRepository(full api.StoreAccess, login *workerLogin) error {
	return workerLoginError(fmt.Errorf("%s is another repository than %s, or a copy of it: give --worker-location an address of the same files",
		login.beside(full).Repository, full.Repository))
}

// tryDeletion finds out whether the workers' login can delete a draft. The next pruning deletes a draft that stays.
func tryDeletion(ctx context.Context, asWorker, asManager work.Repository, draft string) (api.WorkerRights, error) {
	refusal := asWorker.Forget(ctx, draft)
	stays, err := hasSnapshot(ctx, asManager, draft) // restic's exit code does not always tell
	switch {
	case err != nil:
		return "", err
	case !stays:
		return api.WorkersCanDelete, nil
	case errors.Is(refusal, restic.ErrDenied):
		return api.WorkersAppendOnly, nil
	}
	return api.WorkersUntested, nil // for example, a running backup has locked the repository
}

func hasSnapshot(ctx context.Context, repo work.Repository, id string) (bool, error) {
	found, err := repo.Snapshots(ctx, id)
	return idsOf(found)[id], err
}

// workerWarnings says what is wrong with the store's login for workers.
func (st *store) workerWarnings(snap *api.Snapshot) []string {
	name := st.Access.Name
	switch st.workerRights(snap) {
	case api.WorkersCanDelete:
		return []string{fmt.Sprintf("the workers' login for store %s can delete backups, and so can an intruder on a worker: let the server refuse "+
			"that login all deletions outside locks/. Then test it again with `orch volume store update %s --test`", name, shell.Word(name))}
	case api.WorkersUntested:
		return []string{fmt.Sprintf("orch could not test whether the workers' login for store %s can delete backups: "+
			"run `orch volume store update %s --test` while no backup runs", name, shell.Word(name))}
	case api.WorkersHaveFullLogin, api.WorkersAppendOnly:
	}
	return nil
}

// tornPatience limits the deletion of a backup's torn snapshots.
const tornPatience = 30 * time.Second

// forgetTorn deletes the torn snapshots that a node has reported, because its login cannot delete them. After a
// failure they stay for as long as a backup would.
func (s *server) forgetTorn(ctx context.Context, req *api.TakeRequest, hostname string, torn []string) {
	if len(torn) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, tornPatience)
	defer cancel()
	byStore := map[string][]api.TakeVolume{}
	for _, v := range req.Volumes {
		byStore[v.Store.Name] = append(byStore[v.Store.Name], v)
	}
	var stores sync.WaitGroup
	for name, volumes := range byStore {
		stores.Go(func() {
			if err := s.forgetTornIn(ctx, name, tornReport{req.Cluster, hostname, volumes, torn}); err != nil {
				s.Log.Warn("cannot remove a snapshot that is no backup", "store", name, "node", hostname, "err", err)
			}
		})
	}
	stores.Wait()
}

func (s *server) forgetTornIn(ctx context.Context, store string, report tornReport) error {
	st, err := findStore(s.Replica.Snapshot(), store)
	if err != nil {
		return err
	}
	repo, err := s.cfg.Open(st.Access, 0)
	if err != nil {
		return err
	}
	defer repo.Close()
	found, err := repo.Snapshots(ctx)
	if err != nil {
		return err
	}
	return repo.Forget(ctx, report.confirmed(s.Replica.Snapshot(), found)...)
}

// tornReport is a node's word that snapshots of its backup are torn.
type tornReport struct {
	cluster, hostname string
	volumes           []api.TakeVolume
	ids               []string // may be short
}

// confirmed returns the reported snapshots that the node may have deleted: its own ones of these volumes, without a
// record. A worker is not trusted.
func (r tornReport) confirmed(snap *api.Snapshot, found []restic.Snapshot) (ids []string) {
	const shortID = 8
	for _, sn := range found {
		isNamed := slices.ContainsFunc(r.ids, func(id string) bool { return len(id) >= shortID && strings.HasPrefix(sn.ID, id) })
		isOrdered := slices.ContainsFunc(r.volumes, func(v api.TakeVolume) bool { return v.Name == sn.Tags.Volume && v.Slot == sn.Tags.Slot })
		isOwn := isBackup(sn) && sn.Tags.Cluster == r.cluster && sn.Host == r.hostname
		if !isNamed || !isOrdered || !isOwn {
			continue
		}
		if backupRecords.Encoded(snap)[sn.ID] == nil && missingBackups.Encoded(snap)[sn.ID] == nil {
			ids = append(ids, sn.ID)
		}
	}
	return ids
}
