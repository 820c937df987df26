package dataplane

import (
	"testing"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
)

// With any number of CPUs, the counter arrays stay small, and the CPUs' reserves leave room in each LRU map.
func TestSizesForManyCPUs(t *testing.T) {
	for _, count := range []uint32{2, 32, 128, 1024} {
		spec, err := bpf.LoadOrch()
		if err != nil {
			t.Fatal(err)
		}
		setSizes(spec, Config{}.withDefaults(), cpus{possible: count, online: count})
		var arrays uint32
		for name, m := range spec.Maps {
			if m.Type == ebpf.PerCPUArray {
				arrays += m.MaxEntries * m.ValueSize * count
			}
			if m.Type == ebpf.LRUHash && m.MaxEntries < 128*count+512 {
				t.Errorf("%d CPUs: %s has only %d entries", count, name, m.MaxEntries)
			}
		}
		if arrays > 12e6 {
			t.Errorf("%d CPUs: the per-CPU arrays take %d bytes", count, arrays)
		}
	}
}

func TestCountListed(t *testing.T) {
	for list, want := range map[string]uint32{"0\n": 1, "0-127\n": 128, "0-3,8,10-11\n": 7} {
		if got := countListed(list); got != want {
			t.Errorf("%q: %d, want %d", list, got, want)
		}
	}
}
