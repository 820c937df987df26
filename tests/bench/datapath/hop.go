package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

// tick is the unit of the programs' clock: see now_ticks in bpf/types.h.
const tick = 1 << 30 * time.Nanosecond

// renewHop stores the next hop to the other node, for at least half a tick. XDP passes packets up until TC has done
// that in the present tick, and the harness's frames do not reach TC.
func (n *node) renewHop() error {
	now, err := uptime()
	if err != nil {
		return err
	}
	if left := tick - now%tick; left < tick/2 {
		const coarseness = 10 * time.Millisecond // of the programs' clock
		time.Sleep(left + coarseness)
		now += left
	}
	hops, err := n.openHops()
	if err != nil {
		return fmt.Errorf("open the map of next hops: %w", err)
	}
	defer hops.Close()
	hop := bpf.OrchHop{Asked: uint32(now / tick), Ifindex: uint32(n.uplink)}
	copy(hop.Dest[:], n.wire.Attrs().HardwareAddr)
	return hops.Put(n.remote().As4(), slices.Repeat([]bpf.OrchHop{hop}, ebpf.MustPossibleCPU()))
}

// openHops finds the map through the ingress program, because it is not pinned.
func (n *node) openHops() (*ebpf.Map, error) {
	program, err := n.ingressProgram()
	if err != nil {
		return nil, err
	}
	defer program.Close()
	info, err := program.Info()
	if err != nil {
		return nil, err
	}
	ids, _ := info.MapIDs()
	for _, id := range ids {
		m, err := ebpf.NewMapFromID(id)
		if err != nil {
			return nil, err
		}
		if info, err := m.Info(); err == nil && info.Name == bpf.OrchMapHops {
			return m, nil
		}
		m.Close()
	}
	return nil, errors.New("the ingress program has no such map")
}

func uptime() (time.Duration, error) {
	var now unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_MONOTONIC_COARSE, &now)
	return time.Duration(now.Nano()), err
}
