package overview

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

var now = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)

func crash(ago time.Duration) api.ClusterEvent {
	return api.ClusterEvent{At: now.Add(-ago), Kind: api.KindTask, Name: "web.1", Service: "web", What: "failed", Why: "exited with code 1"}
}

func TestProblems(t *testing.T) {
	crashes := []api.ClusterEvent{crash(3 * time.Minute), crash(2 * time.Minute), crash(time.Minute)}
	missing := func(change func(*api.ServiceStatus)) func(*Cluster) {
		return func(c *Cluster) {
			status := &c.Services[0].Status
			status.Converged, status.Running = false, 1
			change(status)
		}
	}
	disk := func(free int64) func(*Cluster) {
		return func(c *Cluster) {
			c.Usage = &api.ClusterUsage{Nodes: []api.NodeUsage{{ID: "2", Disks: []api.DiskUsage{{Path: "/a", Size: 100 << 30, Free: 50 << 30}, {Path: "/b", Size: 100 << 30, Free: free}}}}}
		}
	}
	node := func(cause Cause, code api.ProblemCode, state, why string) Problem {
		return Problem{Kind: api.KindNode, Name: "n2", State: state, Why: why, Cause: cause, Code: code}
	}
	noNetwork := node(CauseChanges, "network-failed", "network fails",
		"it cannot apply its network plan, so it starts no task and may send clients to tasks that have stopped: no memory")
	noNetwork.Do = "fix that cause on n2, or run `systemctl restart orch` there: tasks and connections stay. If the error returns, run `orch node drain n2`"
	web := func(code api.ProblemCode, state, why string) Problem {
		return Problem{Kind: api.KindService, Name: "web", State: state, Why: why, Cause: CauseService, Code: code, Serves: true}
	}
	for name, c := range map[string]struct {
		change func(*Cluster)
		want   []Problem
	}{
		"healthy": {func(*Cluster) {}, nil},
		"node down": {func(c *Cluster) { c.Nodes[1].State, c.Nodes[1].SeenAgo = api.NodeDown, 250*time.Second },
			[]Problem{node(CauseNode, "node-down", "down 4m", "it does not respond")}},
		"node that starts after it was down": {func(c *Cluster) { c.Nodes[1].State, c.Nodes[1].SeenAgo = api.NodeDown, 300*time.Millisecond },
			[]Problem{advised(node(CauseNode, "node-down", "starts", "it was down, and responds again; it is ready when it has applied its network plan"),
				"wait a moment. If the node does not become ready, `journalctl -u orch` there says why")}},
		"node that reboots":       {func(c *Cluster) { c.Nodes[1].State, c.Nodes[1].Rebooting = api.NodeDown, true }, nil},
		"no node during a reboot": {missing(func(s *api.ServiceStatus) { s.Unplaceable, s.Reboot.Displaced = true, true }), nil},
		"failures during a reboot": {missing(func(s *api.ServiceStatus) { s.Failures, s.Reboot.Displaced = 1, true }),
			[]Problem{web("tasks-failing", "1/2", "its tasks fail")}},
		"failures while a dependency reboots": {missing(func(s *api.ServiceStatus) { s.Failures, s.Reboot.LacksDependency = 1, true }), nil},
		"a crash loop beside a task that waits for a reboot": {missing(func(s *api.ServiceStatus) { s.Unplaceable, s.Reboot.Displaced, s.CrashLoops = true, true, 1 }),
			[]Problem{web("tasks-failing", "1/2", "its tasks fail again and again")}},
		"a feature's problem behind a planned one": {func(c *Cluster) {
			c.Services[0].Status.Reboot.LacksDependency = true
			c.Found = []api.Problem{
				{Kind: api.KindService, Name: "web", Code: api.ProblemReplicaEjected, Why: "web.1 hangs"},
				{Kind: api.KindService, Name: "web", Code: api.ProblemRoute, Why: "a.test: expired"},
			}
		}, []Problem{web("route-broken", "2/2", "a.test: expired")}},
		"an expired certificate during a reboot": {func(c *Cluster) {
			missing(func(s *api.ServiceStatus) { s.Unplaceable, s.Reboot.Displaced = true, true })(c)
			c.Found = []api.Problem{{Kind: api.KindService, Name: "web", Code: api.ProblemRoute, Why: "a.test: expired"}}
		}, []Problem{web("route-broken", "1/2", "a.test: expired")}},
		"engine": {func(c *Cluster) { c.Nodes[1].Info.EngineSilent = true }, []Problem{node(CauseEngine, "engine-silent", "engine hangs",
			"its Docker Engine does not answer: running tasks continue, but no task can start or stop")}},
		"network": {func(c *Cluster) { c.Nodes[1].Info.NetworkError, c.Nodes[1].Behind = "no\nmemory", true }, []Problem{noNetwork}},
		"network after a reboot": {func(c *Cluster) {
			c.Nodes[1].Info.NetworkError, c.Nodes[1].State, c.Nodes[1].SeenAgo = "no memory", api.NodeDown, time.Second
		}, []Problem{noNetwork}},
		"network, and then down": {func(c *Cluster) {
			c.Nodes[1].Info.NetworkError, c.Nodes[1].State, c.Nodes[1].SeenAgo = "no memory", api.NodeDown, time.Minute
		}, []Problem{node(CauseNode, "node-down", "down 1m", "it does not respond")}},
		"disk with room": {disk(11 << 30), nil},
		"full disk":      {disk(3 << 30), []Problem{node(CauseDisk, "disk-full", "disk 97%", "/b has 3.0 GiB free")}},
		"starting":       {missing(func(*api.ServiceStatus) {}), nil},
		"updating":       {missing(func(s *api.ServiceStatus) { s.Reason, s.Update = "waits", &api.UpdateStatus{State: api.UpdateRunning} }), nil},
		"no node": {missing(func(s *api.ServiceStatus) { s.Reason, s.Unplaceable = "no node\nhas memory", true }),
			[]Problem{web("no-suitable-node", "1/2", "no node has memory")}},
		"orch run": {func(c *Cluster) {
			missing(func(s *api.ServiceStatus) { s.Reason, s.Unplaceable = "no node", true })(c)
			c.Services[0].Spec.Task.Attended = &api.Attended{}
		}, nil},
		"waiting": {missing(func(s *api.ServiceStatus) { s.Reason = "waits for db" }), []Problem{web("tasks-waiting", "1/2", "waits for db")}},
		"paused": {func(c *Cluster) { c.Services[0].Status.Update = &api.UpdateStatus{State: api.UpdatePaused} },
			[]Problem{advised(web("update-paused", "2/2", "its update is paused"), "`orch why web` explains it; `orch service resume web` continues the update")}},
		"between two crashes": {func(c *Cluster) { c.Events, c.Services[0].Status.CrashLoops = crashes, 1 },
			[]Problem{web("tasks-failing", "2/2", "its tasks fail again and again; web.1: exited with code 1")}},
		"after crashes": {func(c *Cluster) { c.Events = crashes }, nil},
		"host name": {func(c *Cluster) {
			c.Found = []api.Problem{{Kind: api.KindService, Name: "web", Code: api.ProblemRoute, Why: "a.test: expired"}}
		},
			[]Problem{web("route-broken", "2/2", "a.test: expired")}},
	} {
		cluster := &Cluster{
			Nodes: []api.NodeEntry{
				{Node: api.Node{ID: "1", Hostname: "n1", State: api.NodeReady}, Leader: true},
				{Node: api.Node{ID: "2", Hostname: "n2", State: api.NodeReady}},
			},
			Services: []api.ServiceEntry{{
				Service: api.Service{Spec: api.ServiceSpec{Name: "web"}},
				Status:  api.ServiceStatus{Mode: api.ModeReplicated, Desired: 2, Running: 2, Converged: true},
			}},
		}
		c.change(cluster)
		if diff := cmp.Diff(c.want, Problems(cluster)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestChanges(t *testing.T) {
	joined := api.ClusterEvent{Kind: api.KindNode, Name: "n2", What: "joined"}
	updated := api.ClusterEvent{Kind: api.KindService, Name: "web", What: "updated"}
	events := []api.ClusterEvent{joined, updated, crash(time.Minute), crash(time.Second), {Kind: api.KindTask, Service: "web", What: "running"}}
	if diff := cmp.Diff([]api.ClusterEvent{crash(time.Second), updated}, Changes(events, 2)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestBytes(t *testing.T) {
	for n, want := range map[int64]string{0: "0 B", 999: "999 B", 1000: "1.0 KiB", 340 << 20: "340 MiB", 1229 << 20: "1.2 GiB", 10<<30 - 1: "10 GiB"} {
		if got := Bytes(n); got != want {
			t.Errorf("%d: %q, want %q", n, got, want)
		}
	}
}

func advised(p Problem, do string) Problem {
	p.Do = do
	return p
}

func TestRebootLoopIsNamed(t *testing.T) {
	for _, state := range []api.NodeState{api.NodeReady, api.NodeDown} {
		p, broken := nodeProblem(&api.NodeEntry{Node: api.Node{Hostname: "n1", State: state}, RebootLoop: true}, nil)
		if !broken || p.Planned || !strings.Contains(p.Why, "reboot loop") {
			t.Errorf("a node that is %s has the problem %+v", state, p)
		}
	}
}
