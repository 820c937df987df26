package ipam

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestExamine(t *testing.T) {
	ip := netip.MustParseAddr
	const vip, task, gone, removed, cursor, office = "10.128.0.2", "10.128.0.3", "10.128.0.4", "10.128.0.5", "10.128.0.9", "10.150.3.7"
	used := func(role string, addrs ...string) (list []api.UsedNetwork) {
		for _, addr := range addrs {
			list = append(list, api.UsedAddr(role, ip(addr)))
		}
		return list
	}
	drop := func(reason, from, to string, ago time.Duration) Evidence {
		return Evidence{Drops: []api.NetDrop{{Reason: "spoofed"}, {Reason: reason, Last: &api.NetExample{
			Ago: ago, Source: netip.AddrPortFrom(ip(from), 40000), Destination: netip.AddrPortFrom(ip(to), 80)}}}}
	}
	route := func(to string) Evidence {
		return Evidence{Networks: []api.UsedNetwork{{Prefix: netip.MustParsePrefix(to), By: "route " + to}}}
	}
	for name, c := range map[string]struct {
		Evidence
		cursor netip.Addr
		want   string // clashes, and the free pool
	}{
		"nothing":                     {Evidence{}, ip(cursor), ""},
		"peers":                       {Evidence{Peers: used("peer", "10.70.0.5", vip, task, gone, removed, office)}, ip(cursor), "peer 10.150.3.7, 100.64.0.0/10"},
		"the pool has wrapped":        {Evidence{Peers: used("peer", removed)}, ip(task), ""},
		"an older manager":            {Evidence{Peers: used("peer", removed)}, netip.Addr{}, ""},
		"name servers":                {Evidence{Machines: used("server", removed, removed, vip)}, ip(cursor), "server 10.128.0.2 web, server 10.128.0.5, 10.64.0.0/10"},
		"a route":                     {route("10.0.0.0/8"), ip(cursor), "route 10.0.0.0/8, 100.64.0.0/10"},
		"a VPN's default route":       {route("0.0.0.0/1"), ip(cursor), ""},
		"a task calls the office":     {drop("unknown-destination", task, office, time.Second), ip(cursor), "a task's destination 10.150.3.7, 10.64.0.0/10"},
		"long ago":                    {drop("unknown-destination", task, office, time.Hour), ip(cursor), ""},
		"a task calls a gone task":    {drop("unknown-destination", task, removed, time.Second), ip(cursor), ""},
		"a task's address":            {drop("not-encapsulated", task, "10.0.0.1", time.Second), ip(cursor), "the sender 10.128.0.3 web, 10.64.0.0/10"},
		"the task has gone since":     {drop("not-encapsulated", gone, "10.0.0.1", time.Second), ip(cursor), ""},
		"a stranger routes to a task": {drop("not-encapsulated", "10.0.0.9", task, time.Second), ip(cursor), ""},
	} {
		view := &api.Snapshot{
			Cluster:  &api.Cluster{AddrCursor: c.cursor},
			Services: map[api.ServiceID]*api.Service{"web": {VIP: ip(vip), Spec: api.ServiceSpec{Name: "web"}}},
			Tasks: map[api.TaskID]*api.Task{
				"a": {ServiceName: "web", Endpoint: api.Endpoint{Addr: ip(task), State: api.EndpointReady}},
				"b": {ServiceName: "web", Endpoint: api.Endpoint{Addr: ip(gone), State: api.EndpointGone}},
			},
		}
		facts := c.Examine(netip.MustParsePrefix(api.DefaultPool), view)
		var got []string
		for _, clash := range facts.Clashes {
			got = append(got, strings.TrimSpace(clash.By+" "+clash.Service))
		}
		if diff := cmp.Diff(c.want, strings.Join(append(got, facts.Free), ", ")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// A node that joins again drops late packets to its former tasks, before it knows the cluster's addresses.
func TestDropsBeforeTheFirstView(t *testing.T) {
	late := &api.NetExample{Source: netip.MustParseAddrPort("10.128.0.3:40000"), Destination: netip.MustParseAddrPort("10.128.0.19:80")}
	e := Evidence{Drops: []api.NetDrop{{Reason: "unknown-destination", Last: late}}}
	if facts := e.Examine(netip.MustParsePrefix(api.DefaultPool), nil); len(facts.Clashes) > 0 {
		t.Errorf("clashes: %+v, want none", facts.Clashes)
	}
}
