package dataplane

import (
	"errors"
	"testing"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/anything"
	"github.com/orch-dev/orch/tests/need"
)

// fuzzedMaps are the maps that the programs, or an older orch, have written.
var fuzzedMaps = []string{
	bpf.OrchMapNodeConfig, bpf.OrchMapMembers, bpf.OrchMapEndpoints, bpf.OrchMapNetPairs,
	bpf.OrchMapFrontends, bpf.OrchMapFrontends6, bpf.OrchMapBackends,
	bpf.OrchMapFlows, bpf.OrchMapFlows6, bpf.OrchMapSessions, bpf.OrchMapSessions6,
}

// FuzzMaps looks for contents of the maps, and for requests, that make a node panic.
func FuzzMaps(f *testing.F) {
	need.BPF(f)
	cfg := Config{MaxFlows: 64, MaxSessions: 64, MaxEndpoints: 64, MaxMembers: 64, MaxFrontends: 64, MaxBackends: 64}.withDefaults()
	spec, err := prepareSpec(cfg, 1)
	if err != nil {
		f.Fatal(err)
	}
	set, err := openSet(f, spec)
	if err != nil {
		f.Fatal(err)
	}
	maps := set.Maps
	f.Add([]byte("one entry of each, of these bytes"), []byte{1, 2, 3, 4})
	f.Add([]byte{10, 128, 0, 1, 0, 0, 0, 1, 192, 0, 2, 1, 6, 0, 80, 0}, []byte{0, 3, 0, 5, 0, 1, 200, 1})
	f.Fuzz(func(t *testing.T, content, question []byte) {
		d := &Dataplane{cfg: cfg, uplink: 1, spec: spec, maps: maps}
		for _, name := range fuzzedMaps {
			fillMap(t, maps[name], content)
		}
		words := []string{"10.128.0.1", "192.0.2.1", "2001:db8::1", "::ffff:10.128.0.1", "10.128.0.1:80", "[::1]:80", "tcp", "udp"}
		trace, err := anything.Of[api.NetTraceRequest](question, words...)
		if err != nil {
			t.Fatal(err)
		}
		flows, err := anything.Of[api.NetFlowsRequest](question, words...)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // the state as read, and then as known
			list, err := d.Flows(*flows)
			if err == nil && len(list.Flows) > list.Total {
				t.Errorf("%d flows of %d", len(list.Flows), list.Total)
			}
			_, frontendsErr := d.Frontends()
			_, traceErr := d.Trace(*trace)
			for _, err := range []error{err, frontendsErr, traceErr} {
				if err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) && api.CodeOf(err) != api.CodeInvalid {
					t.Error(err)
				}
			}
			if d.have, err = d.read(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := d.Sweep(); err != nil {
			t.Error(err)
		}
	})
}

// fillMap leaves one entry in a map. Its key and value repeat the content.
func fillMap(t *testing.T, m *ebpf.Map, content []byte) {
	t.Helper()
	repeated := func(n uint32) []byte {
		b := make([]byte, n)
		for i := range b {
			if len(content) > 0 {
				b[i] = content[i%len(content)]
			}
		}
		return b
	}
	key := repeated(m.KeySize())
	if m.Type() == ebpf.Array {
		clear(key)
	} else {
		var old []byte
		for m.NextKey(nil, &old) == nil {
			if err := m.Delete(old); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := m.Put(key, repeated(m.ValueSize())); err != nil {
		t.Fatalf("fill %s: %v", m, err)
	}
}
