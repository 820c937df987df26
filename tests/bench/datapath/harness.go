package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// harness sends packets of many flows through a program. The harness is a BPF program
// itself: it writes the next flow's client address, client port and destination port into
// the packet, then calls the program under test. The kernel runs both in its own loop
// (BPF_F_TEST_XDP_LIVE_FRAMES), and the frames really leave through the device.
//
// The kernel reuses the frames. The program under test only adds a tunnel header of 50
// bytes, which the harness removes.
type harness struct {
	// idle: this kernel cannot send live frames. It runs the same loop without sending.
	idle    bool
	program *ebpf.Program
	counter *ebpf.Map // number of packets
	next    *ebpf.Map // tail call to the program under test
	node    *node
	frame   []byte
}

// flows maps packet i to flow i % count, and flows to frontends. count is a power of 2.
type flows struct {
	count, frontends uint32
}

// manyFlows is large enough that a harness never repeats a flow.
const manyFlows = 1 << 30

// Offsets in a frame: Ethernet, IPv4 without options, TCP without options.
const (
	ipAt      = 14
	tcpAt     = ipAt + 20
	payloadAt = tcpAt + 20
	saddrAt   = ipAt + 12
)

// portBits is the number of bits of a flow's number that select the client's port. The
// other bits select its address.
const portBits = 14

const (
	tcpSYN = 0x02
	tcpACK = 0x10
)

// frameTo returns a TCP packet without payload.
func frameTo(addr netip.Addr, flags byte) []byte {
	f := make([]byte, payloadAt+6) // 60 bytes, Ethernet's minimum
	copy(f, []byte{2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2, 8, 0})
	ip, tcp := f[ipAt:], f[tcpAt:]
	ip[0], ip[8], ip[9] = 0x45, 64, unix.IPPROTO_TCP
	binary.BigEndian.PutUint16(ip[2:], payloadAt-ipAt)
	copy(ip[12:], netip.MustParseAddr("198.18.0.0").AsSlice())
	copy(ip[16:], addr.AsSlice())
	tcp[12], tcp[13] = 5<<4, flags
	return f
}

// newHarness returns a harness for a program that receives frames at a node's uplink.
func newHarness(n *node, under *ebpf.Program, f flows, tcpFlags byte) (_ *harness, err error) {
	h := &harness{node: n, frame: frameTo(n.addr(), tcpFlags)}
	defer func() {
		if err != nil {
			h.close()
			err = fmt.Errorf("make harness: %w", err)
		}
	}()
	h.counter, err = ebpf.NewMap(&ebpf.MapSpec{Name: "packets", Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: 1})
	if err != nil {
		return nil, err
	}
	// A program with support for multi-buffer frames can only tail-call another one with
	// it, and vice versa.
	for _, flags := range []uint32{unix.BPF_F_XDP_HAS_FRAGS, 0} {
		if err = h.load(under, f, flags); err == nil {
			return h, nil
		}
	}
	return nil, err
}

func (h *harness) load(under *ebpf.Program, f flows, flags uint32) (err error) {
	h.next, err = ebpf.NewMap(&ebpf.MapSpec{Name: "under_test", Type: ebpf.ProgramArray, KeySize: 4, ValueSize: 4, MaxEntries: 1})
	if err != nil {
		return err
	}
	h.program, err = ebpf.NewProgram(&ebpf.ProgramSpec{Name: "harness", Type: ebpf.XDP, AttachType: ebpf.AttachXDP, License: "GPL", Flags: flags, Instructions: h.instructions(f)})
	if err == nil {
		err = h.next.Put(uint32(0), under)
	}
	if err != nil {
		h.next.Close()
		h.program.Close()
	}
	return err
}

func (h *harness) instructions(f flows) asm.Instructions {
	const (
		ctx, data, end, number, at = asm.R6, asm.R7, asm.R8, asm.R9, asm.R1
		aborted                    = 0 // XDP_ABORTED
	)
	return asm.Instructions{
		asm.Mov.Reg(ctx, asm.R1),
		asm.LoadMem(asm.R2, ctx, 4, asm.Word),
		asm.LoadMem(data, ctx, 0, asm.Word),
		asm.Sub.Reg(asm.R2, data),
		asm.Sub.Imm(asm.R2, int32(len(h.frame))),
		asm.FnXdpAdjustHead.Call(),
		asm.LoadMem(data, ctx, 0, asm.Word),
		asm.LoadMem(end, ctx, 4, asm.Word),
		asm.Mov.Reg(at, data),
		asm.Add.Imm(at, payloadAt),
		asm.JGT.Reg(at, end, "out"),

		asm.LoadMapValue(at, h.counter.FD(), 0),
		asm.LoadMem(number, at, 0, asm.DWord),
		asm.Mov.Reg(asm.R2, number),
		asm.Add.Imm(asm.R2, 1),
		asm.StoreMem(at, 0, asm.R2, asm.DWord),
		asm.And.Imm(number, int32(f.count-1)),

		asm.Mov.Reg(asm.R2, number),
		asm.Mod.Imm(asm.R2, int32(f.frontends)),
		asm.Add.Imm(asm.R2, firstPort),
		asm.HostTo(asm.BE, asm.R2, asm.Half),
		asm.StoreMem(data, tcpAt+2, asm.R2, asm.Half),

		asm.Mov.Reg(asm.R2, number), // 16384 + the lower bits, in whichever byte order
		asm.And.Imm(asm.R2, 1<<portBits-1),
		asm.Or.Imm(asm.R2, 1<<portBits),
		asm.StoreMem(data, tcpAt, asm.R2, asm.Half),
		asm.RSh.Imm(number, portBits), // 198.18.0.0 + the upper bits
		asm.HostTo(asm.BE, number, asm.Word),
		asm.Or.Imm(number, 198|18<<8),
		asm.StoreMem(data, saddrAt, number, asm.Word),

		asm.Mov.Reg(asm.R1, ctx),
		asm.LoadMapPtr(asm.R2, h.next.FD()),
		asm.Mov.Imm(asm.R3, 0),
		asm.FnTailCall.Call(),
		asm.Mov.Imm(asm.R0, aborted).WithSymbol("out"),
		asm.Return(),
	}
}

func (h *harness) close() {
	h.counter.Close()
	h.next.Close()
	h.program.Close()
}

// xdpContext is struct xdp_md of linux/bpf.h.
type xdpContext struct {
	Data, DataEnd, DataMeta, IngressIfindex, RxQueueIndex, EgressIfindex uint32
}

// batch is the number of frames that the kernel processes and then sends at once.
const batch = 64

// burst is the number of packets after which the next hop is renewed. They take a small part of its lifetime.
const burst = 512 * batch

// run sends packets through the program and returns the duration, without the pauses between bursts.
func (h *harness) run(packets int) (total time.Duration, _ error) {
	for left := packets; left > 0; left -= burst {
		took, err := h.runBurst(min(left, burst))
		if err == nil && took > tick/2 { // the machine has stalled: the hop may have expired, and packets have missed the tunnel
			took, err = h.runBurst(min(left, burst))
		}
		if err != nil {
			return 0, err
		}
		total += took
	}
	return total, nil
}

func (h *harness) runBurst(packets int) (time.Duration, error) {
	options := &ebpf.RunOptions{
		Data: h.frame, Repeat: uint32(packets),
		Context: xdpContext{DataEnd: uint32(len(h.frame)), IngressIfindex: uint32(h.node.uplink)},
	}
	if !h.idle {
		options.BatchSize, options.Flags = batch, unix.BPF_F_TEST_XDP_LIVE_FRAMES
	}
	if err := h.node.renewHop(); err != nil {
		return 0, err
	}
	began := time.Now()
	_, err := h.program.Run(options)
	if !h.idle && errors.Is(err, unix.EPERM) {
		h.idle = true
		return h.runBurst(packets)
	}
	if err != nil {
		return 0, fmt.Errorf("run with test frames: %w", err)
	}
	return time.Since(began), nil
}

// cost returns the program's time per packet in nanoseconds from the kernel's statistics.
// It includes the harness and the overhead of the statistics.
func (h *harness) cost(packets int) (float64, error) {
	stats, err := ebpf.EnableStats(unix.BPF_STATS_RUN_TIME)
	if err != nil {
		return 0, fmt.Errorf("enable run time statistics: %w", err)
	}
	defer stats.Close()
	before, err := h.program.Stats()
	if err != nil {
		return 0, err
	}
	if _, err := h.run(packets); err != nil {
		return 0, err
	}
	after, err := h.program.Stats()
	if err != nil {
		return 0, err
	}
	runs := after.RunCount - before.RunCount
	if runs < uint64(packets) {
		return 0, fmt.Errorf("the program ran %d times, not %d", runs, packets)
	}
	return float64(after.Runtime-before.Runtime) / float64(runs), nil
}
