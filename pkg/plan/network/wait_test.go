package network

import (
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// oneReplica is a cluster whose only service has one replica, with a virtual IP, a port, a host port and a UDP port.
func oneReplica(tasks ...*api.Task) *api.Snapshot {
	snap := blog()
	snap.Nodes["c"].Absence = api.AbsenceMachine
	delete(snap.Services, "db")
	web := snap.Services["web"]
	web.Spec.Mode, web.Spec.Replicas, web.Spec.Restart.Condition = api.ModeReplicated, 1, api.RestartAny
	clear(snap.Tasks)
	for i, t := range tasks {
		t.Meta.Created = api.Index(i + 1)
		snap.Tasks[t.ID] = t
	}
	return snap
}

type edit func(*api.Task)

func edited(t *api.Task, edits []edit) *api.Task {
	t.Desired = api.DesiredRun
	for _, e := range edits {
		e(t)
	}
	return t
}

// oldTask is ready on node a, and newTask starts there.
func oldTask(edits ...edit) *api.Task {
	return edited(task("old", "web", "a", "10.128.0.11", api.EndpointReady, "front"), edits)
}

func newTask(edits ...edit) *api.Task {
	return edited(task("new", "web", "a", "10.128.0.12", api.EndpointPending, "front"), edits)
}

func successor(t *api.Task) { t.Successor = true }
func followed(t *api.Task)  { t.Followed = true }
func draining(t *api.Task)  { t.Desired, t.Endpoint.State = api.DesiredStop, api.EndpointDraining }
func closed(t *api.Task)    { t.Endpoint.Closed = true }
func gone(t *api.Task)      { t.Endpoint.State = api.EndpointGone }
func removed(t *api.Task)   { t.Desired, t.Endpoint.State = api.DesiredRemove, api.EndpointGone }

func in(state api.TaskState) edit { return func(t *api.Task) { t.Status.State = state } }
func on(node api.NodeID) edit     { return func(t *api.Task) { t.NodeID = node } }

func absent(t *api.Task) {
	t.NodeID, t.Status.State, t.Endpoint.State = "c", api.TaskOrphaned, api.EndpointDraining
}

func pendingFor(code api.ReasonCode) edit {
	return func(t *api.Task) { t.NodeID, t.Status.State, t.Reason = "", api.TaskPending, code.Text() }
}

// receptions says what a new client of node a gets at the port, the host port, the virtual IP and a route.
func receptions(t *testing.T, snap *api.Snapshot) string {
	got := []string{"refused", "refused", "refused", "-"}
	for _, f := range Plan(snap, "a", nil, nil).Frontends {
		at, isTCP := map[uint16]int{8080: 0, 9000: 1, 0: 2}[f.Port]
		switch {
		case !isTCP && f.Wait > 0:
			t.Error("UDP waits")
		case !isTCP:
		case f.Wait > 0:
			got[at] = "waits"
		default:
			for _, b := range f.Backends {
				if !b.Draining {
					got[at] = map[string]string{"10.128.0.11": "old", "10.128.0.12": "new"}[b.Addr.String()]
				}
			}
		}
	}
	if ClientWait(snap, snap.Services["web"], api.Sorted(snap.Tasks), ByRoute) > 0 {
		got[3] = "waits"
	}
	return strings.Join(got, " ")
}

func TestWaitOrRefuse(t *testing.T) {
	const allWait, allRefused = "waits waits waits waits", "refused refused refused -"
	awaitsPeers := func(t *api.Task) { t.Status.AwaitsPeers = true }
	stopped := func() *api.Task { return oldTask(in(api.TaskShutdown), removed) }
	spec := func(change func(*api.ServiceSpec)) func(*api.Snapshot) {
		return func(snap *api.Snapshot) { change(&snap.Services["web"].Spec) }
	}
	silence := func(snap *api.Snapshot) { snap.Nodes["c"].Silence = api.SilencePatience }
	briefSilence := func(wait api.ClientWait) func(*api.Snapshot) {
		return func(snap *api.Snapshot) {
			snap.Nodes["c"].Silence = 5 * time.Second
			snap.Services["web"].Spec.Balance.ClientWait = wait
		}
	}
	for _, tt := range []struct {
		name  string
		snap  *api.Snapshot
		and   func(*api.Snapshot)
		wants string
	}{
		{"a ready task", oneReplica(oldTask()), nil, "old old old -"},
		{"start-first", oneReplica(oldTask(), newTask(successor)), nil, "old old old waits"},
		{"connections delay the signal", oneReplica(oldTask(draining, followed)), nil, "old old old waits"},
		{"the signal is due", oneReplica(oldTask(draining, followed, closed)), nil, allWait},
		{"a task that was scaled away may have its signal", oneReplica(oldTask(draining), newTask(successor)), nil, allWait},
		{"a task that was scaled away is the last", oneReplica(oldTask(draining)), nil, "old old old -"},
		{"only the followed task is known to serve", oneReplica(oldTask(draining, followed), newTask(draining)), nil, "old old old waits"},
		{"a rollback is about to create the successor", oneReplica(oldTask(in(api.TaskFailed), removed, followed)), nil, allWait},
		{"a task drains during an update, and is not followed", oneReplica(oldTask(draining)),
			func(snap *api.Snapshot) { snap.Services["web"].Update = &api.UpdateStatus{State: api.UpdateRunning} }, "old old old waits"},
		{"the end is reported", oneReplica(oldTask(draining, followed, closed, in(api.TaskShutdown))), nil, allWait},
		{"the successor waits for its mirror", oneReplica(stopped(), newTask(successor, pendingFor(api.ReasonWaiting))), nil, "waits refused waits waits"},
		{"the successor is prepared", oneReplica(stopped(), newTask(successor, in(api.TaskPreparing))), nil, allWait},
		{"the successor starts", oneReplica(stopped(), newTask(successor)), nil, allWait},
		{"the successor starts elsewhere", oneReplica(stopped(), newTask(successor, on("b"))), nil, "waits refused waits waits"},
		{"the successor needs its peers", oneReplica(stopped(), newTask(successor, awaitsPeers)), nil, "waits waits new waits"},
		{"the task leaves a drained node", oneReplica(oldTask(draining, followed, closed)),
			func(snap *api.Snapshot) { snap.Nodes["a"].Availability = api.AvailabilityDrain }, "waits old waits waits"},
		{"gossip tells of a crash", oneReplica(oldTask(gone)), nil, allWait},
		{"a crash is reported", oneReplica(oldTask(in(api.TaskFailed))), nil, allWait},
		{"after one crash", oneReplica(oldTask(in(api.TaskFailed), removed), newTask(successor)), nil, allWait},
		{"a lost task starts elsewhere", oneReplica(oldTask(absent, removed), newTask(successor, on("b"))), nil, "waits refused waits waits"},
		{"a lost task may still serve", oneReplica(oldTask(absent), newTask(successor, pendingFor(api.ReasonNoNode))), nil, "old refused old waits"},

		{"a first deploy", oneReplica(newTask()), nil, "refused refused new waits"},
		{"a first deploy without a node", oneReplica(newTask(pendingFor(api.ReasonNoNode))), nil, allRefused},
		{"no replicas", oneReplica(oldTask(draining, followed, in(api.TaskShutdown))), spec(func(s *api.ServiceSpec) { s.Replicas = 0 }), allRefused},
		{"a crash without restarts", oneReplica(oldTask(gone)), spec(func(s *api.ServiceSpec) { s.Restart.Condition = api.RestartNone }), allRefused},
		{"an exit without restarts", oneReplica(oldTask(in(api.TaskComplete))), spec(func(s *api.ServiceSpec) { s.Restart.Condition = api.RestartOnFailure }), allRefused},
		{"a crash loop", oneReplica(oldTask(in(api.TaskFailed), removed), newTask(in(api.TaskPreparing))), nil, allRefused},
		{"no suitable node", oneReplica(stopped(), newTask(successor, pendingFor(api.ReasonNoNode))), nil, allRefused},
		{"a drained task waits for its own machine", oneReplica(oldTask(draining, in(api.TaskShutdown))), nil, allRefused},
		{"the machine is silent", oneReplica(oldTask(absent), newTask(successor, pendingFor(api.ReasonNoNode))), silence, allRefused},
		{"the machine is silent, and there is no leader", oneReplica(oldTask(on("c"))), silence, allRefused},
		{"a brief silence", oneReplica(oldTask(absent)), briefSilence(0), "old refused old waits"},
		{"a brief silence, and the wait is as brief", oneReplica(oldTask(absent)), briefSilence(api.ClientWait(5 * time.Second)), allRefused},
		{"a brief silence, and the wait is turned off", oneReplica(oldTask(absent)), briefSilence(api.NoClientWait), allRefused},
		{"the wait is turned off", oneReplica(stopped(), newTask(successor)), spec(func(s *api.ServiceSpec) { s.Balance.ClientWait = api.NoClientWait }), "refused refused new -"},
	} {
		if tt.and != nil {
			tt.and(tt.snap)
		}
		if got := receptions(t, tt.snap); got != tt.wants {
			t.Errorf("%s: port, host port, virtual IP and route get %q, want %q", tt.name, got, tt.wants)
		}
	}
}

// The open connections of a silent machine stay, and so does a closed task's place for UDP and for the time after the wait.
func TestBackendsOutlastTheWait(t *testing.T) {
	silent := oneReplica(oldTask(absent))
	silent.Nodes["c"].Silence = api.SilencePatience
	if f := Plan(silent, "a", nil, nil).Frontends[0]; len(f.Backends) != 1 {
		t.Errorf("the backend of a silent machine is gone: %+v", f)
	}
	stopping := oneReplica(oldTask(draining, followed, closed))
	stopping.Services["web"].Spec.Balance.ClientWait = api.ClientWait(5 * time.Second)
	for _, f := range Plan(stopping, "a", nil, nil).Frontends {
		if len(f.Backends) != 1 || f.Backends[0].Draining || (f.Protocol != api.UDP && f.Wait != 5*time.Second) {
			t.Errorf("with a closed endpoint: %+v", f)
		}
	}
}

func TestHasLastClients(t *testing.T) {
	ready := func(t *api.Task) { t.Status.State, t.Endpoint.State = api.TaskRunning, api.EndpointReady }
	for _, tt := range []struct {
		name string
		snap *api.Snapshot
		want bool
	}{
		{"the only task", oneReplica(oldTask(draining, followed)), true},
		{"no successor", oneReplica(oldTask(draining)), false},
		{"another task is ready", oneReplica(oldTask(draining, followed), newTask(ready)), false},
		{"the last one behind a host port", oneReplica(oldTask(draining, followed), newTask(ready, on("b"))), true},
		{"the other task stops too", oneReplica(oldTask(draining, followed), newTask(ready, draining, followed)), true},
	} {
		if got := HasLastClients(tt.snap, tt.snap.Tasks["old"]); got != tt.want {
			t.Errorf("%s: %v", tt.name, got)
		}
	}
}
