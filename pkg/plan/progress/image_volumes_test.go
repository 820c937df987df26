package progress

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// The version before has an anonymous volume, and the new image declares none.
func TestNewImageLeavesItsFiles(t *testing.T) {
	declared := func(target string) []api.Mount { return []api.Mount{{Type: api.MountVolume, Target: target}} }
	for name, tt := range map[string]struct {
		image, target string
		mounts        []api.Mount
		isEmpty       bool
		fails         bool
	}{
		"a database":                     {image: "postgres:18", target: "/var/lib/postgresql/data", fails: true},
		"a database, also in the file":   {image: "postgres:18", target: "/var/lib/postgresql/data", mounts: declared("/var/lib/postgresql/data"), fails: true},
		"another program":                {image: "wiki:2", target: "/app/uploads", fails: true},
		"a volume without files":         {image: "wiki:2", target: "/app/uploads", isEmpty: true},
		"temporary files":                {image: "wiki:2", target: "/tmp"},
		"a cache":                        {image: "wiki:2", target: "/var/cache/wiki"},
		"a volume that the file has cut": {image: "wiki:2", target: "/app/node_modules", mounts: declared("/app/node_modules")},
	} {
		old := &api.Task{ID: "old", ServiceID: "web", Slot: 1, SpecVersion: 4, Desired: api.DesiredRemove, ReadySince: t0}
		old.Spec.Mounts, old.Status = tt.mounts, api.TaskStatus{State: api.TaskShutdown, AnonymousVolumes: tt.target}
		if tt.isEmpty {
			old.Status.Files.Empty = api.MountPoints(tt.target)
		}
		next := &api.Task{ID: "next", ServiceID: "web", Slot: 1, SpecVersion: 5, Desired: api.DesiredRun, ReadySince: t0}
		next.Status.State = api.TaskRunning
		snap := state(old, next)
		svc := snap.Services["web"]
		svc.Spec.Task.Image, svc.Update = tt.image, update(api.UpdateCompleted)

		var f facts
		NewView(snap, snap.Index, t0).noteUseless(&f, svc)
		if fails := f.misplaced != nil; fails != tt.fails {
			t.Errorf("%s: the flaw is %+v", name, f.misplaced)
		}
	}
}
