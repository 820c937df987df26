package dataplane

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

// The programs measure time in ticks of 2^30 ns. An idle flow ends after this many ticks.
// The values for connections that open or have closed are the programs' own (types.h).
const (
	ticksTCPOpening    = 16
	ticksTCPClosed     = 60
	ticksTCPHalfClosed = 3600          // one end may go on sending for long
	ticksTCPIdle       = 5 * 24 * 3600 // as netfilter has it

	ticksUDPCalled = 27 // a reply to an outbound datagram: TICKS_UDP_CALLED of types.h
)

// clock tells whether a flow or session has ended.
type clock struct{ now, udpIdle uint32 } // ticks

func (d *Dataplane) clock() (clock, error) {
	now, err := nowTicks()
	return clock{now, ticksOf(d.cfg.UDPIdle)}, err
}

func (c clock) hasEnded(proto uint8, flags bpf.OrchSeen, seen uint32) bool {
	return idleTicks(c.now, seen) > c.patience(proto, flags)
}

// patience returns after how many idle ticks a flow has ended.
func (c clock) patience(proto uint8, seen bpf.OrchSeen) uint32 {
	switch {
	case proto == unix.IPPROTO_UDP:
		return c.udpIdle
	case isOver(seen) && !isResetUnconfirmed(seen):
		return ticksTCPClosed
	case seen&bothFins != 0 || isResetUnconfirmed(seen):
		return ticksTCPHalfClosed
	case seen&bpf.OrchSeenSEEN_ESTABLISHED == 0:
		return ticksTCPOpening
	}
	return ticksTCPIdle
}

const (
	bothFins = bpf.OrchSeenSEEN_FIN_CLIENT | bpf.OrchSeenSEEN_FIN_BACKEND
	anyReset = bpf.OrchSeenSEEN_RST_CLIENT | bpf.OrchSeenSEEN_RST_BACKEND
)

// isOver is is_over of types.h.
func isOver(seen bpf.OrchSeen) bool { return seen&anyReset != 0 || seen&bothFins == bothFins }

// isResetUnconfirmed is is_reset_unconfirmed of types.h.
func isResetUnconfirmed(seen bpf.OrchSeen) bool {
	return seen&(anyReset|bpf.OrchSeenSEEN_FIN_BACKEND) == bpf.OrchSeenSEEN_RST_CLIENT
}

// idleTicks returns the ticks since the last packet. A flow in use may have been seen after
// now was read.
func idleTicks(now, seen uint32) uint32 { return uint32(max(0, int32(now-seen))) }

func ticksOf(t time.Duration) uint32 { return uint32(t >> 30) }

func nowTicks() (uint32, error) {
	now, err := sinceBoot()
	return ticksOf(now), err
}

// sinceBoot reads the programs' clock.
func sinceBoot() (time.Duration, error) {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC_COARSE, &ts); err != nil {
		return 0, fmt.Errorf("read clock: %w", err)
	}
	return time.Duration(ts.Nano()), nil
}
