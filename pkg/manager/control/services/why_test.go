package services

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// whyState returns a service with a running, a waiting and a failed task. One of its nodes is
// drained and one is down.
func whyState() *api.Snapshot {
	snap := state()
	svc := snap.Services["web"]
	svc.Spec.Placement.Constraints = []api.Constraint{{Key: "node.labels.disk", Op: api.OpEqual, Value: "fast"}}
	node := func(id api.NodeID, name, disk string) *api.Node {
		return &api.Node{ID: id, Hostname: name, State: api.NodeReady, Availability: api.AvailabilityActive, Labels: map[string]string{"disk": disk}}
	}
	snap.Nodes = map[api.NodeID]*api.Node{
		"a1": node("a1", "n1", "fast"), "b2": node("b2", "n2", "slow"), "c3": node("c3", "n3", "slow"), "d4": node("d4", "n4", "fast"),
	}
	snap.Nodes["a1"].Availability, snap.Nodes["d4"].State = api.AvailabilityDrain, api.NodeDown
	task := func(id api.TaskID, slot int, node api.NodeID, state api.TaskState, created api.Index, happened ...string) *api.Task {
		t := &api.Task{
			Meta: api.Meta{Created: created}, ID: id, ServiceID: "web", ServiceName: "blog_web", Slot: slot, NodeID: node,
			SpecVersion: 5, Desired: api.DesiredRun, Status: api.TaskStatus{State: state, At: t0.Add(-time.Minute)},
		}
		for _, what := range happened {
			t.Note(t0, what)
		}
		return t
	}
	failed := task("failed", 2, "a1", api.TaskFailed, 1, "made", "placed on n1: 2 of 4 nodes suited", "failed: exited with code 3")
	failed.Status.Message, failed.Desired = "exited with code 3\nlast words", api.DesiredRemove
	waits := task("waits", 2, "", api.TaskPending, 2, "made: the last task failed")
	waits.Reason = "no suitable node: 1 not ready, 1 drained, 2 do not satisfy node.labels.disk==fast"
	runs := task("runs", 1, "a1", api.TaskRunning, 1, "made", "placed on n1: 2 of 4 nodes suited")
	snap.Tasks = map[api.TaskID]*api.Task{"failed": failed, "waits": waits, "runs": runs}
	return snap
}

// told returns an answer as text.
func told(why *api.Why) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s: %s\n", why.Kind, why.Name, why.State)
	for _, r := range why.Reasons {
		fmt.Fprintf(&b, "because %s\n", r)
	}
	for _, f := range why.Filters {
		fmt.Fprintf(&b, "%s refuses %d: %s\n", f.Filter, f.Nodes, f.Reason)
	}
	for _, e := range why.History {
		fmt.Fprintf(&b, "then %s\n", e.What)
	}
	for i := range why.Tasks {
		fmt.Fprintf(&b, "- %s", told(&why.Tasks[i]))
	}
	for _, s := range why.Services {
		fmt.Fprintf(&b, "without %s %s\n", s.Service, s.Reason)
	}
	return b.String()
}

// The explanation of a task that waits for its volume says what to do.
func TestWhyVolume(t *testing.T) {
	snap := whyState()
	waits := snap.Tasks["waits"]
	waits.Spec.Mounts = []api.Mount{{Type: api.MountVolume, Source: "blog_data", Target: "/data"}}
	snap.Cluster = &api.Cluster{Volumes: []api.VolumeCopy{{Volume: "blog_data", Node: "gone", Hostname: "n5", Slot: 2, Used: 1}}}
	why, err := explainName(snap, "blog_web.2", 0, t0)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"waits for its volume blog_data, which is on n5 (removed)", "`orch volume forget blog_data`"} {
		if got := told(why); !strings.Contains(got, want) {
			t.Errorf("%q is not in\n%s", want, got)
		}
	}
}

func TestWhy(t *testing.T) {
	tests := []struct{ name, asked, want string }{
		{"a task that waits", "blog_web.2", `task blog_web.2: waits for a node
because no suitable node: 1 not ready, 1 drained, 2 do not satisfy node.labels.disk==fast
constraint refuses 2: does not satisfy node.labels.disk==fast
availability refuses 1: is drained
ready refuses 1: is not ready
then made: the last task failed
`},
		{"a task that failed", "fail", `task blog_web.2: failed on n1, for 1m0s
because exited with code 3
last words
because placed on n1: 2 of 4 nodes suited
then made
then placed on n1: 2 of 4 nodes suited
then failed: exited with code 3
`},
		{"a service", "blog_web", `service blog_web: 1 of 2 tasks run
because no suitable node: 1 not ready, 1 drained, 2 do not satisfy node.labels.disk==fast
- task blog_web.1: running on n1, for 1m0s
because placed on n1: 2 of 4 nodes suited
then made
then placed on n1: 2 of 4 nodes suited
- task blog_web.2: waits for a node
because no suitable node: 1 not ready, 1 drained, 2 do not satisfy node.labels.disk==fast
constraint refuses 2: does not satisfy node.labels.disk==fast
availability refuses 1: is drained
ready refuses 1: is not ready
then made: the last task failed
`},
		{"a node with tasks", "n1", "node n1: drained: its tasks move elsewhere (`orch node activate n1` ends that)\n" + `- task blog_web.1: running on n1, for 1m0s
because placed on n1: 2 of 4 nodes suited
`},
		{"a node without", "n2", `node n2: ready, and takes tasks
without blog_web does not satisfy node.labels.disk==fast
`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			snap := whyState()
			for id := range snap.Services {
				if id != "web" {
					delete(snap.Services, id)
				}
			}
			why, err := explainName(snap, tt.asked, 100, t0)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tt.want, told(why)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
	if _, err := explainName(whyState(), "nothing", 100, t0); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("an unknown name: %v", err)
	}
}

func TestWhySilentEngine(t *testing.T) {
	snap := whyState()
	node, err := find.Node(snap, "n2")
	if err != nil {
		t.Fatal(err)
	}
	node.Info.EngineSilent = true
	want := `node n2: ready, but takes no tasks until its container engine answers
because its container engine does not answer: running tasks continue, but no task can start or stop
without blog_web has a container engine that does not answer
`
	if diff := cmp.Diff(want, told(whyNode(snap, node, t0))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A slot is explained by its running task, even if a rolled back update tried a newer one.
func TestWhyPrefersRunningTask(t *testing.T) {
	snap := whyState()
	tried := *snap.Tasks["runs"]
	tried.ID, tried.Meta.Created, tried.Status.State = "tried", 2, api.TaskFailed
	snap.Tasks["tried"] = &tried
	task, err := explainName(snap, "blog_web.1", 100, t0)
	if err != nil {
		t.Fatal(err)
	}
	service, err := explainName(snap, "blog_web", 100, t0)
	if err != nil {
		t.Fatal(err)
	}
	if task.ID != "runs" || service.Tasks[0].ID != "runs" {
		t.Errorf("explained by %s and %s", task.ID, service.Tasks[0].ID)
	}
}

// Completed tasks, such as migrations, are counted apart from running ones.
func TestWhyCountsCompleted(t *testing.T) {
	snap := whyState()
	snap.Services["web"].Spec.Restart.Condition = api.RestartOnFailure
	snap.Tasks["runs"].Status.State = api.TaskComplete
	why, err := explainName(snap, "blog_web", 100, t0)
	if want := "0 of 2 tasks run, 1 completed"; err != nil || why.State != want {
		t.Errorf("%+v, %v; want %q", why, err, want)
	}
}

// A service's explanation says what the stop of an old task waits for, although a new task has its slot.
func TestWhyOldTaskWaits(t *testing.T) {
	snap := whyState()
	old := *snap.Tasks["runs"]
	old.ID, old.Meta.Created, old.Desired, old.Status.Message = "old", 0, api.DesiredStop, "its stop signal waits"
	snap.Tasks["old"] = &old
	why, err := explainName(snap, "blog_web", 100, t0)
	if err != nil || !slices.Contains(why.Reasons, "the old task of blog_web.1: its stop signal waits") {
		t.Errorf("%+v, %v", why, err)
	}
}

// A failed task's own reason may read like the promise of a restart.
func TestWhySaysThatNoRestartFollows(t *testing.T) {
	for condition, says := range map[api.RestartCondition]bool{api.RestartNone: true, api.RestartAny: false} {
		snap := state()
		web := snap.Services["web"]
		web.Spec.Restart.Condition = condition
		snap.Tasks = map[api.TaskID]*api.Task{"t": {
			ID: "t", ServiceID: web.ID, Slot: 1, SpecVersion: web.SpecVersion, Spec: web.Spec.Task, Desired: api.DesiredStop, Status: api.TaskStatus{State: api.TaskFailed},
		}}
		if got := told(whyService(snap, web, snap.Index, t0)); strings.Contains(got, "allows no further attempt") != says {
			t.Errorf("restart %s:\n%s", condition, got)
		}
	}
}

func TestWhyHasCodes(t *testing.T) {
	snap := whyState()
	snap.Nodes["b2"].Info.EngineSilent = true
	snap.Tasks["failed"].Status.Message = api.ReasonUnhealthy.Text("no response")
	for id, want := range map[api.TaskID]api.ReasonCode{"waits": api.ReasonNoNode, "failed": api.ReasonUnhealthy, "runs": ""} {
		if got := whyTask(snap, snap.Tasks[id], t0).ReasonCode; got != want {
			t.Errorf("task %s has the code %q, want %q", id, got, want)
		}
	}
	delete(snap.Tasks, "failed")
	for name, want := range map[string]api.ProblemCode{"blog_web": api.ProblemNoNode, "n1": "", "n2": api.ProblemEngineSilent, "n4": api.ProblemNodeDown} {
		if why, err := explainName(snap, name, 0, t0); err != nil || why.Code != want {
			t.Errorf("%s: %+v, %v; want the code %q", name, why, err, want)
		}
	}
}

func TestKilledTaskHasCodeAndTime(t *testing.T) {
	task := &api.Task{Reason: api.ReasonUpdated.Text(), Status: api.TaskStatus{State: api.TaskFailed, Message: "out of memory"}}
	if why := briefly(&api.Snapshot{}, task, t0); why.ReasonCode != "out-of-memory" || !why.At.Equal(t0) {
		t.Errorf("%+v", why)
	}
}

func TestWhyNamesTheStacksOfAShortName(t *testing.T) {
	snap := whyState()
	for _, stack := range []string{"notes", "staging"} {
		snap = snap.With([]api.Change{{Service: &api.Service{ID: api.ServiceID(stack), Stack: stack, Spec: api.ServiceSpec{Name: stack + "_worker"}}}})
	}
	const want = `2 stacks have a service "worker": give its full name, notes_worker or staging_worker`
	for _, name := range []string{"worker", "worker.1"} {
		if _, err := explainName(snap, name, 0, t0); api.CodeOf(err) != api.CodeInvalid || err.Error() != want {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
}
