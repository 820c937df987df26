package home

import (
	"fmt"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// The leader plans after each change. No task here is a database, but each has an empty volume, and a directory that holds it.
func BenchmarkStep(b *testing.B) {
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"n": {ID: "n"}}, Services: map[api.ServiceID]*api.Service{}, Tasks: map[api.TaskID]*api.Task{}}
	spec := api.TaskSpec{Image: "registry.example.com/team/web:1.2.3", Mounts: []api.Mount{
		{Type: api.MountVolume, Source: "uploads", Target: "/srv/uploads"}, {Type: api.MountBind, Source: "/etc/app", Target: "/etc/app"},
	}}
	for i := range 5000 {
		name := fmt.Sprint("s", i)
		snap.Services[api.ServiceID(name)] = &api.Service{ID: api.ServiceID(name), Spec: api.ServiceSpec{Name: name, Mode: api.ModeReplicated, Replicas: 1, Task: spec}}
		snap.Tasks[api.TaskID(name)] = &api.Task{
			ServiceID: api.ServiceID(name), NodeID: "n", Slot: 1, Spec: spec,
			Status: api.TaskStatus{State: api.TaskRunning, Files: api.VolumeFiles{Empty: "/srv/uploads"}},
		}
	}
	snap = snap.With(Step(snap))
	for b.Loop() {
		Step(snap)
	}
}
