package netdev

import (
	"math"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func trackingIn(t *testing.T, ns string) (found *api.Tracking) {
	t.Helper()
	in(t, ns, func() (err error) {
		found, err = Tracking()
		return err
	})
	return found
}

// trackedNS returns a namespace with only a loopback, whose connections stay in the table during the test.
func trackedNS(t *testing.T, rule string) string {
	t.Helper()
	ns := newNS(t)
	ip(t, ns, "link", "set", "lo", "up")
	nft(t, ns, "add table ip test\nadd chain ip test out { type nat hook postrouting priority 100; }\nadd rule ip test out "+rule)
	in(t, ns, func() error { // each namespace has this setting for itself
		return os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_udp_timeout", []byte("3600"), 0)
	})
	return ns
}

// NAT has ten ports for forty flows to one address and port.
func TestTrackingWithoutFreePorts(t *testing.T) {
	ns := trackedNS(t, "udp dport 9 snat to 127.0.0.2:20000-20009")
	in(t, ns, func() error {
		for i := range 40 {
			conn, err := net.DialUDP("udp4", &net.UDPAddr{Port: 30000 + i}, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9})
			if err != nil {
				return err
			}
			_, _ = conn.Write(nil) // fails if the packet is dropped
			conn.Close()
		}
		return nil
	})
	got := trackingIn(t, ns)
	if got.Entries != 10 || got.InsertFailed != 30 || got.Drop != 30 || got.EarlyDrop != 0 {
		t.Errorf("got %+v; want 10 entries, and 30 packets that were dropped because they could not be inserted", got)
	}
}

// The limit is the machine's, but each namespace counts its own connections against it.
func TestTrackingWithAFullTable(t *testing.T) {
	const largestDefault, beyond = 262_144, 1000
	ns := trackedNS(t, "udp dport 7 masquerade")
	limit := trackingIn(t, ns).Limit
	if limit == 0 || limit > largestDefault {
		t.Skipf("this machine's limit of %d connections takes too much memory to reach", limit)
	}
	in(t, ns, func() error {
		conn, err := net.ListenUDP("udp4", &net.UDPAddr{Port: 9}) // also receives, so that no errors of ICMP cost time
		if err != nil {
			return err
		}
		defer conn.Close()
		to := netip.MustParseAddr("127.1.0.0")
		for range limit + beyond {
			to = to.Next()
			_, _ = conn.WriteToUDPAddrPort(nil, netip.AddrPortFrom(to, 9)) // fails if the packet is dropped
		}
		return nil
	})
	// The kernel also evicts in the background from 95 % on, and does not count that.
	if got := trackingIn(t, ns); got.Entries < limit*9/10 || got.InsertFailed != 0 {
		t.Errorf("got %+v; want a full table, and no clash", got)
	}
}

func TestTrackingWatchForgetsOldFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failed atomic.Uint32
		failed.Store(math.MaxUint32 - 10) // before the daemon's start, and about to wrap
		w := &TrackingWatch{Read: func() (*api.Tracking, error) {
			return &api.Tracking{Entries: 1, Limit: 9, InsertFailed: uint64(failed.Load())}, nil
		}}
		go func() { _ = w.Run(t.Context()) }()
		expect := func(after, period time.Duration, failures uint64) {
			t.Helper()
			time.Sleep(after)
			got, _ := w.Recent()
			if diff := cmp.Diff(&api.Tracking{Entries: 1, Limit: 9, Period: period, InsertFailed: failures}, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		}
		expect(30*time.Second, 30*time.Second, 0)
		failed.Add(60)
		expect(9*time.Minute, 570*time.Second, 60)
		expect(time.Minute, 570*time.Second, 0)
	})
}
