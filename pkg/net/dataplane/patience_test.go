package dataplane

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

// Idle connections stay as long as applications may need them. The entries of a port scan or
// of a lost FIN end soon.
func TestPatience(t *testing.T) {
	const (
		established = bpf.OrchSeenSEEN_ESTABLISHED
		finClient   = bpf.OrchSeenSEEN_FIN_CLIENT
		finBackend  = bpf.OrchSeenSEEN_FIN_BACKEND
		rstClient   = bpf.OrchSeenSEEN_RST_CLIENT
		rstBackend  = bpf.OrchSeenSEEN_RST_BACKEND
	)
	c := clock{udpIdle: ticksOf(5 * time.Minute)}
	for _, tt := range []struct {
		name     string
		proto    uint8
		seen     bpf.OrchSeen
		min, max time.Duration
	}{
		{"half-open", unix.IPPROTO_TCP, 0, 5 * time.Second, 30 * time.Second},
		{"established", unix.IPPROTO_TCP, established, 24 * time.Hour, 7 * 24 * time.Hour},
		{"half-closed by the client", unix.IPPROTO_TCP, established | finClient, time.Hour, 2 * time.Hour},
		{"half-closed by the backend", unix.IPPROTO_TCP, established | finBackend, time.Hour, 2 * time.Hour},
		{"closed by both", unix.IPPROTO_TCP, established | finClient | finBackend, 50 * time.Second, 90 * time.Second},
		{"reset by the backend", unix.IPPROTO_TCP, established | rstBackend, 50 * time.Second, 90 * time.Second},
		{"refused", unix.IPPROTO_TCP, rstBackend, 50 * time.Second, 90 * time.Second},
		{"closed by the backend, and reset by the client", unix.IPPROTO_TCP, established | finBackend | rstClient, 50 * time.Second, 90 * time.Second},
		{"reset by the client, if its number is right", unix.IPPROTO_TCP, established | rstClient, time.Hour, 2 * time.Hour},
		{"UDP", unix.IPPROTO_UDP, 0, 5*time.Minute - 2*time.Second, 5 * time.Minute},
		{"UDP that is answered", unix.IPPROTO_UDP, established, 5*time.Minute - 2*time.Second, 5 * time.Minute},
	} {
		// A tick is 2^30 ns, as in the programs.
		if got := time.Duration(c.patience(tt.proto, tt.seen)) << 30; got < tt.min || got > tt.max {
			t.Errorf("%s: ends after %v, want between %v and %v", tt.name, got, tt.min, tt.max)
		}
	}
	if got := (Config{}).withDefaults().UDPIdle; got != DefaultUDPIdle {
		t.Errorf("UDP without a setting: %v, want %v", got, DefaultUDPIdle)
	}
}

// A flow ends when it was idle for longer than its limit, and not before.
func TestFlowEndsAfterItsLimit(t *testing.T) {
	c := clock{now: 1 << 20}
	for idle, want := range map[uint32]bool{ticksTCPIdle: false, ticksTCPIdle + 1: true} {
		if got := c.hasEnded(unix.IPPROTO_TCP, bpf.OrchSeenSEEN_ESTABLISHED, c.now-idle); got != want {
			t.Errorf("idle for %d ticks: ended %v, want %v", idle, got, want)
		}
	}
}
