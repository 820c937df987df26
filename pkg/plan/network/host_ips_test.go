package network

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// publishedAt returns a cluster whose only published port has this host_ip. Node b has a second card.
func publishedAt(hostIP string) *api.Snapshot {
	snap := blog().With([]api.Change{{Record: &api.Record{Kind: FloatingKind, ID: "192.0.2.99"}}})
	for _, n := range snap.Nodes {
		n.Info.Addrs = []netip.Addr{n.Addr}
	}
	snap.Nodes["b"].Info.Addrs = []netip.Addr{ip("198.51.100.2"), ip("2001:db8::2")}
	snap.Services["web"].Ports = []api.Port{{Published: 5432, Target: 80, Protocol: api.TCP, HostIP: ip(hostIP)}}
	return snap
}

// portAddress returns the address of the plan's published port, "" if there is none.
func portAddress(plan api.NetworkPlan) string {
	for _, f := range plan.Frontends {
		if f.Port != 0 {
			return f.Addr.String()
		}
	}
	return ""
}

func TestHostIPIsAnAddressOfTheCluster(t *testing.T) {
	for hostIP, want := range map[string]string{
		"192.0.2.50":          "",
		"::ffff:192.0.2.50":   "",
		"2001:db8::50":        "",
		"10.128.0.20":         "", // of a task
		"127.0.0.2":           "127.0.0.2",
		"::1":                 "::1",
		"192.0.2.20":          "192.0.2.20",
		"192.0.2.10":          "192.0.2.10", // of a node that is down
		"192.0.2.99":          "192.0.2.99",
		"198.51.100.2":        "198.51.100.2",
		"::ffff:198.51.100.2": "198.51.100.2",
		"2001:db8::2%eth1":    "2001:db8::2",
		"::ffff:0.0.0.0":      "0.0.0.0",
	} {
		snap := publishedAt(hostIP)
		if got := portAddress(Plan(snap, "a", nil, nil)); got != want {
			t.Errorf("%s: the frontend has the address %q, want %q", hostIP, got, want)
		}
		if absent := AbsentHostIPs(snap, snap.Services["web"].Ports); (len(absent) > 0) != (want == "") {
			t.Errorf("%s: absent are %v", hostIP, absent)
		}
	}
}

// A node needs no manager to follow its own addresses. The other nodes follow its report.
func TestHostIPOfALaterCard(t *testing.T) {
	snap, card := publishedAt("203.0.113.7"), prefixes("203.0.113.7/32")
	reported := *snap.Nodes["b"]
	reported.Info.Addrs = ReportedAddrs(snap, card)
	var planner Planner
	for i, step := range []struct {
		view  *api.Snapshot
		local []netip.Prefix
		want  string
	}{{snap, nil, ""}, {snap, card, "203.0.113.7"}, {snap, nil, ""}, {snap.With([]api.Change{{Node: &reported}}), nil, "203.0.113.7"}} {
		result, _ := planner.Plan(Input{View: step.view, Node: "a", Local: step.local})
		if got := portAddress(result.Plan); got != step.want {
			t.Errorf("step %d: the frontend has the address %q, want %q", i, got, step.want)
		}
	}
}

func TestOlderNodeMayHaveAHostIP(t *testing.T) {
	snap := publishedAt("192.0.2.50")
	snap.Nodes["c"].Info.Addrs = nil
	if absent := AbsentHostIPs(snap, snap.Services["web"].Ports); absent != nil {
		t.Errorf("absent are %v", absent)
	}
	if got := portAddress(Plan(snap, "a", nil, nil)); got != "" {
		t.Errorf("the frontend has the address %s", got)
	}
}

func TestReportedAddrs(t *testing.T) {
	local := prefixes("127.0.0.0/8", "127.0.0.1/32", "169.254.20.53/32", "192.0.2.30/32", "192.0.2.99/32", "203.0.113.0/24", "::1/128", "2001:db8::1/128")
	want := []netip.Addr{ip("203.0.113.7"), ip("192.0.2.30"), ip("2001:db8::1")}
	if diff := cmp.Diff(want, ReportedAddrs(publishedAt("203.0.113.7"), local), byValue); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
