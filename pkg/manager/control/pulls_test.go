package control

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// The pin of a registry's image has no ID, also after a second deploy. Nodes find the image by its digest.
func TestRegistryImageHasSources(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	manager, worker := g.leader(t), g.start(t, api.RoleWorker)
	g.setManagers(g.managers[:1])
	g.addWorker(t, worker)
	manager.registry.Store(true)
	web := spec("blog_web")
	web.Placement.Constraints = []api.Constraint{{Key: "node.role", Op: api.OpEqual, Value: "worker"}}
	for range 2 {
		if _, err := manager.Services.Deploy(onSocket(deadline(t)), &api.DeployRequest{Stack: "blog", Resolve: api.ResolveAlways, Services: []api.ServiceSpec{web}}); err != nil {
			t.Fatal(err)
		}
		manager.image.Store(&api.ImageStatus{Present: true, ID: "sha256:id", Digest: "sha256:1"})
	}
	manager.registry.Store(false)
	until(t, "the worker is told to copy from the manager", func() error {
		for _, task := range manager.Replica.Snapshot().Tasks {
			sources, err := manager.Images.ImageSources(onSocket(deadline(t)), &api.ImageSourcesRequest{Node: worker.node.ID, Task: task.ID, Digest: task.Spec.Pin.Digest, PullFailed: true})
			if err != nil || sources.ID == "sha256:id" && len(sources.Nodes) == 1 {
				return err
			}
		}
		return api.ErrImageNotHere
	})
}
