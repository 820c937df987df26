package node

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/net/addresses"
	"github.com/orch-dev/orch/pkg/net/addresses/flows"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// A node answers the procedures in the table, and no others.
func TestNodeAnswersTheTable(t *testing.T) {
	n := testNode(t, t.TempDir())
	m := n.newMember()
	m.addresses = addresses.NewKeeper(addresses.Config{Flows: &flows.Keeper{}})
	m.features = m.listFeatures()
	m.handle()
	want := slices.DeleteFunc(slices.Sorted(maps.Keys(api.Procedures)), func(path string) bool { return api.Procedures[path].By != api.ByNode })
	// These are for managers only, like all paths without a row.
	want = append(want, work.CallFollowOrder.Path, work.CallEndOrders.Path, work.CallStoreOrders.Path,
		work.CallCheckLoader.Path, work.CallExamineScratch.Path, "/orch.agent/StampVolumes", "/orch.agent/Capture", "/orch.agent/NetCalls",
		"/orch.agent/ImportVolume", "/orch.agent/MeasureSource",
		"/orch.agent/NetworkPaths", "/orch.agent/Outliers", "/orch.agent/PlaceFiles", "/orch.agent/ResolvePaths", "/orch.agent/RequestCertificate", "/orch.agent/InstallCertificate")
	slices.Sort(want)
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(slices.Concat(n.mux.Procedures(), m.mux.Procedures())))); diff != "" {
		t.Errorf("procedures (-table +answered):\n%s", diff)
	}
	for _, path := range m.mux.Procedures() {
		if !strings.HasPrefix(path, "/orch.agent/") {
			t.Errorf("%s does not reach the member", path)
		}
	}
}

// Each procedure of a node is checked against the cluster's state, also one without a row. A locked node has no state.
func TestNoProcedureEscapesTheCheck(t *testing.T) {
	n := testNode(t, t.TempDir())
	m := n.newMember()
	m.addresses = addresses.NewKeeper(addresses.Config{Flows: &flows.Keeper{}})
	m.features = m.listFeatures()
	m.handle()
	n.set(locked{})
	removed := rpc.Caller{Identity: pki.Identity{Cluster: "c", Role: api.RoleManager, Node: "removed"}}
	for _, path := range slices.Concat(n.mux.Procedures(), m.mux.Procedures()) {
		if n.mayCall(removed, path) == nil {
			t.Errorf("%s accepts a manager's certificate without a look at the state", path)
		}
	}
}

// A manager that was demoted or removed cannot call managers' procedures with its old certificate.
func TestOldCertificates(t *testing.T) {
	view := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{
		"manager": {ID: "manager", Role: api.RoleManager},
		"demoted": {ID: "demoted", Role: api.RoleWorker},
	}}
	caller := func(node, by api.NodeID) rpc.Caller {
		return rpc.Caller{Identity: pki.Identity{Cluster: "c", Role: api.RoleManager, Node: node}, By: by}
	}
	for path, p := range api.Procedures {
		if p.By != api.ByNode || p.Access == api.AccessLocal {
			continue
		}
		for _, tt := range []struct {
			caller rpc.Caller
			may    bool
		}{
			{caller("manager", ""), true},
			{caller("manager", "manager"), true},
			{caller("demoted", ""), !p.Access.ManagersOnly()}, // still a member
			{caller("removed", ""), false},
			{caller("manager", "demoted"), false},
			{caller("manager", "removed"), false},
			{rpc.Caller{Local: true}, true},
		} {
			err := checkCaller(view, tt.caller, path)
			if may := err == nil; may != tt.may || !may && api.CodeOf(err) != api.CodeDenied {
				t.Errorf("%s by %+v: %v", path, tt.caller, err)
			}
			if err := checkCaller(nil, tt.caller, path); err != nil {
				t.Errorf("%s, on a node without a view of the state: %v", path, err)
			}
		}
	}
}

// An agent that is connected to a demoted manager calls another manager, and does not believe that
// its own node was removed. Other callers learn the managers' addresses.
func TestWorkerAnswersForNoManager(t *testing.T) {
	n := testNode(t, t.TempDir())
	n.set(&member{agent: agent.New(agent.Config{}), managers: agent.NewDirectory("n2", nil, "", []string{"192.0.2.1:2377"}, nil)})
	for procedure, want := range map[string]int{
		api.CallReport.Path: http.StatusServiceUnavailable, api.CallTaskFiles.Path: http.StatusServiceUnavailable, api.CallNodes.Path: http.StatusForbidden,
	} {
		request := httptest.NewRequest(http.MethodPost, procedure, strings.NewReader("{}"))
		request.Header.Set("Content-Type", "application/json")
		answer := httptest.NewRecorder()
		n.serveCluster(answer, request)
		if answer.Code != want || !strings.Contains(answer.Body.String(), "192.0.2.1") {
			t.Errorf("%s: %d %s, want %d", procedure, answer.Code, answer.Body, want)
		}
	}
}

// A manager that has started without a leader has no view. Its own replica still knows the removed nodes.
func TestManagerWithoutAViewRefusesRemovedNodes(t *testing.T) {
	state := store.New()
	changes, err := api.RemovedNodes.Put(state.Snapshot(), "removed", &api.RemovedNode{})
	if err != nil {
		t.Fatal(err)
	}
	entry, err := store.Encode(append(changes, api.Change{Cluster: &api.Cluster{ID: "c"}}))
	if err != nil {
		t.Fatal(err)
	}
	state.Apply(1, entry)
	n := testNode(t, t.TempDir())
	m := &member{base: n.base, agent: agent.New(agent.Config{})}
	m.manager.Store(&manager{replica: &leader.Replica{Store: state}})
	n.standing.member.Store(m)
	n.set(m)
	for _, tt := range []struct {
		node, by api.NodeID
		may      bool
	}{{"removed", "", false}, {"new", "removed", false}, {"new", "", true}} { // the replica may be too old to know a new manager
		caller := rpc.Caller{Identity: pki.Identity{Cluster: "c", Role: api.RoleManager, Node: tt.node}, By: tt.by}
		if err := n.mayCall(caller, api.CallTaskAttach.Path); (err == nil) != tt.may {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
