package network

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A service in the nodes' network has its nodes' addresses, on its stack's networks with access to
// them. The data plane knows nothing of it.
func TestServiceInTheNodesNetwork(t *testing.T) {
	snap := blog()
	before := Plan(snap, "a", nil, nil)
	for _, n := range snap.Networks {
		n.Stack = "blog"
	}
	snap.Networks["other"] = &api.Network{ID: "other", Name: "other", Stack: "other", Number: 3}
	snap.Services["exporter"] = &api.Service{ID: "exporter", Stack: "blog",
		Spec:  api.ServiceSpec{Name: "blog_Exporter", Alias: "Exporter", EndpointMode: api.EndpointNone, Task: api.TaskSpec{NetworkMode: api.NetworkHost}},
		Ports: []api.Port{{Published: 9100, Target: 9100, Protocol: api.TCP, Host: true}}}
	for _, task := range []*api.Task{
		task("e1", "exporter", "a", "", api.EndpointReady),
		task("e2", "exporter", "b", "", api.EndpointReady),
		task("e3", "exporter", "b", "", api.EndpointDraining),
		task("e4", "exporter", "c", "", api.EndpointReady), // on a node that is down
	} {
		snap.Tasks[task.ID] = task
	}
	nodes := ips("192.0.2.20", "192.0.2.30")
	want := []*api.Named{{Service: "exporter", Name: "blog_exporter", Stack: "blog", Addrs: nodes, Tasks: nodes}}
	names := Names(snap, "a").Names
	for _, name := range []string{"exporter", "blog_exporter"} {
		if diff := cmp.Diff(want, names[2][name], byValue); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		for _, network := range []uint32{1, 3} { // internal, another stack's
			if addrs, found := names[network][name]; found {
				t.Errorf("%s on network %d: %v", name, network, addrs)
			}
		}
	}
	if diff := cmp.Diff(before, Plan(snap, "a", nil, nil), byValue); diff != "" {
		t.Errorf("the data plane's plan has changed:\n%s", diff)
	}
}
