package agents

import (
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A report can change a node's address.
func TestReportedAddress(t *testing.T) {
	old := netip.MustParseAddrPort("192.0.2.1:2377")
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{
		"a": {ID: "a", Addr: old.Addr(), APIPort: old.Port()},
		"b": {ID: "b", Addr: netip.MustParseAddr("192.0.2.2"), APIPort: 2377},
	}}
	report := func(addr string) *api.Report {
		r := &api.Report{Node: "a", Info: &api.NodeInfo{}}
		if addr != "" {
			r.Addr = netip.MustParseAddrPort(addr)
		}
		return r
	}
	for addr, changes := range map[string]int{"": 0, old.String(): 0, "192.0.2.7:2377": 1, "192.0.2.1:2378": 1} {
		got := PlanReport(snap, report(addr), time.Time{})
		if len(got) != changes {
			t.Errorf("%q: %+v", addr, got)
		}
		if changes == 1 && got[0].Node.APIAddr() != addr {
			t.Errorf("%q: the node is at %s", addr, got[0].Node.APIAddr())
		}
	}
	if err := CheckMove(snap, report("192.0.2.2:1")); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("another node's, with another port: %v", err)
	}
}

// While the engine is silent, the node keeps its reported labels and volumes. Tasks that need
// them would otherwise have to move.
func TestReportWithoutEngine(t *testing.T) {
	said := api.NodeInfo{
		OS: "linux", Arch: "x86_64", EngineVersion: "29.0.1", CPUs: 4, MemoryBytes: 1 << 30, Datapath: "xdp",
		EngineLabels: map[string]string{"disk": "ssd"}, VolumeDrivers: []string{"local"}, LogDrivers: []string{"json-file"},
		Generic: map[string]int64{"gpu": 2}, Volumes: []string{"blog_data"},
	}
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"a": {ID: "a", Info: said}}}
	silent := &api.NodeInfo{OS: "linux", Arch: "amd64", CPUs: 4, Datapath: "tcx"}
	got := PlanReport(snap, &api.Report{Node: "a", Info: silent}, time.Time{})
	want := said
	want.EngineVersion, want.Datapath = "", "tcx"
	if len(got) != 1 || !reflect.DeepEqual(got[0].Node.Info, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// A restarted daemon knows nothing of its last failure. The tasks that wait for its network must not stop before it has
// applied a plan.
func TestNetworkErrorOutlastsARestart(t *testing.T) {
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"a": {ID: "a", Info: api.NodeInfo{NetworkError: "map is full"}}}}
	for _, c := range []struct {
		name       string
		acked      api.Index
		said, want string
	}{
		{"it has not tried a plan yet", 0, "", "map is full"},
		{"its first plan fails", 0, "no memory", "no memory"},
		{"it has applied a plan", 7, "", ""},
	} {
		report := &api.Report{Node: "a", Acked: c.acked, Info: &api.NodeInfo{NetworkError: c.said}}
		if got := snap.With(PlanReport(snap, report, time.Time{})).Nodes["a"].Info.NetworkError; got != c.want {
			t.Errorf("%s: the node has the error %q, want %q", c.name, got, c.want)
		}
	}
}

func TestPlanReport(t *testing.T) {
	snap := state()
	task := func(id api.TaskID, node api.NodeID, s api.TaskState) *api.Task {
		return &api.Task{ID: id, NodeID: node, Status: api.TaskStatus{State: s}}
	}
	snap.Nodes = map[api.NodeID]*api.Node{"n1": {ID: "n1"}}
	snap.Tasks = map[api.TaskID]*api.Task{
		"starts": task("starts", "n1", api.TaskPreparing), "ended": task("ended", "n1", api.TaskFailed), "foreign": task("foreign", "n2", api.TaskRunning),
		"newer": task("newer", "n1", api.TaskPending),
	}
	got := PlanReport(snap, &api.Report{Node: "n1", Info: &api.NodeInfo{Kernel: "6"}, Statuses: map[api.TaskID]api.TaskStatus{
		"starts":  {State: api.TaskRunning},
		"ended":   {State: api.TaskRunning},  // a task's state never moves backwards
		"foreign": {State: api.TaskShutdown}, // another node's task
		"unknown": {State: api.TaskRunning},
		"newer":   {State: "hibernating"}, // from a newer version of orch
	}}, t0)
	started := task("starts", "n1", api.TaskRunning)
	started.Note(t0, "running")
	want := []api.Change{
		{Node: &api.Node{ID: "n1", Info: api.NodeInfo{Kernel: "6"}}},
		{Task: started},
	}
	if diff := cmp.Diff(want, got, comparable); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Restarts by a node go into the task's history, each once.
func TestReportOfRestarts(t *testing.T) {
	snap := state()
	snap.Tasks = map[api.TaskID]*api.Task{"t": {ID: "t", NodeID: "n1", Status: api.TaskStatus{State: api.TaskRunning}}}
	for _, count := range []int{1, 1, 4} {
		status := api.TaskStatus{State: api.TaskRunning, Restarts: api.Restarts{Count: count, Cause: "out of memory"}}
		snap = snap.With(PlanReport(snap, &api.Report{Node: "n1", Statuses: map[api.TaskID]api.TaskStatus{"t": status}}, t0))
	}
	want := []api.Event{
		{At: t0, What: "restarted by its node, which reached no leader: out of memory"},
		{At: t0, What: "restarted 3 times by its node, which reached no leader: out of memory"},
	}
	if diff := cmp.Diff(want, snap.Tasks["t"].History); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
