package network

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func reachFor(t *testing.T, entries ...string) *api.Reach {
	reach := &api.Reach{}
	for _, text := range entries {
		target, err := api.ParseTarget(text)
		if err != nil {
			t.Fatal(err)
		}
		reach.Targets = append(reach.Targets, target)
	}
	return reach
}

func TestReachOfAService(t *testing.T) {
	view := blog()
	web, db := view.Services["web"], view.Services["db"]
	web.Meta, web.Stack, db.Stack = api.Meta{Created: 1, Modified: 1}, "blog", "blog"
	web.Spec.Reach = reachFor(t, "db:3306", "blog_db:53/udp", "gateway.lan:22", "192.0.2.0/24:443", "missing:80", "agent:9100")
	view.Tasks["w1"].Spec.Container = &api.ContainerOptions{ExtraHosts: []api.HostEntry{{Name: "Gateway.lan"}}}
	view.Services["other"] = &api.Service{ID: "other", Stack: "shop", VIP: ip("10.128.0.4"), Spec: api.ServiceSpec{Name: "shop_db", Alias: "db"}}
	view.Services["agent"] = &api.Service{ID: "agent", Stack: "blog", Spec: api.ServiceSpec{Name: "blog_agent", Alias: "agent", Task: api.TaskSpec{NetworkMode: api.NetworkHost}}}
	view.Tasks["h1"] = task("h1", "agent", "b", "", api.EndpointReady)

	port := func(n uint16, protocol api.Protocol) api.PortRange {
		return api.PortRange{First: n, Last: n, Protocol: protocol}
	}
	toDB, prefix := []api.PortRange{port(3306, api.TCP), port(53, api.UDP)}, netip.MustParsePrefix
	reach := &api.PlanReach{
		ID: "web", Service: "blog_Web", Tasks: []netip.Addr{ip("10.128.0.12"), ip("10.128.0.15")}, Names: reachFor(t, "gateway.lan:22").Targets,
		Ranges: map[netip.Prefix][]api.PortRange{
			prefix("10.128.0.3/32"): toDB, prefix("10.128.0.20/32"): toDB, prefix("192.0.2.0/24"): {port(443, api.TCP)},
			prefix("192.0.2.30/32"): {port(22, api.TCP)}, prefix("192.0.2.20/32"): {port(9100, api.TCP)},
		},
	}
	links := map[api.TaskID]int{"w1": 7, "w6": 8, "unknown": 9, "d1": 10}
	want := api.PlanRules{Reaches: []*api.PlanReach{reach}, Sealed: []int{9, 8}}
	if diff := cmp.Diff(want, Plan(view, "a", nil, links).Rules, byValue); diff != "" {
		t.Errorf("rules (-want +got):\n%s", diff)
	}
	clients := Names(view, "a").Clients
	if diff := cmp.Diff(reach, clients[ip("10.128.0.12")].Reach, byValue); diff != "" || clients[ip("10.128.0.20")].Reach != nil {
		t.Errorf("the name server's reach (-want +got):\n%s", diff)
	}

	removed := view.With(view.InStopOrder([]api.Change{{Service: web, Delete: true}}))
	if diff := cmp.Diff(want, Plan(removed, "a", nil, links).Rules, byValue); diff != "" {
		t.Errorf("while the tasks of the removed service stop (-want +got):\n%s", diff)
	}
	db.Spec.Reach = &api.Reach{}
	if got := Plan(view.With([]api.Change{{Service: web, Delete: true}}), "a", nil, links).Rules.Sealed; !cmp.Equal(got, want.Sealed) {
		t.Errorf("the service was removed while the node was taken for lost: sealed are %v, want %v", got, want.Sealed)
	}
	db.Spec.Reach, web.Spec.Task.Attended = nil, &api.Attended{}
	removed = view.With(view.InStopOrder([]api.Change{{Service: web, Delete: true}}))
	if diff := cmp.Diff(want, Plan(removed, "a", nil, links).Rules, byValue); diff != "" {
		t.Errorf("while the task of `orch run` stops (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(api.PlanRules{}, Plan(blog(), "a", nil, links).Rules); diff != "" {
		t.Errorf("without a reach (-want +got):\n%s", diff)
	}
}

func TestIsolatedRehearsal(t *testing.T) {
	view := blog()
	mark, err := api.Isolations.Put(&api.Snapshot{}, api.RehearsalName, &struct{}{})
	if err != nil {
		t.Fatal(err)
	}
	view = view.With(mark)
	plan := Plan(view, "a", nil, map[api.TaskID]int{"lost": 9})
	for _, e := range plan.Endpoints {
		if e.Outside {
			t.Errorf("%s may call the outside", e.Addr)
		}
	}
	for addr, client := range Names(view, "a").Clients {
		if !client.Inside {
			t.Errorf("%s may look up names outside", addr)
		}
	}
	if diff := cmp.Diff([]int{9}, plan.Rules.Sealed); diff != "" {
		t.Errorf("sealed interfaces (-want +got):\n%s", diff)
	}
}

func TestBlocklist(t *testing.T) {
	put := func(view *api.Snapshot, id, block string) *api.Snapshot {
		changes, err := BlockRecords.Put(view, id, &Blocks{netip.MustParsePrefix(block): 0})
		if err != nil {
			t.Fatal(err)
		}
		return view.With(changes)
	}
	var list Blocklist
	view := put(put(blog(), "1", "203.0.113.9/32"), "2", "2001:db8::/32")
	first := list.Of(view)
	if same := list.Of(view.With([]api.Change{{Task: view.Tasks["w1"], Delete: true}})); &same[0] != &first[0] {
		t.Error("another change has made a new list")
	}
	want := []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24"), netip.MustParsePrefix("2001:db8::/32")}
	if diff := cmp.Diff(want, list.Of(put(view, "1", "198.51.100.0/24")), byValue); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if left := list.Of(blog()); len(left) > 0 {
		t.Errorf("left without records: %v", left)
	}
}
