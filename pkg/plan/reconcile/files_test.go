package reconcile

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A stack's file stays while a service's current or previous spec uses it, or a task that has not
// ended. Routes use the newest version.
func TestUnusedFiles(t *testing.T) {
	with := func(id api.FileID) api.TaskSpec { return api.TaskSpec{Files: []api.FileRef{{ID: id}}} }
	snap := &api.Snapshot{
		Files: map[api.FileID]*api.File{},
		Services: map[api.ServiceID]*api.Service{"s": {ID: "s",
			Spec: api.ServiceSpec{Task: with("of the spec")}, Previous: &api.ServiceSpec{Task: with("of the previous spec")}}},
		Tasks: map[api.TaskID]*api.Task{
			"a": {ID: "a", Spec: with("of a running task"), Status: api.TaskStatus{State: api.TaskRunning}},
			"b": {ID: "b", Spec: with("of an ended task"), Status: api.TaskStatus{State: api.TaskShutdown}},
		},
	}
	for _, id := range []api.FileID{"of the spec", "of the previous spec", "of a running task", "of an ended task", "unused"} {
		snap.Files[id] = &api.File{ID: id, Stack: "blog", Data: []byte("x"), Meta: api.Meta{Modified: 7}}
	}
	snap.Files["of a user"] = &api.File{ID: "of a user"}
	for id, created := range map[api.FileID]api.Index{"of a route, old": 3, "of a route, new": 4} {
		snap.Files[id] = &api.File{ID: id, Class: api.ClassSecret, Name: "blog_users", Stack: "blog", Meta: api.Meta{Created: created, Modified: 7}}
	}
	snap.Services["r"] = &api.Service{ID: "r", Previous: &api.ServiceSpec{HTTP: []api.HTTPRoute{{Host: "blog.example.com", Auth: "blog_users"}}}}
	want := []api.Change{
		{File: &api.File{ID: "of a route, old", Meta: api.Meta{Created: 3, Modified: 7}}, Delete: true},
		{File: &api.File{ID: "of an ended task", Meta: api.Meta{Modified: 7}}, Delete: true},
		{File: &api.File{ID: "unused", Meta: api.Meta{Modified: 7}}, Delete: true},
	}
	if diff := cmp.Diff(want, unusedFiles(snap)); diff != "" {
		t.Errorf("removed (-want +got):\n%s", diff)
	}
}
