package converge

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// The command only follows the leader's verdict, whatever the figures say.
func TestWatchFollowsTheOutcome(t *testing.T) {
	failed := []api.OutcomePart{{Service: "web", Phase: api.PhaseFailed, Cause: api.CauseGaveUp}}
	for _, tt := range []struct {
		outcome api.Outcome
		want    string
	}{
		{api.Outcome{Phase: api.PhaseUnderWay}, "continues"},
		{api.Outcome{Phase: api.PhaseDone, Busy: true}, "continues"},
		{api.Outcome{Phase: api.PhaseRolledBack, Busy: true}, "continues"},
		{api.Outcome{Phase: api.PhaseDone}, "succeeds"},
		{api.Outcome{Phase: api.PhaseCanary}, "succeeds"},
		{api.Outcome{Phase: api.PhaseIncomplete}, "fails"},
		{api.Outcome{Phase: api.PhaseFailed, Parts: failed}, "fails"},
	} {
		w := &stackWatch{Goal: GoalOf(7, api.AimChanged, "web"), show: func(*api.StackStatus) {}, now: time.Now}
		err := w.assess(&api.StackStatus{Index: 7, Outcome: &tt.outcome, Services: []api.ServiceStatus{{Name: "web", Converged: true}}})
		got := "fails"
		switch {
		case err == nil:
			got = "continues"
		case errors.Is(err, errReached):
			got = "succeeds"
		}
		if got != tt.want {
			t.Errorf("with %+v, the wait %s", tt.outcome, got)
		}
	}
}

func TestStateHasGoneBack(t *testing.T) {
	now := time.Unix(1, 0)
	w := &stackWatch{Goal: GoalOf(7, api.AimChanged), now: func() time.Time { return now }}
	if err := w.assess(&api.StackStatus{Index: 3}); err != nil {
		t.Fatalf("at once: %v", err)
	}
	now = now.Add(behindPatience + time.Second)
	if err := w.assess(&api.StackStatus{Index: 4}); !errors.Is(err, errRewound) {
		t.Errorf("after long: %v", err)
	}
}

// Services that do not run are listed, with the reason if there is one.
func TestTroubles(t *testing.T) {
	got := troubles(&api.StackStatus{Services: []api.ServiceStatus{
		{Name: "web", Desired: 2, UpToDate: 1, Reason: "exited with code 3"}, {Name: "db", Desired: 1, Converged: true},
		{Name: "migrate", Mode: api.ModeReplicatedJob, Desired: 2, Running: 1, UpToDate: 1, Completed: 1},
	}})
	if want := "web: 1 of 2 run: exited with code 3\nmigrate: 1 run, 1 of 2 completed"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// A service without tasks does not answer on its ports.
func TestPrintPublished(t *testing.T) {
	for replicas, want := range []string{"", "web answers on every node: *:80->8080/tcp\n"} {
		var out strings.Builder
		printPublished(&out, &api.ServiceStatus{Name: "web", UpToDate: replicas, Ports: []api.Port{{Published: 80, Target: 8080, Protocol: api.TCP}}}, doubts{})
		if out.String() != want {
			t.Errorf("of %d replicas: %q, want %q", replicas, out.String(), want)
		}
	}
}

// A node that is down is no reason to doubt the other nodes. A node that is up with old plans is one.
func TestReach(t *testing.T) {
	node := func(name string, state api.NodeState) api.NodeEntry {
		return api.NodeEntry{Node: api.Node{Hostname: name, State: state}}
	}
	for _, c := range []struct {
		n3        api.NodeState
		unawaited []string
		want      string
	}{
		{api.NodeReady, nil, "answers on every node"},
		{api.NodeDown, nil, "answers on the nodes other than n3"},
		{api.NodeDown, []string{"n3"}, "answers on the nodes other than n3"},
		{api.NodeReady, []string{"n3"}, "is published, but requests may fail because of n3"},
		{api.NodeDown, []string{"n2"}, "is published, but requests may fail because of n2 and n3"},
	} {
		web := api.ServiceStatus{Name: "web", Ports: []api.Port{{Published: 80}}}
		w := &stackWatch{last: &api.StackStatus{Services: []api.ServiceStatus{web}, Unawaited: c.unawaited, Outcome: &api.Outcome{}}}
		cluster := &overview.Cluster{Nodes: []api.NodeEntry{node("n2", api.NodeReady), node("n3", c.n3)}}
		if got := w.doubtsIn(cluster).reach(); got != c.want {
			t.Errorf("n3 is %s, and %q do not confirm: %q, want %q", c.n3, c.unawaited, got, c.want)
		}
	}
}

// A global service lacks its task on a node that is down, although all its slots run.
func TestGlobalServiceWarnsOfADeadNode(t *testing.T) {
	cluster := &overview.Cluster{Nodes: []api.NodeEntry{{Node: api.Node{Hostname: "n3", State: api.NodeDown}}}}
	for mode, want := range map[api.Mode]int{api.ModeReplicated: 0, api.ModeGlobal: 1} {
		w := &stackWatch{last: &api.StackStatus{Services: []api.ServiceStatus{{Name: "agent", Mode: mode}}, Outcome: &api.Outcome{}}}
		if got := w.doubtsIn(cluster).warnings; len(got) != want {
			t.Errorf("%s: %q", mode, got)
		}
	}
}

func TestPrintPublishedAtOneAddress(t *testing.T) {
	var out strings.Builder
	port := api.Port{HostIP: netip.MustParseAddr("192.0.2.1"), Published: 80, Target: 8080, Protocol: api.TCP}
	printPublished(&out, &api.ServiceStatus{Name: "web", UpToDate: 1, Ports: []api.Port{port}}, doubts{})
	if got, want := out.String(), "web answers on the node with the address: 192.0.2.1:80->8080/tcp\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// The front door's ports say nothing to those who deployed a service with a host name.
func TestPrintPublishedDoor(t *testing.T) {
	var out strings.Builder
	printPublished(&out, &api.ServiceStatus{Name: api.DoorServiceName, UpToDate: 3, Ports: api.DoorPorts}, doubts{})
	if got, want := out.String(), "host names, with their certificates: see `orch http ls`\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
