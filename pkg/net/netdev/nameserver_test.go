package netdev

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/orch-dev/orch/tests/need"
)

// answer sends each client of two sockets a text, until the test ends.
func answer(t *testing.T, packets net.PacketConn, streams net.Listener, text string) {
	t.Cleanup(func() { packets.Close(); streams.Close() })
	go func() {
		buf := make([]byte, 100)
		for {
			_, from, err := packets.ReadFrom(buf)
			if err != nil {
				return
			}
			packets.WriteTo([]byte(text), from)
		}
	}()
	go func() {
		for {
			conn, err := streams.Accept()
			if err != nil {
				return
			}
			io.WriteString(conn, text)
			conn.Close()
		}
	}()
}

// asked returns who answers at an address in the thread's namespace.
func asked(network, addr string, patience time.Duration) (string, error) {
	conn, err := net.DialTimeout(network, addr, patience)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	if _, err := conn.Write([]byte("who?")); err != nil {
		return "", err
	}
	buf := make([]byte, 100)
	n, err := conn.Read(buf)
	return string(buf[:n]), err
}

// TestNameServer is a task that runs a name server of its own on all addresses, started after ours or
// before ours.
func TestNameServer(t *testing.T) {
	for _, first := range []string{"ours", "own"} {
		t.Run(first+" first", func(t *testing.T) {
			ns := newNS(t)
			in(t, ns, func() error { return netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}) })
			// The task's own firewall follows connections, as those of VPN images do.
			nft(t, ns, "table ip task { chain o { type nat hook output priority 0; udp dport 9 redirect to 10; }; "+
				"chain i { type filter hook input priority 0; policy drop; ct state invalid drop; iif lo ct state new,established accept; }; }")
			own := func() {
				var packets net.PacketConn
				var streams net.Listener
				in(t, ns, func() (err error) {
					if packets, err = net.ListenPacket("udp4", "0.0.0.0:53"); err != nil {
						return err
					}
					streams, err = net.Listen("tcp4", "0.0.0.0:53")
					return err
				})
				answer(t, packets, streams, "own")
			}
			if first == "own" {
				own()
			}
			// The second pair of sockets is that of a restarted daemon.
			for i, daemon := range []string{"first daemon", "second daemon"} {
				packets, streams, err := ListenDNS(ns)
				if err != nil {
					t.Fatal(err)
				}
				answer(t, packets, streams, daemon)
				if first == "ours" && i == 0 {
					own()
				}
				for _, network := range []string{"udp", "tcp"} {
					for addr, want := range map[string]string{"127.0.0.11:53": daemon, "127.0.0.1:53": "own"} {
						in(t, ns, func() error {
							if got, err := asked(network, addr, patience); got != want {
								t.Errorf("%s %s: %q %v, want %q", network, addr, got, err, want)
							}
							return nil
						})
					}
				}
				packets.Close()
				streams.Close()
			}
			// Resolvers give up at once when a port is closed, and repeat a query that was lost.
			in(t, ns, func() error {
				if _, err := asked("udp", "127.0.0.11:53", 50*time.Millisecond); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
					t.Errorf("without a daemon: %v, want no answer", err)
				}
				return nil
			})
		})
	}
}

// TestNameServerInUserNamespace is a task of an engine with userns-remap: its network namespace belongs
// to another user namespace.
func TestNameServerInUserNamespace(t *testing.T) {
	need.Root(t)
	runtime.LockOSThread() // the process ends with this thread
	defer runtime.UnlockOSThread()
	task := exec.Command("sleep", "600")
	root := []syscall.SysProcIDMap{{HostID: 100000, Size: 1}}
	task.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET, UidMappings: root, GidMappings: root, Pdeathsig: syscall.SIGKILL,
	}
	if err := task.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = task.Process.Kill(); _ = task.Wait() }()
	ns := fmt.Sprintf("/proc/%d/ns/net", task.Process.Pid)
	in(t, ns, func() error { return netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}) })
	for _, daemon := range []string{"first daemon", "second daemon"} {
		packets, streams, err := ListenDNS(ns)
		if err != nil {
			t.Fatal(err)
		}
		answer(t, packets, streams, daemon)
		for _, network := range []string{"udp", "tcp"} {
			in(t, ns, func() error {
				if got, err := asked(network, "127.0.0.11:53", patience); got != daemon {
					t.Errorf("%s: %q %v, want %q", network, got, err, daemon)
				}
				return nil
			})
		}
		packets.Close()
		streams.Close()
	}
}

func nft(t *testing.T, ns, rules string) {
	t.Helper()
	in(t, ns, func() error {
		cmd := exec.Command("nft", "-f", "-")
		cmd.Stdin = strings.NewReader(rules)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("nft: %w: %s", err, out)
		}
		return nil
	})
}
