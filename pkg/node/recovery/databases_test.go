package recovery

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups"
)

const lostDatabase = "service db has the database in /srv/db only on two: `orch service update"

// databaseInAPath returns a state as version 0.5 has it. The manager m2 runs a database in one of its paths.
func databaseInAPath() []api.Change {
	task := api.TaskSpec{Image: "mysql:8", Mounts: []api.Mount{{Type: api.MountBind, Source: "/srv/db", Target: "/var/lib/mysql"}}}
	return []api.Change{
		{Cluster: &api.Cluster{ID: "c"}},
		{Node: &api.Node{ID: "m1", Hostname: "one", Role: api.RoleManager}},
		{Node: &api.Node{ID: "m2", Hostname: "two", Role: api.RoleManager}},
		{Service: &api.Service{ID: "db", Spec: api.ServiceSpec{Name: "db", Mode: api.ModeReplicated, Replicas: 1, Task: task}}},
		{Task: &api.Task{ID: "t", ServiceID: "db", NodeID: "m2", Slot: 1, Spec: task, Status: api.TaskStatus{State: api.TaskRunning}}},
	}
}

func noPeers() *rpc.Pool {
	return rpc.NewPoolOver(func(_, _ string) http.RoundTripper { return unreachable{} })
}

// --abandon-volumes gives up a database in a lost manager's path, so the survey must name it.
func TestSurveyNamesDatabases(t *testing.T) {
	changes := databaseInAPath()
	entry, err := store.Encode(append(changes, home.Step(store.After(store.New().Snapshot(), changes))...))
	if err != nil {
		t.Fatal(err)
	}
	s := Survivor{Node: "m1", Replica: &leader.Replica{Store: store.New(), Raft: restarted{entry: entry}}, Now: time.Now, Peers: noPeers()}
	survey, err := s.Survey(t.Context(), consensus.Survived{}, api.Group{}, "")
	if err != nil {
		t.Fatal(err)
	}
	if len(survey.Databases) != 1 || !strings.HasPrefix(survey.Databases[0], lostDatabase) {
		t.Errorf("the databases are %q", survey.Databases)
	}
}

// A restored database waits for its lost node, and the restore says how it goes on.
func TestRestoreNamesDatabases(t *testing.T) {
	saved := &Saved{Store: store.New(), from: backups.FromFile(time.Now())}
	if err := amend(saved.Store, func(*api.Snapshot) ([]api.Change, error) { return databaseInAPath(), nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := saved.Prepare(t.Context(), backups.Config{}, &api.RestoreRequest{}); err != nil {
		t.Fatal(err)
	}
	left, err := saved.PrepareFor(t.Context(), Survivor{Peers: noPeers()}, "", false)
	if err != nil {
		t.Fatal(err)
	}
	if snap := saved.Snapshot(); len(home.Of(snap, snap.Services["db"], 1)) == 0 {
		t.Error("the database would start on any node")
	}
	if !strings.Contains(strings.Join(left.Warnings, "\n"), lostDatabase) {
		t.Errorf("the warnings are %q", left.Warnings)
	}
}
