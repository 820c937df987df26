package network

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func setList(view *api.Snapshot, name string, ranges ...string) []api.Change {
	changes, err := ListRecords.Put(view, name, &AddressList{Ranges: prefixes(ranges...)})
	if err != nil {
		panic(err)
	}
	return changes
}

// A plan has the lists that its node's rules use, and no others.
func TestListsInAPlan(t *testing.T) {
	view := blog()
	view.Cluster.HTTP = &api.HTTPSettings{TrustedLists: []api.ListName{"cdn"}, TrustedServices: []api.ServiceID{"db"}}
	for i, name := range []string{"cdn", "germany", "office", "partners", "unused"} {
		view = view.With(setList(view, name, fmt.Sprintf("198.51.%d.0/24", i)))
	}
	if rules := Plan(view, "a", nil, nil).Rules; rules.Lists != nil || rules.Internet.Ranges != nil {
		t.Errorf("without rules, the plan has %v and %v", rules.Lists, rules.Internet)
	}
	web, https := view.Services["web"], api.PortRange{First: 443, Last: 443, Protocol: api.TCP}
	web.Ports[0].Allow, web.Ports[0].Limit, web.Spec.Exempt = "list:germany,list:missing", api.Rate{Count: 6, Per: time.Minute}, "list:office"
	web.Spec.Reach = &api.Reach{Targets: []api.Target{{Host: "list:partners", Ports: https}, {Host: api.InternetHost, Internet: true}}}
	view.Services["other"] = &api.Service{ID: "other", VIP: ip("10.128.0.4"), Spec: api.ServiceSpec{Name: api.InternetHost}}

	rules := Plan(view, "a", nil, nil).Rules
	want := map[api.ListName][]netip.Prefix{
		"cdn": prefixes("198.51.0.0/24"), "germany": prefixes("198.51.1.0/24"), "office": prefixes("198.51.2.0/24"),
		"partners": prefixes("198.51.3.0/24"), "missing": nil,
	}
	if diff := cmp.Diff(want, rules.Lists, byValue); diff != "" {
		t.Errorf("lists (-want +got):\n%s", diff)
	}
	reach := &api.PlanReach{
		ID: "web", Service: "blog_Web", Tasks: []netip.Addr{ip("10.128.0.12"), ip("10.128.0.15")}, Ranges: map[netip.Prefix][]api.PortRange{},
		Lists: map[api.ListName][]api.PortRange{"partners": {https}}, Internet: []api.PortRange{{}},
	}
	if diff := cmp.Diff([]*api.PlanReach{reach}, rules.Reaches, byValue); diff != "" {
		t.Errorf("reaches (-want +got):\n%s", diff)
	}
	if !anyContains(rules.Trusted, ip("10.128.0.20")) || len(rules.TrustedLists) != 1 {
		t.Errorf("the trusted proxies are %v and %v", rules.Trusted, rules.TrustedLists)
	}
	if !OnInternet(rules.Internet, ip("192.0.2.21")) || OnInternet(rules.Internet, view.Nodes["b"].Addr) {
		t.Errorf("the internet is %v", rules.Internet)
	}
}

func TestLimitOfOnePort(t *testing.T) {
	view, own, shared := blog(), api.Rate{Count: 6, Per: time.Minute}, api.Rate{Count: 20, Per: time.Second}
	web := view.Services["web"]
	web.Ports[0].Limit, web.Spec.Exempt = own, "192.0.2.0/24"
	limits := func() (list []string) {
		for _, f := range Plan(view, "a", nil, nil).Frontends {
			if f.Limit != (api.Rate{}) || f.Exempt != "" {
				list = append(list, fmt.Sprint(f.Port, f.Limit, f.OwnLimit, " ", f.Exempt))
			}
		}
		return list
	}
	if diff := cmp.Diff([]string{"8080 6/m true 192.0.2.0/24"}, limits()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	web.Spec.Connections = shared
	if diff := cmp.Diff([]string{"8080 6/m true 192.0.2.0/24", "9000 20/s false 192.0.2.0/24", "53 20/s false 192.0.2.0/24"}, limits()); diff != "" {
		t.Errorf("with the service's limit (-want +got):\n%s", diff)
	}
}

// A whole plan does not decode an unchanged list again, also after the change of another list.
func TestAListKeepsItsSlice(t *testing.T) {
	view := blog()
	view.Services["web"].Ports[0].Allow = "list:germany,list:office"
	view = view.With(setList(view, "germany", "198.51.100.0/24"))
	var planner Planner
	before, _ := planner.Plan(Input{View: view, Node: "a"})
	after, _ := planner.Plan(Input{View: view.With(setList(view, "office", "192.0.2.0/24")), Node: "a"})
	if lists := after.Plan.Rules.Lists; len(lists["office"]) != 1 || &lists["germany"][0] != &before.Plan.Rules.Lists["germany"][0] {
		t.Errorf("the lists are %v, or germany was decoded again", lists)
	}
}

func TestPublicRanges(t *testing.T) {
	view := blog().With([]api.Change{{Record: &api.Record{Kind: FloatingKind, ID: "203.0.113.200"}}})
	held := prefixes(
		"127.0.0.1/8", "10.0.0.2/24", "100.64.0.1/32", "203.0.113.5/24", "203.0.113.200/32",
		"::1/128", "fe80::1/64", "fd00::1/64", "2001:db8:1::1/64", "2001:db8:1::2/64", "2001:db8:2::1/48", "2001:db8:3::1/128",
	)
	want := prefixes("203.0.113.5/32", "2001:db8:1::/64", "2001:db8:2::/64", "2001:db8:3::1/128")
	if diff := cmp.Diff(want, PublicRanges(view, held), byValue); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A worker's report must not take the internet away from the tasks of all nodes.
func TestInternetIgnoresWideRangesOfANode(t *testing.T) {
	view := blog()
	view.Nodes["a"].Info.PublicRanges = prefixes("128.0.0.0/1", "2000::/3", "203.0.113.5/32", "2001:db8:1::/64")
	internet := Internet(view)
	for text, want := range map[string]bool{"198.51.100.1": true, "2001:db8:2::1": true, "203.0.113.5": false, "2001:db8:1::9": false} {
		if got := OnInternet(internet, netip.MustParseAddr(text)); got != want {
			t.Errorf("%s is on the internet: %v, want %v", text, got, want)
		}
	}
}
