package observe

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
)

func TestEventsOf(t *testing.T) {
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"a1": {ID: "a1", Hostname: "n1"}}}
	node := func(edit func(*api.Node)) *api.Change {
		n := &api.Node{ID: "a1", Hostname: "n1", Role: api.RoleWorker, State: api.NodeReady, Availability: api.AvailabilityActive}
		edit(n)
		return &api.Change{Node: n}
	}
	service := func(edit func(*api.Service)) *api.Change {
		svc := &api.Service{ID: "web", Spec: spec("blog_web"), SpecVersion: 1}
		svc.Spec.Replicas = 2
		edit(svc)
		return &api.Change{Service: svc}
	}
	task := func(slot int, state api.TaskState, desired api.DesiredState, message string) *api.Change {
		return &api.Change{Task: &api.Task{ID: "t1", ServiceName: "blog_web", Slot: slot, NodeID: "a1", Desired: desired,
			Status: api.TaskStatus{State: state, Message: message}, Reason: "the reason"}}
	}
	update := func(state api.UpdateState, message string) *api.Change {
		return service(func(s *api.Service) {
			s.Spec.Task.Image, s.SpecVersion, s.Update = "web:2", 2, &api.UpdateStatus{State: state, Message: message}
		})
	}
	sameNode, sameService := node(func(*api.Node) {}), service(func(*api.Service) {})
	starved := task(1, api.TaskRunning, api.DesiredRun, "")
	starved.Task.Status.OutOfMemory = true
	gone := func(c *api.Change) *api.Change { next := *c; next.Delete = true; return &next }
	for i, tt := range []struct {
		before, after *api.Change
		want          []string
	}{
		{nil, sameNode, []string{"node n1 joined: as a worker"}},
		{sameNode, node(func(n *api.Node) { n.State = api.NodeDown }), []string{"node n1 down: "}},
		{sameNode, node(func(n *api.Node) { n.Availability, n.Role = api.AvailabilityDrain, api.RoleManager }), []string{"node n1 draining: ", "node n1 promoted: "}},
		{sameNode, node(func(n *api.Node) { n.Info.Kernel = "6.12" }), nil},
		{sameNode, gone(sameNode), []string{"node n1 removed: "}},
		{nil, sameService, []string{"service blog_web created: "}},
		{sameService, service(func(s *api.Service) { s.Spec.Replicas = 3 }), []string{"service blog_web scaled: from 2 to 3 replicas"}},
		{sameService, update(api.UpdateRunning, ""), []string{"service blog_web updated: "}},
		{sameService, service(func(s *api.Service) { s.Spec.Task.Forced++ }), []string{"service blog_web restarted: "}},
		{sameService, service(func(s *api.Service) { s.Spec.Task.Forced, s.Spec.Task.Image = 1, "web:2" }), []string{"service blog_web updated: "}},
		{update(api.UpdateRunning, ""), update(api.UpdatePaused, "too much failed"), []string{"service blog_web update paused: too much failed"}},
		{update(api.UpdateRunning, ""), service(func(s *api.Service) {
			s.Update = &api.UpdateStatus{State: api.RollbackRunning, Message: "too much failed"}
		}),
			[]string{"service blog_web rolling back: too much failed"}},
		{sameService, gone(sameService), []string{"service blog_web removed: "}},
		{nil, task(1, api.TaskPending, api.DesiredRun, ""), nil},
		{task(1, api.TaskRunning, api.DesiredRun, ""), starved, []string{"task blog_web.1@n1 warning: out of memory: the kernel has killed one of its processes"}},
		{starved, starved, nil},
		{task(1, api.TaskStarting, api.DesiredRun, ""), task(1, api.TaskRunning, api.DesiredRun, ""), []string{"task blog_web.1@n1 running: "}},
		{task(1, api.TaskRunning, api.DesiredRun, ""), task(1, api.TaskFailed, api.DesiredRun, "exited with code 3\nlast words"), []string{"task blog_web.1@n1 failed: exited with code 3"}},
		{task(0, api.TaskRunning, api.DesiredStop, ""), task(0, api.TaskShutdown, api.DesiredStop, ""), []string{"task blog_web.n1@n1 shutdown: the reason"}},
		{task(1, api.TaskFailed, api.DesiredRun, ""), gone(task(1, api.TaskFailed, api.DesiredRun, "")), nil},
		{nil, &api.Change{Cluster: &api.Cluster{ID: "c"}}, nil},
		{nil, &api.Change{Record: &api.Record{Kind: "note", ID: "a"}}, nil},
	} {
		told := eventsOf(snap, []store.Delta{{Index: 7, Changes: []api.Change{*tt.after}, Before: []*api.Change{tt.before}}}, t0)
		if diff := cmp.Diff(tt.want, inWords(told)); diff != "" || told.Index != 7 {
			t.Errorf("%d: at %d (-want +got):\n%s", i, told.Index, diff)
		}
	}
}

func inWords(told *api.Events) (out []string) {
	for _, e := range told.Events {
		name := e.Name
		if e.Node != "" {
			name += "@" + e.Node
		}
		out = append(out, fmt.Sprintf("%s %s %s: %s", e.Kind, name, e.What, e.Why))
	}
	return out
}
