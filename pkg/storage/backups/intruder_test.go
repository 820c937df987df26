package backups

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	state "github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
	"github.com/orch-dev/orch/tests/stores"
)

// sharedStore is a leader with the store "disk", and what a worker can do with the store's login.
type sharedStore struct {
	*server
	t        *testing.T
	dir      string
	asWorker work.Repository
}

func newSharedStore(t *testing.T) *sharedStore {
	s, access := &sharedStore{server: newLeader(t, "c"), t: t}, stores.Directory(t)
	access.Name, s.dir = "disk", access.Repository
	s.asWorker = checked(s.cfg.Open(access, 0))(t)
	t.Cleanup(func() { s.asWorker.Close() })
	st := &store{Access: access, Key: stores.Password, RepositoryID: checked(s.asWorker.ID(t.Context()))(t)}
	s.commit(storeRecords.Put(s.Replica.Snapshot(), "disk", st))
	return s
}

func (s *sharedStore) commit(changes []api.Change, err error) {
	s.t.Helper()
	checked(s.Replica.Commit(volume.WithConsent(s.t.Context()), checked(changes, err)(s.t)))(s.t)
}

func (s *sharedStore) disk() *store { return checked(findStore(s.Replica.Snapshot(), "disk"))(s.t) }

// write adds a snapshot, and returns its ID.
func (s *sharedStore) write(file, content string, at time.Time, tags restic.Tags) string {
	return checked(s.asWorker.BackupStream(s.t.Context(), file, strings.NewReader(content), restic.Backup{Tags: tags, Host: "n2", Time: at}))(s.t).ID
}

// save lets the leader save its state, and returns the snapshot.
func (s *sharedStore) save() restic.Snapshot {
	before := snapshotIDs(s.t, s.asWorker)
	s.saveState(s.t.Context(), s.disk())
	found := checked(s.asWorker.Snapshots(s.t.Context()))(s.t)
	return found[slices.IndexFunc(found, func(sn restic.Snapshot) bool { return !slices.Contains(before, sn.ID) })]
}

func (s *sharedStore) backUp() *api.VolumeBackup {
	b := &api.VolumeBackup{Volume: "data", Store: "disk", Slot: 1, At: s.Timestamp(), Cluster: "c", Keep: volume.Forever}
	b.ID = s.write(restic.DumpFile, rand.Text(), b.At, backupTags("c", "data"))
	s.commit(backupRecords.Put(s.Replica.Snapshot(), b.ID, b))
	return b
}

func (s *sharedStore) problemCodes() (codes []api.ProblemCode) {
	for _, p := range s.disk().problems(s.Replica.Snapshot(), s.Now()) {
		codes = append(codes, p.Code)
	}
	return codes
}

var stateTags = restic.Tags{State: true, Cluster: "c"}

func TestFalseStatesPushNoRealOneOut(t *testing.T) {
	t.Parallel()
	s := newSharedStore(t)
	genuine := s.save()
	for i := range keptStates + 1 {
		s.write(stateFile, "junk", genuine.Time.Add(time.Duration(i+1)*time.Microsecond), stateTags)
	}
	newest := s.save()
	s.prune(t.Context(), s.disk())
	if diff := cmp.Diff([]string{genuine.ID, newest.ID}, snapshotIDs(t, s.asWorker)); diff != "" {
		t.Errorf("snapshots (-want +got):\n%s", diff)
	}
}

// A worker answers an order with the ID of another snapshot, and waits until that record expires.
func TestAFalseRecordDeletesNoOtherSnapshot(t *testing.T) {
	t.Parallel()
	s := newSharedStore(t)
	ids := []string{s.save().ID, s.write(restic.DumpFile, "rows", time.Now(), backupTags("c", "another"))}
	for _, id := range ids {
		s.commit(backupRecords.Put(s.Replica.Snapshot(), id, &api.VolumeBackup{ID: id, Volume: "data", Store: "disk", Discarded: true}))
	}
	s.prune(t.Context(), s.disk())
	if diff := cmp.Diff(ids, snapshotIDs(t, s.asWorker)); diff != "" || s.disk().Prune.Failures > 0 {
		t.Errorf("snapshots (-want +got):\n%s%s", diff, s.disk().Prune.Error)
	}
}

func TestRestoreTakesNoFalseState(t *testing.T) {
	t.Parallel()
	s := newSharedStore(t)
	early := s.save()
	s.Now = func() time.Time { return time.Now().Add(time.Hour) }
	newest := s.save()
	fetch := func(at time.Time) (*Fetched, error) {
		req := &api.RestoreFromStoreRequest{Store: s.disk().Access.StoreLocation, RestoreRequest: api.RestoreRequest{Key: stores.Password}, At: at}
		return FetchState(t.Context(), Config{RunDir: t.TempDir()}, req, rand.Reader, state.New().Restore)
	}
	takesNewest := func(at time.Time, skipped string) {
		t.Helper()
		f := checked(fetch(at))(t)
		if !f.saved.Equal(newest.Time) || len(f.warnings) != 1 || !strings.Contains(f.warnings[0], "has skipped "+skipped) {
			t.Errorf("got the state of %v with the warnings %q, want that of %v", f.saved, f.warnings, newest.Time)
		}
	}

	var sealed bytes.Buffer
	checked(0, s.asWorker.Dump(t.Context(), early.ID, stateFile, &sealed))(t)
	s.write(stateFile, sealed.String(), newest.Time.Add(time.Hour), stateTags)
	takesNewest(time.Time{}, "1 snapshot")
	s.write(stateFile, sealed.String(), early.Time, restic.Tags{State: true, Cluster: "c", Epoch: 1 << 40})
	takesNewest(time.Time{}, "2 snapshots")

	s.write(stateFile, "junk", newest.Time.Add(time.Microsecond), stateTags)
	s.write("another file", "junk", newest.Time.Add(2*time.Microsecond), stateTags)
	_, err := fetch(time.Time{})
	wantRefusal(t, err, "choose it with --at "+utc(newest.Time.Add(time.Second)))
	takesNewest(newest.Time.Add(time.Second), "3 snapshots")
}

func TestVanishedBackupsAreAProblem(t *testing.T) {
	t.Parallel()
	s, ctx := newSharedStore(t), t.Context()
	s.save()
	returns, isLost, stays := s.backUp(), s.backUp(), s.backUp()
	file := filepath.Join(s.dir, "snapshots", returns.ID)
	content := checked(os.ReadFile(file))(t)
	checked(0, s.asWorker.Forget(ctx, returns.ID, isLost.ID))(t)
	expect := func(problems []api.ProblemCode, listed ...*api.VolumeBackup) {
		t.Helper()
		s.prune(ctx, s.disk())
		if diff := cmp.Diff(problems, s.problemCodes()); diff != "" || s.disk().Prune.Failures > 0 {
			t.Errorf("problems (-want +got):\n%s%s", diff, s.disk().Prune.Error)
		}
		if diff := cmp.Diff(listed, newCatalog(s.Replica.Snapshot()).backupsFor("data")); diff != "" {
			t.Errorf("backups (-want +got):\n%s", diff)
		}
	}
	missing := []api.ProblemCode{"backups-missing"}
	expect(missing, stays)

	checked(0, os.WriteFile(file, content, 0o600))(t)
	expect(missing, returns, stays)
	checked(0, s.asWorker.Dump(ctx, returns.ID, restic.DumpFile, &bytes.Buffer{}))(t) // no pruning has taken its data

	checked(s.updateStore(ctx, &api.UpdateStoreRequest{Name: "disk", ForgetMissing: true}))(t)
	expect(nil, returns, stays)
}

// recorder stands for all nodes, and notes the logins that they get.
type recorder struct {
	mu     sync.Mutex
	logins []string
}

func (r *recorder) note(host string, access api.StoreAccess) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.logins = append(r.logins, fmt.Sprint(host, " ", access.Env["RESTIC_REST_PASSWORD"]))
}

// addNodes adds the manager n1 and the worker n2, which has the volume "data".
func addNodes(t *testing.T, s *server) (*recorder, *rpc.Mux) {
	r, muxes := &recorder{}, map[string]*rpc.Mux{}
	for i, role := range []api.Role{api.RoleManager, api.RoleWorker} {
		name := fmt.Sprint("n", i+1)
		n := &api.Node{ID: api.NodeID(name), Hostname: name, Role: role, State: api.NodeReady, Addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})}
		if role == api.RoleWorker {
			n.Info.Volumes = []string{"data"}
		}
		checked(s.Replica.Commit(t.Context(), []api.Change{{Node: n}}))(t)
		muxes[name] = rpc.NewMux()
		rpc.Serve(muxes[name], api.CallCheckStore, func(_ context.Context, access *api.StoreAccess) (*api.Empty, error) {
			r.note(name, *access)
			return &api.Empty{}, nil
		})
	}
	s.Peers = rpc.NewPoolOver(func(a, b string) http.RoundTripper {
		if strings.Contains(a+b, "192.0.2.2") {
			return inProcess{muxes["n2"]}
		}
		return inProcess{muxes["n1"]}
	})
	return r, muxes["n2"]
}

func TestAWorkerWithoutWorkGetsNoLogin(t *testing.T) {
	t.Parallel()
	s, servers := newLeader(t, "c"), stores.StartREST(t, stores.Place{})
	nodes, _ := addNodes(t, s)
	checked(s.createStore(t.Context(), &api.CreateStoreRequest{Name: "nas", StoreLocation: servers.Full.Location("one")}))(t)
	checked(s.updateStore(t.Context(), &api.UpdateStoreRequest{Name: "nas"}))(t)
	if diff := cmp.Diff(slices.Repeat([]string{"n1 " + stores.FullPassword}, 2), nodes.logins); diff != "" {
		t.Errorf("logins (-want +got):\n%s", diff)
	}
}
