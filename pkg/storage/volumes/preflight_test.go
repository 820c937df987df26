package volumes

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// For a node that does not answer, the state has the options of its volumes.
func TestVolumeOptionsOfASilentNode(t *testing.T) {
	share := api.Mount{Type: api.MountVolume, Source: "blog_share", Target: "/data", DriverOptions: options{"size": "1g"}}
	snap := &api.Snapshot{Cluster: &api.Cluster{}}
	snap.Nodes = map[api.NodeID]*api.Node{"n1": {ID: "n1", Hostname: "n1", State: api.NodeDown}, "n2": {ID: "n2", Hostname: "n2", State: api.NodeReady}}
	snap.Tasks = map[api.TaskID]*api.Task{"t": {ID: "t", NodeID: "n1", Stack: "blog", Spec: api.TaskSpec{Mounts: []api.Mount{share}}}}
	next := api.ServiceSpec{Name: "blog_web", Mode: api.ModeReplicated, Replicas: 2}
	for size, want := range map[string][]string{"1g": nil, "2g": {"volume blog_share exists on n1 with other options, which cannot change: its size is 1g, the file says 2g. " +
		"Choose another volume name in the file. Or remove the services that use the volume, and then remove it there with its data: docker volume rm blog_share"}} {
		share.DriverOptions = options{"size": size}
		next.Task.Mounts = []api.Mount{share}
		got := judgeVolumes(snap, "blog", volumeUses(snap, &next, nil), nil)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("with size %s (-want +got):\n%s", size, diff)
		}
	}
}
