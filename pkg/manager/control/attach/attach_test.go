package attach

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A user names a task or a service, with or without the stack.
func TestFindRunning(t *testing.T) {
	task := func(id api.TaskID, service string, slot int, state api.TaskState) *api.Task {
		return &api.Task{ID: id, ServiceID: api.ServiceID(service), ServiceName: service, Slot: slot, NodeID: "n1", Desired: api.DesiredRun,
			Status: api.TaskStatus{State: state, Message: map[bool]string{true: "exited with code 1"}[state.Terminal()]}}
	}
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"n1": {ID: "n1", Hostname: "one"}, "n2": {ID: "n2", Hostname: "two", State: api.NodeDown}}}
	for _, svc := range []*api.Service{
		{ID: "blog_web", Stack: "blog"}, {ID: "blog_db", Stack: "blog"}, {ID: "shop_db", Stack: "shop"}, {ID: "shop_idle", Stack: "shop"}, {ID: "shop_log", Stack: "shop"},
	} {
		svc.Spec.Name = string(svc.ID)
		snap = snap.With([]api.Change{{Service: svc}})
	}
	global := task("g1", "shop_log", 0, api.TaskRunning)
	lost := task("l1", "shop_log", 0, api.TaskRunning)
	lost.NodeID = "n2"
	for _, t := range []*api.Task{
		task("w1", "blog_web", 1, api.TaskFailed), task("w2", "blog_web", 2, api.TaskStarting), task("w3", "blog_web", 3, api.TaskRunning),
		task("d1", "blog_db", 1, api.TaskRunning), task("d2", "shop_db", 1, api.TaskPreparing), global, lost,
	} {
		snap = snap.With([]api.Change{{Task: t}})
	}
	for ref, want := range map[string]string{
		"blog_web": "w3", "web": "w3", "blog_web.2": "w2", "web.2": "w2", "w3": "w3", "w": "an ID that starts with", "shop_log": "g1", "log.one": "g1",
		"web.1": "task blog_web.1 has ended: exited with code 1", "blog_db.1": "d1", "shop_db.1": "does not run yet, it is preparing",
		"db": "2 stacks have a service", "db.1": "2 stacks have a service", "shop_idle": "has no running task", "log.two": "its node two is down",
		"nobody": "no task or service is called", "web.9": "no task or service is called", "": "name a task or a service",
	} {
		found, err := findRunning(snap, ref)
		switch {
		case err != nil && !strings.Contains(err.Error(), want):
			t.Errorf("%q: %v, want %s", ref, err, want)
		case err == nil && string(found.ID) != want:
			t.Errorf("%q: found %s, want %s", ref, found.ID, want)
		}
	}
}

// Files are copied from the task of a service that has ended last, if it had a container.
func TestFindEnded(t *testing.T) {
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"n1": {ID: "n1"}, "n2": {ID: "n2", Hostname: "two", State: api.NodeDown}}}
	snap = snap.With([]api.Change{{Service: &api.Service{ID: "ci", Spec: api.ServiceSpec{Name: "ci"}}}})
	for i, t := range []*api.Task{
		{ID: "lost", NodeID: "n2", Status: api.TaskStatus{State: api.TaskComplete, ContainerID: "c"}},
		{ID: "earlier", NodeID: "n1", Status: api.TaskStatus{State: api.TaskComplete, ContainerID: "c"}},
		{ID: "last", NodeID: "n1", Status: api.TaskStatus{State: api.TaskFailed, ContainerID: "c"}},
		{ID: "rejected", NodeID: "n1", Status: api.TaskStatus{State: api.TaskRejected}},
	} {
		t.ServiceID, t.ServiceName, t.Slot, t.Status.At = "ci", "ci", i+1, time.Unix(int64(i), 0)
		snap = snap.With([]api.Change{{Task: t}})
	}
	for ref, want := range map[string]string{"ci": "last", "ci.2": "earlier", "ci.1": "its node two is down", "ci.4": "not running"} {
		found, err := findEnded(snap, ref, errors.New("not running"))
		if err != nil && !strings.Contains(err.Error(), want) || err == nil && string(found.ID) != want {
			t.Errorf("%q: %+v, %v, want %s", ref, found, err, want)
		}
	}
}
