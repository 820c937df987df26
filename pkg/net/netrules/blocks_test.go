package netrules

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

var t0 = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func cluster() *api.Snapshot {
	return (&api.Snapshot{}).With([]api.Change{
		{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool, HTTP: &api.HTTPSettings{TrustedProxies: ranges("198.51.100.0/24")}}},
		{Node: &api.Node{ID: "n1", Hostname: "n1", Role: api.RoleManager, State: api.NodeReady, Addr: netip.MustParseAddr("192.0.2.1")}},
	})
}

func ranges(texts ...string) (list []netip.Prefix) {
	for _, text := range texts {
		list = append(list, must(api.ParseClients(text)))
	}
	return list
}

func blocked(snap *api.Snapshot) string { return fmt.Sprint(new(network.Blocklist).Of(snap)) }

func TestBlocksEnd(t *testing.T) {
	snap, ends := cluster(), new(expiry)
	do := func(req api.BlockRequest, changed int) *api.BlockResponse {
		t.Helper()
		changes, res, err := planBlocks(snap, &req, t0)
		if err != nil || res.Changed != changed {
			t.Fatalf("%+v: %+v, %v; want %d changes", req, res, err, changed)
		}
		snap = snap.With(changes)
		return res
	}
	do(api.BlockRequest{Clients: ranges("203.0.113.9"), For: time.Minute}, 1)
	do(api.BlockRequest{Clients: ranges("203.0.113.9"), For: time.Hour}, 1)
	do(api.BlockRequest{Clients: ranges("203.0.113.0/24")}, 1)
	do(api.BlockRequest{Clients: ranges("203.0.113.9", "203.0.113.0/24"), For: time.Second}, 0)
	do(api.BlockRequest{Clients: ranges("203.0.113.9", "203.0.113.0/24"), Remove: true, For: time.Minute}, 0)
	do(api.BlockRequest{Clients: ranges("203.0.114.1"), For: time.Minute}, 1)
	do(api.BlockRequest{Clients: ranges("203.0.114.1"), Remove: true, For: time.Minute}, 1)
	for range 2 { // the second time from memory
		if changes, wake := ends.plan(snap, t0.Add(time.Hour), nil); len(changes) > 0 || !wake.Equal(t0.Add(time.Hour+time.Second)) {
			t.Errorf("before the end: %v, wake at %v", changes, wake)
		}
	}
	changes, _ := ends.plan(snap, t0.Add(time.Hour+time.Second), nil)
	if snap = snap.With(changes); blocked(snap) != "[203.0.113.0/24]" {
		t.Errorf("after the end: %s", blocked(snap))
	}
	res := do(api.BlockRequest{Clients: ranges("203.0.113.9"), Remove: true}, 0)
	if diff := cmp.Diff([]string{"203.0.113.9 stays blocked as a part of 203.0.113.0/24: unblock that range"}, res.Warnings); diff != "" || !res.StillBlocked {
		t.Errorf("still blocked: %v (-want +got):\n%s", res.StillBlocked, diff)
	}
	if do(api.BlockRequest{Clients: ranges("203.0.113.0/24"), Remove: true}, 1); len(snap.Records) > 0 {
		t.Errorf("records are left: %v", snap.Records)
	}
}

func TestRefusedBlocks(t *testing.T) {
	var many []netip.Prefix
	for i := range MaxBlocks + 1 {
		many = append(many, netip.PrefixFrom(netip.AddrFrom4([4]byte{100, byte(i >> 16), byte(i >> 8), byte(i)}), 32))
	}
	for want, clients := range map[string][]netip.Prefix{
		"includes node n1 (192.0.2.1)":                                                        ranges("203.0.113.9", "192.0.2.0/24"),
		"includes the pool of the tasks (10.128.0.0/10)":                                      ranges("10.130.0.1"),
		"nothing was blocked: 192.0.2.1 includes node n1 (192.0.2.1), ::/0 includes the pool": ranges("192.0.2.1", "::/0"),
		"includes a trusted proxy (198.51.100.0/24)":                                          ranges("198.51.100.7"),
		"that would be 100001 blocks: at most 100000":                                         many,
		"give valid addresses or ranges, and a positive t":                                    {{}},
	} {
		if _, _, err := planBlocks(cluster(), &api.BlockRequest{Clients: clients}, t0); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	full, _, _ := planBlocks(cluster(), &api.BlockRequest{Clients: many[1:]}, t0)
	if _, _, err := planBlocks(cluster().With(full), &api.BlockRequest{Clients: many[:1]}, t0); err == nil || !strings.Contains(err.Error(), "100001 blocks") {
		t.Errorf("one more than the most: %v", err)
	}
}

// A proxy that becomes trusted later must not be blocked either.
func TestLaterChanges(t *testing.T) {
	changes, _, err := planBlocks(cluster(), &api.BlockRequest{Clients: ranges("203.0.113.9")}, t0)
	snap := cluster().With(must(changes, err))
	next := *snap.Cluster
	next.HTTP = &api.HTTPSettings{TrustedProxies: ranges("203.0.113.0/24")}
	if _, err := must(configure(t.Context(), nil, nil))(snap, &next); err == nil || !strings.Contains(err.Error(), "`orch net unblock 203.0.113.9`") {
		t.Errorf("trusting a blocked proxy: %v", err)
	}
}

// A worker reports its address itself, so that must not keep an admin from blocking a client.
func TestWorkerPreventsNoBlock(t *testing.T) {
	worker := &api.Node{ID: "w", Hostname: "w", Role: api.RoleWorker, State: api.NodeReady, Addr: netip.MustParseAddr("203.0.113.9")}
	snap := cluster().With([]api.Change{{Node: worker}})
	changes, res, err := planBlocks(snap, &api.BlockRequest{Clients: ranges("203.0.113.8/31")}, t0)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"[203.0.113.8/32]", "203.0.113.9 is not blocked while it is the address of node w"}
	if diff := cmp.Diff(want, append([]string{blocked(snap.With(changes))}, res.Warnings...)); diff != "" {
		t.Errorf("blocks and warnings (-want +got):\n%s", diff)
	}
}
