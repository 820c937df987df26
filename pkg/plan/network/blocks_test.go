package network

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func hasAddr(ranges []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Contains(addr) })
}

func TestBlockedListSkipsTheCluster(t *testing.T) {
	view := (&api.Snapshot{}).With([]api.Change{
		{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}}, {Node: &api.Node{ID: "n1", Addr: netip.MustParseAddr("192.0.2.1")}},
	})
	apply := func(changes []api.Change, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		view = view.With(changes)
	}
	setList := func(name string, blocked bool, ranges api.Sources) {
		t.Helper()
		apply(ListRecords.Put(view, name, &AddressList{Ranges: ranges.Ranges(), Blocked: blocked}))
	}
	var list Blocklist
	expect := func(blocked, free api.Sources) {
		t.Helper()
		for _, r := range slices.Concat(blocked.Ranges(), free.Ranges()) {
			if got := hasAddr(list.Of(view), r.Addr()); got != slices.Contains(blocked.Ranges(), r) {
				t.Errorf("%v is blocked: %t", r.Addr(), got)
			}
		}
	}
	setList("cdn", false, "203.0.113.0/25")
	setList("bad", true, "10.0.0.0/8,127.0.0.0/8,192.0.2.0/24,203.0.113.0/24,fc00::/7")
	apply(BlockRecords.Put(view, "1", &Blocks{netip.MustParsePrefix("198.51.100.7/32"): 0}))
	expect("10.0.0.1,192.0.2.2,203.0.113.1,198.51.100.7,fc00::1", "10.128.0.9,127.0.0.1,192.0.2.1,"+api.Sources(api.Pool6("c").Addr().String()))

	before := list.Of(view)
	setList("other", false, "192.0.2.9")
	if after := list.Of(view); &after[0] != &before[0] {
		t.Error("a list that is not blocked has changed the blocks")
	}
	apply([]api.Change{{Node: &api.Node{ID: "n2", Addr: netip.MustParseAddr("192.0.2.2")}}}, nil)
	expect("192.0.2.3", "192.0.2.2")

	cluster := *view.Cluster
	cluster.HTTP = &api.HTTPSettings{TrustedProxies: api.Sources("192.0.2.3").Ranges(), TrustedLists: []api.ListName{"cdn"}}
	apply([]api.Change{{Cluster: &cluster}}, nil)
	expect("192.0.2.4,203.0.113.128,198.51.100.7", "192.0.2.3,203.0.113.1")

	setList("cdn", false, "198.51.100.0/24") // the new proxies have a block of their own
	expect("203.0.113.1", "198.51.100.7")
	setList("bad", false, "203.0.113.0/24")
	expect("", "203.0.113.1")
}
