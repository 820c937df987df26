package backups

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// emptyCopy is a copy of a repository without snapshots. It calls listed after each list.
type emptyCopy struct {
	work.Repository
	listed func()
}

func (emptyCopy) ID(context.Context) (string, error) { return "", nil }
func (emptyCopy) Close() error                       { return nil }

func (c emptyCopy) Snapshots(context.Context, ...string) ([]restic.Snapshot, error) {
	c.listed()
	return nil, nil
}

func putStoreAt(t *testing.T, s *server, location string) {
	st := &store{Access: api.StoreAccess{Name: "disk", StoreLocation: api.StoreLocation{Repository: location}}}
	checked(s.Replica.Commit(t.Context(), checked(storeRecords.Put(s.Replica.Snapshot(), "disk", st))(t)))(t)
}

func TestStoreKeepsItsAddressIfABackupEndsMeanwhile(t *testing.T) {
	t.Parallel()
	s := newLeader(t, "c")
	putStoreAt(t, s, "/old")
	next := emptyCopy{listed: func() {
		late := &api.VolumeBackup{ID: "late", Volume: "data", Store: "disk"}
		checked(s.Replica.Commit(t.Context(), checked(backupRecords.Put(s.Replica.Snapshot(), late.ID, late))(t)))(t)
	}}
	s.cfg.Machine = &work.Machine{Open: func(api.StoreAccess, time.Duration) (work.Repository, error) { return next, nil }}
	_, err := s.updateStore(t.Context(), &api.UpdateStoreRequest{Name: "disk", StoreLocation: api.StoreLocation{Repository: "/new"}})
	wantRefusal(t, err, "has got a backup meanwhile")
}

// inProcess answers calls without a connection.
type inProcess struct{ http.Handler }

func (h inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	h.ServeHTTP(withDeadlines{response}, r)
	return response.Result(), nil
}

type withDeadlines struct{ *httptest.ResponseRecorder }

func (withDeadlines) SetReadDeadline(time.Time) error  { return nil }
func (withDeadlines) SetWriteDeadline(time.Time) error { return nil }

func TestBackupToAFormerAddressIsNotListed(t *testing.T) {
	t.Parallel()
	s, node := newLeader(t, "c"), rpc.NewMux()
	putStoreAt(t, s, "/old")
	info := api.NodeInfo{Volumes: []string{"data"}}
	checked(s.Replica.Commit(t.Context(), []api.Change{{Node: &api.Node{ID: "n1", Hostname: "n1", State: api.NodeReady, Info: info}}}))(t)
	s.Peers = rpc.NewPoolOver(func(string, string) http.RoundTripper { return inProcess{node} })
	rpc.ServeStream(node, api.CallTakeBackup, func(_ context.Context, _ *api.TakeRequest, send func(*api.BackupProgress) error) error {
		putStoreAt(t, s, "/new")
		return send(&api.BackupProgress{Backups: []api.VolumeBackup{{ID: strings.Repeat("a", 64), Volume: "data"}}})
	})
	_, err := s.take(t.Context(), "", newCatalog(s.Replica.Snapshot()).copies["data"], "disk", nil)
	wantRefusal(t, err, "has got another address")
	if listed := backupRecords.Encoded(s.Replica.Snapshot()); len(listed) > 0 {
		t.Errorf("the backup is listed: %v", api.SortedKeys(listed))
	}
}
