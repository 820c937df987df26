package services

import (
	"net/netip"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// A service that moves to a new network can be found at once by existing tasks, since a new
// network already has its number.
func TestMovedServiceIsFound(t *testing.T) {
	snap := state()
	addr := netip.MustParseAddr("10.128.1.1")
	snap.Services["web"].VIP = netip.MustParseAddr("10.128.0.2")
	snap.Nodes = map[api.NodeID]*api.Node{"a": {ID: "a", Addr: netip.MustParseAddr("192.0.2.1"), State: api.NodeReady}}
	snap.Tasks = map[api.TaskID]*api.Task{"1": {ID: "1", ServiceID: "web", NodeID: "a", Networks: []api.NetworkID{"net"},
		Endpoint: api.Endpoint{Addr: addr, State: api.EndpointReady}}}
	moved := spec("blog_web", 8080)
	moved.Networks = []string{"blog_back"}
	changes, _, err := planDeploy(snap, &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{moved}, Networks: []api.NetworkSpec{{Name: "blog_back"}}}, ids(), time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	zone := network.Names(snap.With(changes), "a")
	for _, number := range zone.Clients[addr].Networks {
		if len(zone.Names[number]["blog_web"]) > 0 {
			return
		}
	}
	t.Errorf("the task does not find the service: %+v", zone)
}
