package netdev

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/tests/need"
)

// reload applies a file of sysctl.d to a namespace, as `sysctl --system` does with each file.
func reload(t *testing.T, ns, file string) {
	t.Helper()
	sh(t, ns, "sysctl -q -p - <<'END'\n"+file+"\nEND")
}

func TestRestoreSettings(t *testing.T) {
	need.Program(t, "sysctl")
	f := newFabric(t)
	task := newNS(t)
	f.attach(t, taskA, task, addrA)
	listen(t, f.outside, netip.AddrPortFrom(netip.IPv4Unspecified(), 8000))
	var writes []string
	f.links.cfg.Sysctl = func(key, value string) error {
		writes = append(writes, key)
		return sysctl(key, value)
	}
	for _, c := range []struct {
		name, file string
		want       []string
	}{
		{"other settings", "net.ipv4.conf.up0.rp_filter=1\nnet.ipv6.conf.lo.accept_ra=0", nil},
		{"Google's image", "net.ipv4.ip_forward=0", []string{"net.ipv4.ip_forward=1"}},
		{"a pattern", "net.ipv4.conf.*.rp_filter=1", []string{"net.ipv4.conf." + DeviceName(taskA) + ".rp_filter=2"}},
		{"a task's device", "net.ipv4.conf.orc*.forwarding=0", []string{"net.ipv4.conf." + DeviceName(taskA) + ".forwarding=1"}},
		{"a host that is no router", "net.ipv6.conf.all.forwarding=0\nnet.ipv6.conf.up0.accept_ra=1\nnet.ipv4.conf.all.forwarding=0",
			[]string{"net.ipv4.ip_forward=1", "net.ipv6.conf.up0.accept_ra=2", "net.ipv6.conf.all.forwarding=1"}},
		{"IPv6 is turned off", "net.ipv6.conf.all.disable_ipv6=1\nnet.ipv6.conf.all.forwarding=0", nil},
	} {
		reload(t, f.node, c.file)
		for _, want := range [][]string{c.want, nil} { // the second call finds nothing
			writes = nil
			in(t, f.node, func() error {
				got, err := f.links.RestoreSettings()
				if diff := cmp.Diff(want, got); diff != "" || len(writes) > len(want) {
					t.Errorf("%s: wrote %q (-want +got):\n%s", c.name, writes, diff)
				}
				return err
			})
		}
		if seen := seenAs(t, task, netip.AddrPortFrom(farAddr, 8000)); seen != nodeAddr.String() {
			t.Errorf("%s: the outside sees the task as %s", c.name, seen)
		}
	}
}

// A tool that applies one setting at a time turns this one off after the daemon has restored ip_forward.
func TestNewTaskForwardsDespiteTheDefault(t *testing.T) {
	need.Program(t, "sysctl")
	f, task := newFabric(t), newNS(t)
	reload(t, f.node, "net.ipv4.conf.default.forwarding=0")
	f.attach(t, taskA, task, addrA)
	listen(t, f.outside, netip.AddrPortFrom(netip.IPv4Unspecified(), 8000))
	if seen := seenAs(t, task, netip.AddrPortFrom(farAddr, 8000)); seen != nodeAddr.String() {
		t.Errorf("the outside sees the task as %s", seen)
	}
}

// The kernel reports a change of these settings, so their repair does not wait for lookInterval.
func TestSettingsAreRestoredAtOnce(t *testing.T) {
	need.Program(t, "sysctl")
	f := newFabric(t)
	f.attach(t, taskA, newNS(t), addrA)
	ctx, cancel := context.WithCancel(t.Context())
	looks, ended := make(chan []string, 100), make(chan error, 1)
	go func() {
		ended <- Do(f.node, func() error {
			return Watch(ctx, func() error {
				restored, err := f.links.RestoreSettings()
				looks <- restored
				return err
			})
		})
	}()
	<-looks
	for _, c := range []struct{ key, wrong, right string }{
		{"net.ipv4.ip_forward", "0", "1"},
		{"net.ipv6.conf.all.forwarding", "0", "1"},
		{"net.ipv4.conf." + DeviceName(taskA) + ".rp_filter", "1", "2"},
	} {
		reload(t, f.node, c.key+"="+c.wrong)
		var restored []string
		for late := time.After(lookInterval / 2); len(restored) == 0; {
			select {
			case restored = <-looks:
			case <-late:
				t.Fatalf("%s is not restored before the regular look", c.key)
			}
		}
		if diff := cmp.Diff([]string{c.key + "=" + c.right}, restored); diff != "" {
			t.Errorf("restored settings (-want +got):\n%s", diff)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// The kernel also reports the settings of each new device, which must not cause a repair.
func TestSettingsOfANewTaskAreNoChange(t *testing.T) {
	f, changed := newFabric(t), make(chan struct{}, 1)
	in(t, f.node, func() error {
		socket, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF)
		if err == nil {
			t.Cleanup(socket.Close)
			go notify(socket, changed, relevant)
		}
		return err
	})
	f.attach(t, taskA, newNS(t), addrA)
	in(t, f.node, func() error { return f.links.Detach(taskA) })
	select {
	case <-changed:
		t.Error("a task's device counts as a change")
	case <-time.After(5 * settleTime):
	}
}
