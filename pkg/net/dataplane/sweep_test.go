package dataplane

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/ebpf"
	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// Run deletes the idle entries of every map, and no others.
func TestRunDeletesIdleEntries(t *testing.T) {
	need.BPF(t)
	synctest.Test(t, testRunDeletesIdleEntries)
}

func testRunDeletesIdleEntries(t *testing.T) {
	const limit = time.Minute
	addr := netip.MustParseAddr
	a, client, task := addr("192.0.2.1"), addr("203.0.113.9"), addr("10.128.0.5")
	d := loadedFor(t, api.NetworkPlan{
		Underlay: a, Pool: netip.MustParsePrefix(api.DefaultPool),
		Members:   []api.Member{{Node: "a", Addr: a}},
		Endpoints: []api.PlanEndpoint{{Addr: task, Node: a, IfIndex: 1, Networks: []uint32{1}}},
		Frontends: []api.Frontend{{
			FrontendKey: api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: 8080, Protocol: api.UDP},
			Backends:    []api.Backend{{Addr: task, Port: 80, Weight: 1}},
		}},
	})
	var err error
	if d.have, err = d.read(); err != nil {
		t.Fatal(err)
	}
	now, err := nowTicks()
	if err != nil {
		t.Fatal(err)
	}
	backend := slices.Collect(maps.Keys(d.have.backends))[0]
	const idle, used = 1, 2 // client ports
	seen := map[uint16]uint32{idle: now - 1 - ticksOf(d.cfg.UDPIdle), used: now}
	put := func(name string, key, value any) {
		t.Helper()
		if err := d.maps[name].Put(key, value); err != nil {
			t.Fatal(err)
		}
	}
	for port, seen := range seen {
		fk := bpf.OrchFlowKey{Client: be32(client), Dest: be32(a), ClientPort: be16(port), DestPort: be16(8080), Proto: unix.IPPROTO_UDP}
		f := bpf.OrchFlow{Backend: backend, Addr: be32(task), Seen: seen}
		sk := bpf.OrchSessionKey{Client: be32(client), Backend: be32(task), ClientPort: be16(port), BackendPort: be16(80), Proto: unix.IPPROTO_UDP}
		s := bpf.OrchSession{Client: be32(client), ClientPort: be16(port), Dest: be32(a), DestPort: be16(8080), Via: be32(a), Seen: seen}
		for _, group := range allFlowMaps {
			put(group.flows, fk, f)
			put(group.flows6, bpf.OrchFlow6Key{K: fk}, f)
			put(group.sessions, sk, s)
			put(group.sessions6, bpf.OrchSession6Key{K: sk}, bpf.OrchSession6{S: s})
		}
	}
	left := func() map[string]int {
		all, err := d.Entries()
		if err != nil {
			t.Fatal(err)
		}
		maps.DeleteFunc(all, func(name string, _ int) bool { return !slices.Contains(remembering, name) })
		return all
	}
	want := make(map[string]int)
	for _, name := range remembering {
		want[name] = 1
	}

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- d.Run(ctx, slog.New(slog.DiscardHandler)) }()
	for deadline := time.Now().Add(limit); time.Now().Before(deadline) && !maps.Equal(left(), want); {
		time.Sleep(time.Second)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff(want, left()); diff != "" {
		t.Errorf("entries after %v (-want +got):\n%s", limit, diff)
	}
	filled := make(map[string]int)
	for _, table := range d.Fill() {
		filled[table.Name] = table.Used
	}
	want["endpoints"], want["frontends"], want["backends"] = 1, 1, 1
	if diff := cmp.Diff(want, filled); diff != "" {
		t.Errorf("fill (-want +got):\n%s", diff)
	}
	var f bpf.OrchFlow
	if err := d.maps[bpf.OrchMapFlows].Lookup(bpf.OrchFlowKey{Client: be32(client), Dest: be32(a), ClientPort: be16(used), DestPort: be16(8080), Proto: unix.IPPROTO_UDP}, &f); err != nil {
		t.Errorf("the flow in use: %v", err)
	}
}

// Many entries that end at once are deleted a few at a time.
func TestSweepTakesSteps(t *testing.T) {
	need.BPF(t)
	const entries, most = 5000, 1024
	m, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.Hash, KeySize: 4, ValueSize: 4, MaxEntries: entries})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	for i := range uint32(entries) {
		if err := m.Put(i, i); err != nil {
			t.Fatal(err)
		}
	}
	p, forgotten := passOver(m, func(uint32, uint32) bool { return true }), 0
	for done := false; !done; {
		var n int
		if n, done, err = p(); err != nil || n > most {
			t.Fatalf("%d entries in one step, want at most %d: %v", n, most, err)
		}
		forgotten += n
	}
	if forgotten != entries {
		t.Errorf("%d of %d entries were deleted", forgotten, entries)
	}
}

// A pass over an empty map reads no batch, and so needs no room for one.
func TestSweepPassesOverAnEmptyMap(t *testing.T) {
	need.BPF(t)
	m, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.Hash, KeySize: 4, ValueSize: 1024, MaxEntries: 8})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, done, err := passOver(m, func(uint32, [1024]byte) bool { return true })()
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; !done || err != nil || allocated >= 1<<20 {
		t.Errorf("the pass has allocated %d bytes; done: %t, %v", allocated, done, err)
	}
}

var remembering = []string{
	bpf.OrchMapFlows, bpf.OrchMapFlows6, bpf.OrchMapBriefFlows, bpf.OrchMapBriefFlows6,
	bpf.OrchMapSessions, bpf.OrchMapSessions6, bpf.OrchMapBriefSessions, bpf.OrchMapBriefSessions6,
	bpf.OrchMapUdpFlows, bpf.OrchMapUdpFlows6, bpf.OrchMapUdpBriefFlows, bpf.OrchMapUdpBriefFlows6,
	bpf.OrchMapUdpSessions, bpf.OrchMapUdpSessions6, bpf.OrchMapUdpBriefSessions, bpf.OrchMapUdpBriefSessions6,
}
