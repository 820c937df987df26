package dataplane

import (
	"testing"

	"github.com/cilium/ebpf"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/dataplane/pins"
	"github.com/orch-dev/orch/tests/need"
)

// Flows of the first release keep their meaning. Its field ack could also have the time of the
// SYN or the task of an outbound call. These are unknown after the upgrade, but not wrong.
func TestFlowsOfTheFirstRelease(t *testing.T) {
	need.BPF(t)
	type releasedFlow struct{ Backend, Addr, Seen, Flags, Ack, Frontend uint32 }
	const syn, established = bpf.OrchSeenSEEN_SYN, bpf.OrchSeenSEEN_ESTABLISHED
	flows := map[uint16]struct { // by client port
		was releasedFlow
		is  bpf.OrchFlow
	}{
		1: {releasedFlow{3, 4, 5, uint32(syn | established), 77, 2}, bpf.OrchFlow{Backend: 3, Addr: 4, Seen: 5, Flags: syn | established, Ack: 77, Frontend: 2}},
		2: {releasedFlow{3, 4, 5, uint32(syn), 123456, 2}, bpf.OrchFlow{Backend: 3, Addr: 4, Seen: 5, Flags: syn, Ack: 123456, Frontend: 2}},
		3: {releasedFlow{0, 0, 5, uint32(established), 0x0a800005, 0}, bpf.OrchFlow{Seen: 5, Flags: established, Ack: 0x0a800005}},
	}
	keyOf := func(port uint16) bpf.OrchFlowKey { return bpf.OrchFlowKey{ClientPort: port, Proto: unix.IPPROTO_TCP} }
	dir := newPinDir(t)
	open := func() *pins.Set {
		t.Helper()
		spec, err := prepareSpec(Config{MaxFlows: 64, MaxSessions: 64, MaxFrontends: 16, MaxBackends: 16}.withDefaults(), 1)
		if err != nil {
			t.Fatal(err)
		}
		set, err := pins.Open(dir, spec)
		if err != nil {
			t.Fatal(err)
		}
		if err := set.Switch(1, func() error { return nil }); err != nil {
			t.Fatal(err)
		}
		return set
	}

	restore := UseSpec(func() (*ebpf.CollectionSpec, error) { return ebpf.LoadCollectionSpec("testdata/released.o") })
	old := open()
	restore()
	for port, f := range flows {
		if err := old.Maps[bpf.OrchMapBriefFlows].Put(keyOf(port), f.was); err != nil {
			t.Fatal(err)
		}
	}
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}

	set := open()
	defer set.Close()
	for port, f := range flows {
		var got bpf.OrchFlow
		if err := set.Maps[bpf.OrchMapBriefFlows].Lookup(keyOf(port), &got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(f.is, got, cmpopts.IgnoreUnexported(bpf.OrchFlow{})); diff != "" {
			t.Errorf("flow %d (-want +got):\n%s", port, diff)
		}
	}
	for _, c := range set.Carried() {
		want := pins.Carried{Map: c.Map, Added: []string{".syn_at", ".caller"}}
		if c.Map == bpf.OrchMapBriefFlows {
			want.Entries = len(flows)
		}
		if c.Map == bpf.OrchMapSessions6 { // only the map's flags differ
			want.Added = nil
		}
		if c.Map == bpf.OrchMapFragments || c.Map == bpf.OrchMapFragments6 {
			want.Added = []string{".seen", ".state", ".receiver"}
		}
		if c.Map == bpf.OrchMapEndpoints {
			want.Added, want.Dropped = []string{".slot"}, []string{".pad"}
		}
		if diff := cmp.Diff(want, c); diff != "" {
			t.Errorf("carried (-want +got):\n%s", diff)
		}
	}
}
