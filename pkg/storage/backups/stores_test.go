package backups

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus"
	state "github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
	"github.com/orch-dev/orch/tests/stores"
)

// newLeader returns the only manager of a cluster, with real Raft and real restic.
func newLeader(t *testing.T, cluster string) *server {
	t.Helper()
	stores.Restic(t)
	fsm, quiet := state.New(), slog.New(slog.DiscardHandler)
	layer := consensus.NewStreamLayer(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, func(context.Context, string) (net.Conn, error) {
		return nil, errors.New("there is no other manager")
	})
	raft := checked(consensus.New(consensus.Config{ID: "n1", Dir: t.TempDir(), FSM: fsm, Log: quiet, Transport: layer}))(t)
	t.Cleanup(func() { raft.Shutdown() })
	if err := raft.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	s := &server{activity: &activity{}, worker: work.New(Config{}), cfg: Config{Hostname: "n1", RunDir: t.TempDir()}, Manager: &feature.Manager{
		Node: "n1", Replica: &leader.Replica{Store: fsm, Raft: raft}, NewID: rand.Text, Rand: rand.Reader, Now: time.Now, Log: quiet,
	}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, _, err := raft.WaitLeader(ctx); err != nil {
		t.Fatal(err)
	}
	checked(s.Replica.Commit(ctx, []api.Change{{Cluster: &api.Cluster{ID: cluster}}}))(t)
	return s
}

// checked returns a function that fails the test after an error.
func checked[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func snapshotIDs(t *testing.T, repo work.Repository) (ids []string) {
	t.Helper()
	for _, sn := range checked(repo.Snapshots(t.Context()))(t) {
		ids = append(ids, sn.ID)
	}
	return ids
}

// The previous leader is still creating the repository when the call is repeated.
func TestRepeatedCreationAwaitsTheRepository(t *testing.T) {
	t.Parallel()
	s, access := newLeader(t, "c"), api.StoreAccess{StoreLocation: api.StoreLocation{Repository: t.TempDir()}, Password: "key"}
	earlier, later := checked(s.cfg.Open(access, 0))(t), checked(s.cfg.Open(access, 0))(t)
	defer earlier.Close()
	defer later.Close()
	if _, err := awaitEarlierInit(t.Context(), later, rpc.Attempt{}); !errors.Is(err, restic.ErrNoRepository) {
		t.Errorf("a first attempt: %v", err)
	}
	created := make(chan error)
	go func() { created <- earlier.Init(t.Context()) }()
	_, err := awaitEarlierInit(t.Context(), later, rpc.Attempt{Repeated: true, Age: -time.Minute}) // time for a busy machine
	if err := errors.Join(err, <-created); err != nil {
		t.Error(err)
	}
}

// A repository's key survives an interruption between the repository's creation and the store's record.
func TestInterruptedCreationKeepsTheKey(t *testing.T) {
	t.Parallel()
	s, ctx := newLeader(t, "c"), t.Context()
	req := &api.CreateStoreRequest{Name: "disk", StoreLocation: api.StoreLocation{Repository: filepath.Join(t.TempDir(), "odd name")}}
	draft := checked(s.draftStore(s.Replica.Snapshot(), req))(t)
	repo := checked(s.cfg.Open(api.StoreAccess{StoreLocation: req.StoreLocation, Password: draft.Key}, 0))(t)
	defer repo.Close()
	checked(s.initRepository(ctx, repo, draft, false))(t)

	res := checked(s.createStore(ctx, req))(t)
	if res.Key != draft.Key || len(s.Replica.Snapshot().Records) != 1 {
		t.Errorf("key %q, want %q; records: %v", res.Key, draft.Key, api.SortedKeys(s.Replica.Snapshot().Records))
	}
	if !strings.Contains(strings.Join(res.Warnings, "\n"), "the backups are lost with that machine") {
		t.Errorf("warnings: %q", res.Warnings)
	}

	// After `restic key passwd` only the nodes' password would still work.
	changed := checked(findStore(s.Replica.Snapshot(), "disk"))(t)
	changed.Key = "an earlier password"
	_, err := s.writeState(ctx, changed)
	wantRefusal(t, err, "does not open the repository any more")
	if s.isGone(ctx, changed) {
		t.Error("the repository counts as gone")
	}

	// An empty mount point must not become a second repository of the store.
	if err := os.RemoveAll(req.Repository); err != nil {
		t.Fatal(err)
	}
	_, err = s.createStore(ctx, req)
	wantRefusal(t, err, "there is no repository")
	if !s.isGone(ctx, changed) {
		t.Error("the repository does not count as gone")
	}
	s.saveState(ctx, checked(findStore(s.Replica.Snapshot(), "disk"))(t))
	if found := problems(s.Replica.Snapshot(), time.Now()); len(found) != 1 || !strings.Contains(found[0].Why, "there is no repository") {
		t.Errorf("problems: %+v", found)
	}
}

func TestLifeOfAStore(t *testing.T) {
	t.Parallel()
	s, ctx, s3 := newLeader(t, "first"), t.Context(), stores.StartS3(t, stores.Place{})
	req := &api.CreateStoreRequest{Name: "offsite", StoreLocation: s3.Location("one")}
	key := checked(s.createStore(ctx, req))(t).Key
	offsite := func() *store { return checked(findStore(s.Replica.Snapshot(), "offsite"))(t) }
	asNode := checked(s.cfg.Open(offsite().Access, 0))(t)
	defer asNode.Close()
	made := checked(asNode.BackupStream(ctx, restic.DumpFile, strings.NewReader("rows"), restic.Backup{Tags: backupTags("first", "data"), Host: "n2"}))(t)
	s.saveState(ctx, offsite())
	ids := snapshotIDs(t, asNode)

	// The nodes' password opens the repository, but not the state.
	fetch := &api.RestoreFromStoreRequest{Store: req.StoreLocation, RestoreRequest: api.RestoreRequest{Key: offsite().Access.Password}}
	_, errFetch := FetchState(ctx, Config{RunDir: t.TempDir()}, fetch, rand.Reader, state.New().Restore)
	wantRefusal(t, errFetch, "the key opens the repository, but not the state")

	update := func(at api.StoreLocation) error {
		_, err := s.updateStore(ctx, &api.UpdateStoreRequest{Name: "offsite", StoreLocation: at})
		return err
	}
	before := offsite()
	errUpdate := update(api.StoreLocation{Env: map[string]string{"AWS_ACCESS_KEY_ID": "unknown"}})
	wantRefusal(t, errUpdate, "access is denied")
	errURL := update(api.StoreLocation{Repository: strings.Replace(req.Repository, "://", "://user:password-in-url@", 1)})
	wantRefusal(t, errURL, "must not have credentials")
	twin := checked(s.cfg.Open(api.StoreAccess{StoreLocation: s3.Location("twin"), Password: before.Access.Password}, 0))(t)
	defer twin.Close()
	checked(0, twin.Init(ctx))(t)
	wantRefusal(t, update(s3.Location("twin")), "is another repository")
	if diff := cmp.Diff(before, offsite()); diff != "" {
		t.Errorf("refused updates have changed the store:\n%s", diff)
	}
	checked(0, update(api.StoreLocation{Env: map[string]string{"AWS_SECRET_ACCESS_KEY": "rotated-secret"}}))(t)
	if diff := cmp.Diff(map[string]string{"AWS_ACCESS_KEY_ID": stores.AccessKeyID, "AWS_SECRET_ACCESS_KEY": "rotated-secret"}, offsite().Access.Env); diff != "" {
		t.Errorf("credentials (-want +got):\n%s", diff)
	}
	shown := fmt.Sprint(checked(s.listStores(ctx, nil))(t), errFetch, errUpdate, errURL)
	for _, secret := range []string{key, before.Access.Password, stores.SecretAccessKey, "rotated-secret", "password-in-url"} {
		if strings.Contains(shown, secret) {
			t.Errorf("%q is shown: %s", secret, shown)
		}
	}

	borrowStore(t, *req, key, made.ID)

	_, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		return planDiscard(snap, []*api.VolumeBackup{{Volume: "data", Store: "offsite"}}, time.Now())
	})
	if err != nil || !offsite().pruneDue(s.Replica.Snapshot(), time.Now()) {
		t.Fatalf("pruning is not due after a deletion: %v", err)
	}
	s.prune(ctx, offsite())
	if diff := cmp.Diff(ids[1:], snapshotIDs(t, asNode)); diff != "" || offsite().pruneDue(s.Replica.Snapshot(), time.Now()) {
		t.Errorf("after pruning (-want +got):\n%s%+v", diff, offsite().Prune)
	}
}

// borrowStore lets another cluster add the repository, and remove it again.
func borrowStore(t *testing.T, req api.CreateStoreRequest, key, backup string) {
	t.Helper()
	s, ctx := newLeader(t, "second"), t.Context()
	_, err := s.createStore(ctx, &req)
	wantRefusal(t, err, "has a repository already: give its key with --key-file")
	if records := s.Replica.Snapshot().Records; len(records) > 0 {
		t.Errorf("a refusal has stored %v", api.SortedKeys(records))
	}
	req.Key = key
	res := checked(s.createStore(ctx, &req))(t)
	snap := s.Replica.Snapshot()
	if b := checked(backupRecords.Get(snap, backup))(t); res.Imported != 1 || b == nil || !b.Imported || b.Volume != "data" || b.Node != "n2" {
		t.Errorf("imported %d backups, among them %+v", res.Imported, b)
	}
	if checked(findStore(snap, req.Name))(t).takesState(snap) {
		t.Error("the second cluster would save its state in the first one's store")
	}
	checked(s.removeStore(ctx, &api.StoreRequest{Name: req.Name}))(t)
	if records := s.Replica.Snapshot().Records; len(records) > 0 {
		t.Errorf("the removal has left %v", api.SortedKeys(records))
	}
}
