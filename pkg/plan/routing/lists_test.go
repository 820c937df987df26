package routing

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

func withList(t *testing.T, view *api.Snapshot, name string, list network.AddressList) *api.Snapshot {
	t.Helper()
	changes, err := network.ListRecords.Put(view, name, &list)
	if err != nil {
		t.Fatal(err)
	}
	return view.With(changes)
}

func ranges(text api.Sources) []netip.Prefix { return text.Ranges() }

func tunnelTask(id api.TaskID, service api.ServiceID, addr string, state api.EndpointState) api.Change {
	return api.Change{Task: &api.Task{ID: id, ServiceID: service, NodeID: "n2", Endpoint: api.Endpoint{Addr: netip.MustParseAddr(addr), State: state}}}
}

func TestPlanHasTheListsInUse(t *testing.T) {
	view := doorView()
	web := *view.Services["web"]
	web.Spec.Exempt = "list:office"
	web.Spec.HTTP = []api.HTTPRoute{{Host: "shop.example.com", AllowLists: []api.ListName{"country", "missing"}, Via: "list:cdn"}}
	settings := &api.HTTPSettings{TrustedLists: []api.ListName{"balancers"}, TrustedServices: []api.ServiceID{"auth"}}
	view = view.With([]api.Change{{Service: &web}, {Cluster: &api.Cluster{Pool: "10.0.0.0/24", HTTP: settings}}})
	want := map[api.ListName][]netip.Prefix{
		"office": ranges("192.0.2.8/29"), "country": ranges("198.18.0.0/15"), "cdn": ranges("198.51.100.0/28"), "balancers": ranges("192.0.2.99"),
	}
	for name, content := range want {
		view = withList(t, view, string(name), network.AddressList{Ranges: content})
	}
	view = withList(t, view, "banned", network.AddressList{Ranges: ranges("203.0.113.0/24"), Blocked: true})
	var p Planner
	first := p.Plan(view, "n1", nil)
	got := []any{first.Lists, first.TrustedLists, first.Routes[0].Exempt, first.Blocked}
	if diff := cmp.Diff([]any{want, settings.TrustedLists, web.Spec.Exempt, ranges("203.0.113.0/24")}, got, plain); diff != "" {
		t.Fatalf("(-want +got):\n%s", diff)
	}

	view = view.With([]api.Change{tunnelTask("new", "auth", "10.0.0.20", api.EndpointPending)})
	view = withList(t, view, "cdn", network.AddressList{Ranges: ranges("198.51.100.16/28")})
	next := p.Plan(view, "n1", nil)
	for name := range want {
		if kept := &next.Lists[name][0] == &first.Lists[name][0]; kept != (name != "cdn") {
			t.Errorf("the list %s has kept its slice: %v", name, kept)
		}
	}
	if &next.Blocked[0] != &first.Blocked[0] {
		t.Error("a new task has renewed the blocks")
	}
}

func TestTrustFollowsAServicesTasks(t *testing.T) {
	const addr = "10.0.0.20"
	tunnel := &api.Service{ID: "tunnel", Spec: api.ServiceSpec{Name: "tun_tunnel"}}
	cluster := &api.Cluster{ID: "c", HTTP: &api.HTTPSettings{TrustedServices: []api.ServiceID{"tunnel"}}}
	view := doorView().With([]api.Change{{Service: tunnel}, {Cluster: cluster}})
	both := ranges(api.Sources(addr + "," + api.Address6(api.Pool6("c"), netip.MustParseAddr(addr)).String()))
	var p Planner
	for _, step := range []struct {
		name    string
		changes []api.Change
		want    []netip.Prefix
	}{
		{"before its start", []api.Change{tunnelTask("a", "tunnel", addr, api.EndpointPending)}, both},
		{"while it stops", []api.Change{tunnelTask("a", "tunnel", addr, api.EndpointDraining)}, both},
		{"another task has its address", []api.Change{tunnelTask("a", "tunnel", addr, api.EndpointGone), tunnelTask("b", "auth", addr, api.EndpointReady)}, nil},
		{"the next task", []api.Change{tunnelTask("b", "auth", addr, api.EndpointGone), tunnelTask("c", "tunnel", addr, api.EndpointReady)}, both},
		{"the service is removed", []api.Change{{Service: tunnel, Delete: true}}, nil},
		{"a later service has its name", []api.Change{{Service: &api.Service{ID: "later", Spec: tunnel.Spec}}, tunnelTask("d", "later", "10.0.0.21", api.EndpointReady)}, nil},
	} {
		view = view.With(step.changes)
		if diff := cmp.Diff(step.want, p.Plan(view, "n1", nil).TrustedProxies, plain); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.name, diff)
		}
	}
}
