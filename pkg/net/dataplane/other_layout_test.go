package dataplane

import (
	"slices"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/net/dataplane/pins"
	"github.com/orch-dev/orch/tests/need"
)

// otherFlow is a flow of another version: backend and frontend have changed places, and syn_at is missing.
type otherFlow struct{ Frontend, Addr, Seen, Flags, Ack, Backend, Other, Caller uint32 }

// loadOtherFlows returns the programs with maps of otherFlow.
func loadOtherFlows() (*ebpf.CollectionSpec, error) {
	spec, err := LoadOtherLayout()
	if err != nil {
		return nil, err
	}
	backend, frontend := memberOf(spec.Maps[bpf.OrchMapFlows], "backend"), memberOf(spec.Maps[bpf.OrchMapFlows], "frontend")
	backend.Name, frontend.Name = frontend.Name, backend.Name
	return spec, nil
}

// The members of a flow keep their values when they move. A new member is zero.
func TestFlowOfAnotherLayout(t *testing.T) {
	need.BPF(t)
	dir := newPinDir(t)
	open := func(load func() (*ebpf.CollectionSpec, error)) *pins.Set {
		t.Helper()
		spec, err := prepareSpec(Config{LoadSpec: load, MaxFlows: 64, MaxSessions: 64, MaxFrontends: 16, MaxBackends: 16}.withDefaults(), 1)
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

	const flags = bpf.OrchSeenSEEN_SYN | bpf.OrchSeenSEEN_ESTABLISHED
	key := bpf.OrchFlowKey{ClientPort: 1, Proto: unix.IPPROTO_TCP}
	old := open(loadOtherFlows)
	was := otherFlow{Backend: 3, Addr: 4, Seen: 5, Flags: uint32(flags), Ack: 77, Frontend: 2, Other: 8, Caller: 9}
	if err := old.Maps[bpf.OrchMapBriefFlows].Put(key, was); err != nil {
		t.Fatal(err)
	}
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}

	set := open(bpf.LoadOrch)
	defer set.Close()
	var got bpf.OrchFlow
	if err := set.Maps[bpf.OrchMapBriefFlows].Lookup(key, &got); err != nil {
		t.Fatal(err)
	}
	want := bpf.OrchFlow{Backend: 3, Addr: 4, Seen: 5, Flags: flags, Ack: 77, Frontend: 2, Caller: 9}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(bpf.OrchFlow{})); diff != "" {
		t.Errorf("flow (-want +got):\n%s", diff)
	}
	carried := slices.DeleteFunc(set.Carried(), func(c pins.Carried) bool { return c.Map != bpf.OrchMapBriefFlows })
	wantCarried := []pins.Carried{{Map: bpf.OrchMapBriefFlows, Entries: 1, Added: []string{".syn_at"}, Dropped: []string{".other"}}}
	if diff := cmp.Diff(wantCarried, carried); diff != "" {
		t.Errorf("carried (-want +got):\n%s", diff)
	}
}
