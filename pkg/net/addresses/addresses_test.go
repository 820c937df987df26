package addresses

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/addressholder"
)

var (
	free      = netip.MustParseAddr("192.0.2.10")
	byAddress = cmpopts.EquateComparable(netip.Addr{})
)

// threeNodes returns a cluster with the nodes n1 to n3, whose IDs are their names.
func threeNodes() *api.Snapshot {
	snap := &api.Snapshot{Cluster: &api.Cluster{ID: "c", Pool: "10.128.0.0/16"}, Nodes: map[api.NodeID]*api.Node{}}
	for i := range byte(3) {
		name := fmt.Sprint("n", i+1)
		snap.Nodes[api.NodeID(name)] = &api.Node{
			ID: api.NodeID(name), Hostname: name, State: api.NodeReady, Availability: api.AvailabilityActive,
			Addr: netip.AddrFrom4([4]byte{192, 0, 2, i + 1}),
		}
	}
	return snap
}

func wantError(t *testing.T, what string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%s: %v, want %q", what, err, want)
	}
}

func TestCheckAddress(t *testing.T) {
	snap := threeNodes()
	for addr, want := range map[string]string{
		"192.0.2.10": "", "2001:db8::10": "",
		"0.0.0.0": "not the address of a machine", "::": "not the address of a machine",
		"127.0.0.2": "loopback", "::1": "loopback",
		"224.0.0.18": "multicast", "ff02::1": "multicast",
		"169.254.1.1": "link-local", "fe80::1": "link-local", "2001:db8::10%eth0": "link-local",
		"255.255.255.255": "broadcast",
		"192.0.2.2":       "own address of node n2",
		"10.128.3.4":      "pool", api.Pool6("c").Addr().Next().String(): "pool",
	} {
		wantError(t, addr, checkAddress(snap, &api.FloatingAddress{Addr: netip.MustParseAddr(addr)}), want)
	}

	changes, err := records.Put(snap, free.String(), &api.FloatingAddress{Addr: free})
	if err != nil {
		t.Fatal(err)
	}
	wantError(t, "again", checkAddress(snap.With(changes), &api.FloatingAddress{Addr: free}), "")
	wantError(t, "again, but routed", checkAddress(snap.With(changes), &api.FloatingAddress{Addr: free, Routed: true}), "remove it first")
}

func TestCheckProbes(t *testing.T) {
	subnet := func(p string) *api.AddressProbe {
		found := &api.AddressProbe{Subnets: []netip.Prefix{netip.MustParsePrefix(p)}}
		if found.Subnets[0].Contains(free) {
			found.Interface = "eth0"
		}
		return found
	}
	fits, elsewhere := subnet("192.0.2.0/24"), subnet("198.51.100.0/24")
	taken := &api.AddressProbe{Interface: "eth0", AnsweredBy: "02:00:00:00:00:01"}
	for name, test := range map[string]struct {
		active, drained *api.AddressProbe
		exists          bool
		want            string
	}{
		"one node is enough":       {active: fits},
		"only a drained node fits": {active: elsewhere, drained: fits, want: "fits no subnet of an eligible node (198.51.100.0/24)"},
		"any node's probe counts":  {active: fits, drained: taken, want: "02:00:00:00:00:01 answers on eth0 of n2"},
		"its own holder answers":   {active: taken, exists: true},
		"a node's second address":  {active: taken, drained: &api.AddressProbe{Own: "eth1"}, want: "n2 has it on eth1"},
		"a link of two machines":   {active: subnet("192.0.2.10/31")},
		"no answer":                {want: "node n1 did not answer; try again"},
	} {
		snap := threeNodes()
		snap.Nodes["n2"].Availability = api.AvailabilityDrain
		answers := []api.Answer[api.AddressProbe]{{Node: "n1", Hostname: "n1", Answer: test.active, Error: "did not answer"}, {Node: "n2", Hostname: "n2", Answer: test.drained}}
		wantError(t, name, checkProbes(snap, &api.FloatingAddress{Addr: free}, test.exists, answers), test.want)
	}
}

func TestEntrances(t *testing.T) {
	snap := threeNodes()
	want := func(labels map[string]string, want string) {
		t.Helper()
		got := ""
		for _, n := range Entrances(snap, labels) {
			got += n.Hostname
		}
		if got != want {
			t.Errorf("with %v: %q, want %q", labels, got, want)
		}
	}
	want(nil, "n1n2n3")
	snap.Nodes["n1"].Labels = map[string]string{api.DoorLabel: "false", "lan": ""}
	want(nil, "n2n3")
	want(map[string]string{"lan": ""}, "n1")
	snap.Nodes["n2"].Labels = map[string]string{api.DoorLabel: "true"}
	want(nil, "n2")
	snap.Nodes["n2"].Availability = api.AvailabilityDrain
	want(nil, "")
}

func TestProblems(t *testing.T) {
	snap, t0 := threeNodes(), time.Unix(1e9, 0)
	snap.Nodes["n1"].Availability = api.AvailabilityDrain
	holders := []addressholder.Holder{{Node: "n3"}, {Node: "n2"}}
	for name, test := range map[string]struct {
		holders []addressholder.Holder
		after   time.Duration
		want    *api.Problem
	}{
		"one holder":       {holders: holders[:1], after: time.Hour},
		"two for a moment": {holders: holders, after: time.Second},
		"two": {holders: holders, after: patience, want: &api.Problem{
			Kind: api.KindAddress, Name: "192.0.2.10", Code: api.ProblemAddressSplit, Why: "several nodes hold it, because they do not hear each other: n3, n2",
			Do: "`orch doctor` checks the network between the nodes",
		}},
		"none": {after: patience, want: &api.Problem{
			Kind: api.KindAddress, Name: "192.0.2.10", Code: api.ProblemAddressUnheld, Why: "no node can hold it: n3 " + isSilent + "; n2 has no carrier on eth0; n1 is drained",
			Do: "`orch node activate n1`",
		}},
	} {
		status := addressholder.Status{Holders: test.holders, Changed: t0, Unfit: map[api.NodeID]string{"n2": "has no carrier on eth0"}}
		if diff := cmp.Diff(test.want, describe(snap, api.FloatingAddress{Addr: free}, status, t0.Add(test.after)).Problem); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestSavedStateBelongsToOneNode(t *testing.T) {
	host := ThisHost(filepath.Join(t.TempDir(), "addresses.json"))
	stored := saved{
		Node: "n1", Claims: map[netip.Addr]addressholder.Claim{free: {Term: 3, Weak: true}},
		Setup: setup{Addresses: []addressholder.Address{{Addr: free, Routed: true, Unfit: isDrained}}, Nodes: map[api.NodeID]bool{"n1": true, "n2": false}},
	}
	if err := stored.write(host); err != nil {
		t.Fatal(err)
	}
	for node, want := range map[api.NodeID]saved{"n1": stored, "n2": {}} {
		got, err := load(host, node)
		if diff := cmp.Diff(want, got, byAddress); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", node, err, diff)
		}
	}
}

func TestRehearsalGetsNoAddress(t *testing.T) {
	snap := threeNodes().With([]api.Change{{Record: &api.Record{Kind: api.Rehearsals.Name, ID: api.RehearsalName}}})
	wantError(t, "add", checkAddress(snap, &api.FloatingAddress{Addr: netip.MustParseAddr("192.0.2.10")}), "announces no floating address")
}
