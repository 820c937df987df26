package routing

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

var plain = cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})

// doorView has two nodes, a service with routes and three tasks, its server for passwords, and the front door.
func doorView() *api.Snapshot {
	addr := netip.MustParseAddr
	task := func(id api.TaskID, service api.ServiceID, node api.NodeID, at string, state api.EndpointState) *api.Task {
		return &api.Task{ID: id, ServiceID: service, NodeID: node, Desired: api.DesiredRun, SpecVersion: 2,
			Status: api.TaskStatus{State: api.TaskRunning}, Endpoint: api.Endpoint{Addr: addr(at), State: state}}
	}
	old := task("old", "web", "n2", "10.0.0.1", api.EndpointDraining)
	old.SpecVersion = 1
	door := task("door", "door", "n1", "10.0.0.9", api.EndpointReady)
	door.Spec.Door = true
	return (&api.Snapshot{Index: 7}).With([]api.Change{
		{Cluster: &api.Cluster{HTTP: &api.HTTPSettings{Thumbprint: "print"}}},
		{Node: &api.Node{ID: "n1", Addr: addr("192.0.2.1"), State: api.NodeReady}},
		{Node: &api.Node{ID: "n2", Addr: addr("192.0.2.2"), State: api.NodeReady, Labels: map[string]string{api.WeightLabel: "4"}}},
		{Network: &api.Network{ID: "a", Name: "shop_default", Number: 1}},
		{Network: &api.Network{ID: "b", Name: "other_default", Number: 2}},
		{Service: &api.Service{ID: "web", Stack: "shop", SpecVersion: 2,
			Past: []api.PastPorts{{SpecVersion: 1, HTTP: []api.HTTPRoute{{Host: "shop.example.com", Port: 8000}}}},
			Spec: api.ServiceSpec{Name: "shop_web", Alias: "web", Networks: []string{"shop_default"}, HTTP: []api.HTTPRoute{
				{Host: "shop.example.com", Port: 9000}, {Host: "shop.example.com", Path: "/api", Port: 9000, ForwardAuth: &api.ForwardAuth{URL: "http://auth:1/check"}}}}}},
		{Service: &api.Service{ID: "auth", Stack: "shop", Spec: api.ServiceSpec{Name: "shop_auth", Alias: "auth", Networks: []string{"shop_default"}}}},
		{Service: &api.Service{ID: "auth2", Stack: "other", Spec: api.ServiceSpec{Name: "other_auth", Alias: "auth", Networks: []string{"other_default"}}}},
		{Service: &api.Service{ID: "door", Spec: api.ServiceSpec{Name: api.DoorServiceName, Task: api.TaskSpec{Door: true}}}},
		{Task: old}, {Task: task("here", "web", "n1", "10.0.0.2", api.EndpointReady)}, {Task: task("there", "web", "n2", "10.0.0.3", api.EndpointReady)},
		{Task: task("starts", "web", "n2", "10.0.0.4", api.EndpointPending)}, {Task: door},
	})
}

func TestDoorPlan(t *testing.T) {
	view := doorView()
	auth := &api.ForwardAuth{URL: "http://shop_auth:1/check"}
	want := &api.DoorPlan{
		Version: api.Version{Index: 7}, Thumbprint: "print",
		Routes: []api.DoorRoute{
			{HTTPRoute: api.HTTPRoute{Host: "shop.example.com", Path: "/api", Port: 9000, ForwardAuth: auth}, Service: "shop_web"},
			{HTTPRoute: api.HTTPRoute{Host: "shop.example.com", Port: 9000}, Service: "shop_web"},
		},
		Services: []api.DoorService{{Name: "shop_web", Updating: true, Backends: []api.DoorBackend{
			{Task: "old", Addr: netip.MustParseAddr("10.0.0.1"), Draining: true, Ports: map[uint16]uint16{9000: 8000}, Node: "n2", Weight: 4},
			{Task: "here", Addr: netip.MustParseAddr("10.0.0.2"), Here: true, Node: "n1", Weight: 1},
			{Task: "there", Addr: netip.MustParseAddr("10.0.0.3"), Node: "n2", Weight: 4},
		}}},
	}
	if diff := cmp.Diff(want, new(Planner).Plan(view, "n1", nil), plain); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	suspected := new(Planner).Plan(view, "n1", map[api.NodeID]bool{"n2": true})
	if b := suspected.Services[0].Backends; !b[2].Draining || b[1].Draining {
		t.Errorf("with a suspected node: %+v", b)
	}
}

// Requests of a route without a port go to the one that the task's image exposes. It may be another one in each
// version of the service.
func TestDoorPortOfTheImage(t *testing.T) {
	for _, tt := range []struct {
		name          string
		past, present uint16            // ports of the route
		old, here     map[uint16]uint16 // old exposes 3000, here 5000; there exposes nothing
		there         map[uint16]uint16
	}{
		{"never a port", 0, 0, map[uint16]uint16{0: 3000}, map[uint16]uint16{0: 5000}, map[uint16]uint16{0: 80}},
		{"no port any more", 8000, 0, map[uint16]uint16{0: 8000}, map[uint16]uint16{0: 5000}, map[uint16]uint16{0: 80}},
		{"a port now", 0, 9000, map[uint16]uint16{9000: 3000}, nil, nil},
	} {
		view := doorView()
		web := *view.Services["web"]
		web.Past = []api.PastPorts{{SpecVersion: 1, HTTP: []api.HTTPRoute{{Host: "shop.example.com", Port: tt.past}}}}
		web.Spec.HTTP = []api.HTTPRoute{{Host: "shop.example.com", Port: tt.present}}
		old, here := *view.Tasks["old"], *view.Tasks["here"]
		old.Status.ExposedPort, here.Status.ExposedPort = 3000, 5000
		plan := new(Planner).Plan(view.With([]api.Change{{Service: &web}, {Task: &old}, {Task: &here}}), "n1", nil)
		var got []map[uint16]uint16
		for _, b := range plan.Services[0].Backends {
			got = append(got, b.Ports)
		}
		if diff := cmp.Diff([]map[uint16]uint16{tt.old, tt.here, tt.there}, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}

// A server for logins may have a stack of its own, on a common network.
func TestForwardAuthOfOtherStack(t *testing.T) {
	view := doorView()
	web, login := *view.Services["web"], *view.Services["auth2"]
	web.Spec.Networks, login.Spec.Networks = []string{"shop_default", "proxy"}, []string{"other_default", "proxy"}
	view = view.With([]api.Change{{Service: &web}, {Service: &login}})
	asked := func() string { return new(Planner).Plan(view, "n1", nil).Routes[0].ForwardAuth.URL }
	if got := asked(); got != "http://shop_auth:1/check" {
		t.Errorf("with one in the same stack: %s", got)
	}
	view = view.With([]api.Change{{Service: view.Services["auth"], Delete: true}})
	if got := asked(); got != "http://other_auth:1/check" {
		t.Errorf("with one in another stack: %s", got)
	}
}

// An alias of another stack on a common network does not take the place of a server's full name.
func TestAliasHidesNoFullName(t *testing.T) {
	view := doorView()
	web, other := *view.Services["web"], *view.Services["auth2"]
	web.Spec.Networks, other.Spec.Networks = []string{"proxy", "shop_default"}, []string{"proxy"}
	web.Spec.HTTP = []api.HTTPRoute{{Host: "shop.example.com", ForwardAuth: &api.ForwardAuth{URL: "http://shop_auth/check"}}}
	other.Spec.Alias = "shop_auth"
	view = view.With([]api.Change{{Service: &web}, {Service: &other}})
	if got := new(Planner).Plan(view, "n1", nil).Routes[0].ForwardAuth.URL; got != "http://shop_auth/check" {
		t.Errorf("the route asks %s", got)
	}
}

// The front door reaches the tasks of services with routes, and only those.
func TestDoorNetworks(t *testing.T) {
	view := doorView()
	networks := func() (list []uint32) {
		for _, e := range network.Plan(view, "n1", nil, nil).Endpoints {
			if e.Addr == netip.MustParseAddr("10.0.0.9") {
				return e.Networks
			}
		}
		return nil
	}
	if diff := cmp.Diff([]uint32{1}, networks()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	next := *view.Services["auth2"]
	next.Spec.HTTP = []api.HTTPRoute{{Host: "x.example.com", Port: 80}}
	view = view.With([]api.Change{{Service: &next}})
	if diff := cmp.Diff([]uint32{1, 2}, networks()); diff != "" {
		t.Errorf("with another route (-want +got):\n%s", diff)
	}
	moved := *view.Services["auth2"]
	moved.Spec.Networks = nil
	old := api.Task{ID: "old", ServiceID: "auth2", Networks: []api.NetworkID{networkNumbered(view, 2)}}
	view = view.With([]api.Change{{Service: &moved}, {Task: &old}})
	if diff := cmp.Diff([]uint32{1, 2}, networks()); diff != "" {
		t.Errorf("after a move of the service, with an old task (-want +got):\n%s", diff)
	}
}

func networkNumbered(view *api.Snapshot, number uint32) api.NetworkID {
	for id, n := range view.Networks {
		if n.Number == number {
			return id
		}
	}
	return ""
}

// A plan shares what did not change, and is still what a new planner makes.
func TestDoorsReuse(t *testing.T) {
	view, planner := doorView(), new(Planner)
	first := planner.Plan(view, "n1", nil)
	ready := *view.Tasks["starts"]
	ready.Endpoint.State = api.EndpointReady
	view = view.With([]api.Change{{Task: &ready}})
	second := planner.Plan(view, "n1", nil)
	if &first.Routes[0] != &second.Routes[0] {
		t.Error("the routes were planned again")
	}
	web := *view.Services["web"]
	web.Spec.HTTP = []api.HTTPRoute{{Host: "new.example.com", Port: 1}}
	for _, change := range []api.Change{{Service: &web}, {Service: &web, Delete: true}} {
		view = view.With([]api.Change{change})
		if diff := cmp.Diff(new(Planner).Plan(view, "n1", nil), planner.Plan(view, "n1", nil), plain, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("(-new planner +same planner):\n%s", diff)
		}
	}
}

// With 5,000 names, a task's change costs little.
func BenchmarkDoorPlan(b *testing.B) {
	view := doorView()
	web := *view.Services["web"]
	web.Spec.HTTP = nil
	for i := range 5000 {
		web.Spec.HTTP = append(web.Spec.HTTP, api.HTTPRoute{Host: fmt.Sprintf("%d.example.com", i), Port: 80})
	}
	view = view.With([]api.Change{{Service: &web}})
	planner := new(Planner)
	planner.Plan(view, "n1", nil)
	for i := 0; b.Loop(); i++ {
		task := *view.Tasks["here"]
		task.Endpoint.State = []api.EndpointState{api.EndpointReady, api.EndpointDraining}[i%2]
		task.CreatedAt = time.Unix(int64(i), 0)
		planner.Plan(view.With([]api.Change{{Task: &task}}), "n1", nil)
	}
}
