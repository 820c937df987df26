package converge

import (
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/overview"
)

// The watch continues, ends with success, or fails because waiting longer is useless.
func TestStackWatch(t *testing.T) {
	const continues, done, gone, fails = "continues", "done", "gone", "fails"
	update := func(s api.UpdateState) *api.UpdateStatus { return &api.UpdateStatus{State: s} }
	tests := []struct {
		name   string
		index  api.Index
		status []api.ServiceStatus
		want   string
	}{
		{"older than the change", 6, []api.ServiceStatus{{Converged: true}}, continues},
		{"everything runs", 7, []api.ServiceStatus{{Converged: true}, {Converged: true}}, done},
		{"one service does not run", 7, []api.ServiceStatus{{Converged: true}, {Desired: 1}}, continues},
		{"a task failed twice", 7, []api.ServiceStatus{{Desired: 1, Failures: 2}}, continues},
		{"a task failed three times", 7, []api.ServiceStatus{{SpecVersion: 7, Desired: 1, Failures: 3}}, fails},
		{"a task may not be restarted", 7, []api.ServiceStatus{{Desired: 1, Failures: 1, GaveUp: true}}, fails},
		{"an update is running", 7, []api.ServiceStatus{{Desired: 1, Failures: 3, Update: update(api.UpdateRunning)}}, continues},
		{"an update monitors its tasks", 7, []api.ServiceStatus{{Converged: true, Update: update(api.UpdateRunning)}}, continues},
		{"an update is paused", 7, []api.ServiceStatus{{Desired: 1, Update: update(api.UpdatePaused)}}, fails},
		{"a rollback is running", 7, []api.ServiceStatus{{Name: "web", Desired: 1, Update: update(api.RollbackRunning)}}, continues},
		{"the update was rolled back", 9, []api.ServiceStatus{{Name: "web", SpecVersion: 8, Converged: true, Update: update(api.RollbackComplete)}}, fails},
		{"a change of constraints was rolled back", 9, []api.ServiceStatus{{Name: "web", SpecVersion: 6, Converged: true, Update: &api.UpdateStatus{State: api.RollbackComplete, Undoes: 7}}}, fails},
		{"no node would take a task's successor", 9, []api.ServiceStatus{{Desired: 1, Kept: true}}, fails},
		{"an earlier update was rolled back", 9, []api.ServiceStatus{{Name: "web", SpecVersion: 6, Converged: true, Update: update(api.RollbackComplete)}}, done},
		{"another service was rolled back", 9, []api.ServiceStatus{{Name: "db", SpecVersion: 8, Converged: true, Update: update(api.RollbackComplete)}}, done},
		{"new tasks are monitored", 7, []api.ServiceStatus{{Converged: true, MonitorLeft: time.Second}}, continues},
		{"a later update of the service", 9, []api.ServiceStatus{{Name: "web", SpecVersion: 8, Converged: true}}, fails},
		{"a later update of another service", 9, []api.ServiceStatus{{Name: "db", SpecVersion: 8, Converged: true}}, done},
		{"the stack was removed", 7, nil, gone},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := &stackWatch{Goal: Goal{Stack: "blog", Index: 7, Updated: map[string]bool{"web": true}, Changed: map[string]bool{"web": true}}, show: func(*api.StackStatus) {}, now: time.Now}
			err := w.assess(&api.StackStatus{Index: tt.index, Acked: &tt.index, Services: tt.status})
			got := continues
			switch {
			case errors.Is(err, errConverged):
				got = done
			case errors.Is(err, errGone):
				got = gone
			case err != nil:
				got = fails
			}
			if got != tt.want {
				t.Errorf("%s (%v), want %s", got, err, tt.want)
			}
		})
	}
}

func TestUnplaceableForLong(t *testing.T) {
	now := time.Unix(0, 0)
	w := &stackWatch{show: func(*api.StackStatus) {}, now: func() time.Time { return now }}
	waits := &api.StackStatus{Services: []api.ServiceStatus{{Desired: 1, Unplaceable: true}}}
	if err := w.assess(waits); err != nil {
		t.Fatalf("at once: %v", err)
	}
	now = now.Add(UnplaceablePatience + time.Second)
	if err := w.assess(waits); err == nil {
		t.Errorf("after long: %v", err)
	}
}

func TestStateHasGoneBack(t *testing.T) {
	now := time.Unix(1, 0)
	w := &stackWatch{Goal: Goal{Index: 7}, now: func() time.Time { return now }}
	if err := w.assess(&api.StackStatus{Index: 3}); err != nil {
		t.Fatalf("at once: %v", err)
	}
	now = now.Add(behindPatience + time.Second)
	if err := w.assess(&api.StackStatus{Index: 4}); !errors.Is(err, errRewound) {
		t.Errorf("after long: %v", err)
	}
}

func TestServiceIsRemovedBesideTheFrontDoor(t *testing.T) {
	w := &stackWatch{Goal: Goal{Services: []string{"web"}}, show: func(*api.StackStatus) {}, now: time.Now}
	status := &api.StackStatus{Services: []api.ServiceStatus{{Name: api.DoorServiceName, Converged: true}}}
	if err := w.assess(status); !errors.Is(err, errGone) {
		t.Errorf("the wait ends with %v", err)
	}
}

// The watch waits until every node has acknowledged the change. A new leader does not know of any
// acknowledgement yet. A leader of version 0.1 sends none.
func TestAwaitsEveryNode(t *testing.T) {
	w := &stackWatch{Goal: Goal{Index: 7}, show: func(*api.StackStatus) {}, now: time.Now}
	for _, tt := range []struct {
		acked string
		want  error
	}{{`"acked": 6,`, nil}, {`"acked": 7,`, errConverged}, {`"acked": 0,`, nil}, {"", errConverged}} {
		var status api.StackStatus
		if err := json.Unmarshal([]byte(`{"index": 8, `+tt.acked+` "services": [{"converged": true}]}`), &status); err != nil {
			t.Fatal(err)
		}
		if err := w.assess(&status); !errors.Is(err, tt.want) {
			t.Errorf("%q: %v, want %v", tt.acked, err, tt.want)
		}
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
		w := &stackWatch{last: &api.StackStatus{Services: []api.ServiceStatus{web}, Unawaited: c.unawaited}}
		cluster := &overview.Cluster{Nodes: []api.NodeEntry{node("n2", api.NodeReady), node("n3", c.n3)}}
		if got := w.doubtsIn(cluster).reach(); got != c.want {
			t.Errorf("n3 is %s, and %q do not confirm: %q, want %q", c.n3, c.unawaited, got, c.want)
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

// Failures from before a restore do not end the wait, but a service that keeps failing does.
func TestFailuresAfterRepair(t *testing.T) {
	now := time.Unix(0, 0)
	w := &stackWatch{Goal: Goal{Repaired: true}, show: func(*api.StackStatus) {}, now: func() time.Time { return now }, start: now}
	fails := &api.StackStatus{Services: []api.ServiceStatus{{Desired: 1, Failures: maxFailures}}}
	if err := w.assess(fails); err != nil {
		t.Fatalf("at once: %v", err)
	}
	now = now.Add(repairPatience + time.Second)
	if err := w.assess(fails); err == nil {
		t.Error("the wait never ends")
	}
}

// Scaling does not wait for replicas that a paused update of a singleton holds back.
func TestScalingOfAHeldSingleton(t *testing.T) {
	w := &stackWatch{Goal: Goal{Services: []string{"db"}, Beside: map[string]bool{"db": true}}, show: func(*api.StackStatus) {}, now: time.Now}
	db := api.ServiceStatus{Name: "db", Desired: 3, Running: 1, Steady: new(false), HeldAtOne: true, Update: &api.UpdateStatus{State: api.UpdatePaused}}
	err := w.assess(&api.StackStatus{Services: []api.ServiceStatus{db}})
	if err == nil || !strings.Contains(err.Error(), "db: 1 of 3 run: its old version is a singleton") {
		t.Errorf("%v, want an error that names the singleton", err)
	}
}

// A repair succeeds when its services run. It never reports an earlier update's failure, nor advises a rollback.
func TestUpdateOnHoldAfterRepair(t *testing.T) {
	paused, waits := &api.UpdateStatus{State: api.UpdatePaused}, &api.UpdateStatus{State: api.UpdateRunning}
	for name, tt := range map[string]struct {
		db   api.ServiceStatus
		want error
	}{
		"it starts":                       {api.ServiceStatus{Desired: 1, Failures: maxFailures, Update: paused}, nil},
		"another replica is still old":    {api.ServiceStatus{Desired: 2, Running: 2, UpToDate: 1, Update: paused}, errConverged},
		"a singleton gets no second task": {api.ServiceStatus{Desired: 2, Running: 1, HeldAtOne: true, Update: paused}, errConverged},
		"the update waits for a step":     {api.ServiceStatus{Desired: 1, Running: 1, Reason: "waits for a step", Update: waits}, errConverged},
		"no node knows the task yet":      {api.ServiceStatus{Desired: 1, Running: 1, Reason: "an earlier failure", Update: waits}, nil},
		"the resumed update goes on":      {api.ServiceStatus{Desired: 1, Running: 1, UpToDate: 1, Converged: true, Update: waits}, nil},
	} {
		w := &stackWatch{Goal: Goal{Services: []string{"db"}, Repaired: true}, now: time.Now, start: time.Now(), show: func(status *api.StackStatus) {
			if len(status.Services) != 1 {
				t.Errorf("%s: shows %+v", name, status.Services)
			}
		}}
		tt.db.Name = "db"
		door := api.ServiceStatus{Name: api.DoorServiceName, Converged: true}
		if err := w.assess(&api.StackStatus{Services: []api.ServiceStatus{tt.db, door}}); !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, want %v", name, err, tt.want)
		}
	}
}
