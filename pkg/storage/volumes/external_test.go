package volumes

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestMissingExternalVolume(t *testing.T) {
	mounting := func(source string) api.ServiceSpec {
		return api.ServiceSpec{Name: "shop_db", Replicas: 2, Task: api.TaskSpec{Mounts: []api.Mount{{Type: api.MountVolume, Source: source, Target: "/data"}}}}
	}
	snap := &api.Snapshot{
		Cluster: &api.Cluster{Volumes: []api.VolumeCopy{{Volume: "lost", Node: "gone"}, {Volume: "forgotten", Node: "gone", Abandoned: true}}},
		Nodes: map[api.NodeID]*api.Node{
			"a":    {ID: "a", State: api.NodeReady, Info: api.NodeInfo{Volumes: []string{"orders", "part-2"}, SharedVolumes: []string{"of-a-driver"}}},
			"down": {ID: "down", State: api.NodeDown, Info: api.NodeInfo{Volumes: []string{"away"}}},
		},
		Services: map[api.ServiceID]*api.Service{"db": {ID: "db", Spec: mounting("deployed")}},
	}
	isRefused := func(source string) bool {
		req := &api.DeployRequest{Services: []api.ServiceSpec{mounting(source)}, ExternalVolumes: []string{source}}
		return len(judgeExternals(snap, newExternals(snap, req), map[api.NodeID][]api.MadeVolume{"a": {{Name: "just-created"}}})) > 0
	}
	for source, want := range map[string]bool{
		"oders": true, "forgotten": true, "prat-{{.Task.Slot}}": true,
		"orders": false, "of-a-driver": false, "away": false, "lost": false, "deployed": false, "just-created": false, "part-{{.Task.Slot}}": false,
	} {
		if got := isRefused(source); got != want {
			t.Errorf("%s: refused is %v", source, got)
		}
	}
	snap.Nodes["a"].Info.MoreVolumes = true
	if isRefused("oders") {
		t.Error("refused, although a driver has not listed its volumes")
	}
}
