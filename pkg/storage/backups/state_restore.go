package backups

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/manager/statefile"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// Fetched describes where a cluster's state was read from. For a file, it has no location, repository and snapshots.
type Fetched struct {
	location     api.StoreLocation
	repositoryID string
	snapshots    []restic.Snapshot
	saved        time.Time
	warnings     []string
}

// FetchState reads a cluster's state from a store, on a node that is in no cluster, and passes it to restore. It writes
// nothing to the store. If it fails, the caller must discard the restored state. Of cfg, it needs only RunDir.
func FetchState(ctx context.Context, cfg Config, req *api.RestoreFromStoreRequest, rand io.Reader, restore func(io.Reader) error) (_ *Fetched, err error) {
	defer func() { err = storeError(restic.AboutGivenLogin(err)) }()
	password := strings.TrimSpace(req.Key)
	repo, err := cfg.Open(api.StoreAccess{StoreLocation: req.Store, Password: password}, 0)
	if err != nil {
		return nil, err
	}
	defer repo.Close()
	f := &Fetched{location: req.Store}
	if f.repositoryID, err = repo.ID(ctx); err != nil {
		return nil, err
	}
	if f.snapshots, err = repo.Snapshots(ctx); err != nil {
		return nil, err
	}
	key, err := stateKey(password)
	if err != nil {
		return nil, err
	}
	content, err := f.findState(ctx, stateReader{repo, key, rand}, req)
	if err != nil {
		return nil, err
	}
	head, err := statefile.Read(bytes.NewReader(content), key, rand, restore)
	if err != nil {
		return nil, err
	}
	f.saved = head.Made
	return f, nil
}

func utc(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// storeIn returns the record of the fetched store.
func (f *Fetched) storeIn(snap *api.Snapshot) (*store, error) {
	stores, err := storeRecords.All(snap)
	if err != nil {
		return nil, err
	}
	for _, st := range stores {
		if st.RepositoryID == f.repositoryID {
			return st, nil
		}
	}
	return nil, api.Errorf(api.CodeInvalid, "the saved state was copied here from another repository: restore the cluster from that one")
}

// PlanAdopt gives the store the address and the credentials that have just worked.
func (f *Fetched) PlanAdopt(snap *api.Snapshot) ([]api.Change, error) {
	st, err := f.storeIn(snap)
	if err != nil {
		return nil, err
	}
	if login, _ := workerLogins.Get(snap, st.Access.Name); login != nil && f.location.Repository != st.Access.Repository {
		f.warn("store %[1]s has another address than before. Run `orch volume store update %[1]s --test`, "+
			"which tests whether the login for workers leads to the same repository", shell.Word(st.Access.Name))
	}
	st.Access.StoreLocation, st.State, st.Prune = f.location, attempts{Succeeded: f.saved}, attempts{Succeeded: st.Prune.Succeeded}
	return storeRecords.Put(snap, st.Access.Name, st)
}

// Summary says what a restored cluster lacks without its lost nodes, which snap still has.
func (f *Fetched) Summary(snap *api.Snapshot, lost func(*api.Node) bool) (*api.RestoredCluster, error) {
	left := &api.RestoredCluster{Saved: f.saved, Images: map[string][]string{}}
	for _, n := range find.Nodes(snap) {
		if lost(n) {
			left.Lost = append(left.Lost, api.LostNode{Hostname: n.Hostname, Labels: n.Labels})
		}
	}
	for _, svc := range find.Services(snap, "") {
		if t := &svc.Spec.Task; t.Pin.IsOfNoRegistry() && svc.Editable() == nil && scratchOwner(svc.Spec.Name) == "" {
			left.Images[t.Image] = append(left.Images[t.Image], svc.Spec.Name)
		}
	}
	backups, err := volume.Backups(snap)
	if err != nil {
		return nil, err
	}
	used := newCatalog(snap).users
	for _, c := range volume.Read(snap).OnlyOn(func(id api.NodeID) bool { return snap.Nodes[id] == nil || lost(snap.Nodes[id]) }) {
		if !slices.ContainsFunc(used[c.Volume], func(u user) bool { return c.Slot <= max(u.Spec.Replicas, 1) }) {
			continue // no task waits for it
		}
		if len(backups[c.Volume]) > 0 {
			left.Volumes = append(left.Volumes, c.Volume)
		} else {
			left.Unsaved = append(left.Unsaved, c.Volume)
		}
	}
	left.Volumes, left.Unsaved = slices.Compact(left.Volumes), slices.Compact(left.Unsaved)
	left.Warnings = slices.Concat(f.warnings, f.startEmpty(used, backups))
	return left, nil
}

// startEmpty warns about the volumes of global services. Each node has its own, so no task waits for a lost one.
func (f *Fetched) startEmpty(used map[string][]user, backups map[string][]*api.VolumeBackup) (warnings []string) {
	for _, name := range api.SortedKeys(used) {
		if !slices.ContainsFunc(backups[name], func(b *api.VolumeBackup) bool { return b.Slot == 0 }) {
			continue
		}
		warnings = append(warnings, fmt.Sprintf("each node has its own volume %s, which starts empty on a new machine: "+
			"`orch volume restore %s --node NODE --at %s` brings back the data of that host name", name, shell.Word(name), shell.Word(utc(f.saved))))
	}
	return warnings
}
