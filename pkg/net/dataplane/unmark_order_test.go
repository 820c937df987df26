package dataplane

import (
	"encoding/binary"
	"math"
	"net/netip"
	"runtime"
	"slices"
	"testing"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// stayOnOneCPU makes the rest of a test use one entry of each per-CPU map.
func stayOnOneCPU(t *testing.T) {
	t.Helper()
	runtime.LockOSThread() // never unlocked, so that the thread ends with the test
	var allowed, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		t.Fatal(err)
	}
	for cpu := 0; one.Count() == 0; cpu++ {
		if allowed.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	if err := unix.SchedSetaffinity(0, &one); err != nil {
		t.Fatal(err)
	}
}

// A short reply follows the packets of its flow through the merge device, until the last one has arrived there.
func TestShortRepliesFollowUnmarkedOnes(t *testing.T) {
	need.BPF(t)
	const secret, headers, macs = 0x1122334455667702, api.OverlayOverhead, 12
	defer UseSpec(LoadKeepingMarks)()
	addr := netip.MustParseAddr
	a, b, client, task := addr("192.0.2.1"), addr("192.0.2.2"), addr("203.0.113.9"), addr("10.128.0.5")
	d := loadedFor(t, api.NetworkPlan{
		Underlay: a, Pool: netip.MustParsePrefix(api.DefaultPool), Members: []api.Member{{Node: "a", Addr: a}, {Node: "b", Addr: b}},
	})
	stayOnOneCPU(t)
	change := func(edit func(*bpf.OrchUnmarking)) {
		t.Helper()
		var perCPU []bpf.OrchUnmarking
		if err := d.maps[bpf.OrchMapUnmarking].Lookup(uint32(0), &perCPU); err != nil {
			t.Fatal(err)
		}
		for i := range perCPU {
			edit(&perCPU[i])
		}
		if err := d.maps[bpf.OrchMapUnmarking].Put(uint32(0), perCPU); err != nil {
			t.Fatal(err)
		}
	}
	run := func(program *ebpf.Program, frame []byte) []byte {
		t.Helper()
		change(func(u *bpf.OrchUnmarking) { u.Secret, u.ArrivedAt = secret, math.MaxInt64 }) // the way stays open
		_, out, err := program.Test(frame)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	// reply returns what the merge device would receive, or nil if the reply takes the direct way.
	reply := func(seq uint32) []byte {
		t.Helper()
		inner := clientSYN(a, client)
		binary.BigEndian.PutUint32(inner[24:], seq)
		inner[33] = 0x10 // ACK
		out := run(d.pins.Programs.UplinkTc, slices.Concat(
			make([]byte, macs), []byte{8, 0, 0x45, 0, 0, 90, 0, 0, 0x40, 0, 64, 17, 0, 0}, b.AsSlice(), a.AsSlice(),
			[]byte{0xc0, 0, 0x12, 0xb5, 0, 70, 0, 0, 8, 0, 0, 0, 2, 0, 0, 0}, // kind RETURN
			[]byte{0x02, 0x6f}, task.AsSlice(), []byte{0x02, 0x6f}, b.AsSlice(), []byte{8, 0}, inner))
		if len(out) < headers+macs || binary.NativeEndian.Uint64(out[headers:]) != secret {
			return nil
		}
		return out[headers:]
	}

	if reply(100) != nil {
		t.Fatal("a short reply takes the way, although no packet is ahead")
	}
	change(func(u *bpf.OrchUnmarking) { // a test packet cannot be a merged one
		for slot := range u.Awaited {
			u.Awaited[slot] = 1
		}
	})
	first, second := reply(200), reply(300)
	if first == nil || second == nil {
		t.Fatal("a short reply overtakes")
	}
	run(d.pins.Programs.FromMerge, first)
	third := reply(400)
	if third == nil {
		t.Fatal("a short reply overtakes the second of two")
	}
	run(d.pins.Programs.FromMerge, second)
	run(d.pins.Programs.FromMerge, third)
	if reply(500) != nil {
		t.Error("a short reply takes the way, although all packets have arrived")
	}

	forged := slices.Clone(third)
	forged[7]++
	if out := run(d.pins.Programs.FromMerge, forged); !slices.Equal(out, forged) {
		t.Errorf("a packet with a wrong secret was handled: %x", out)
	}
}
