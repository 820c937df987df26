package netdev

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// openServer opens a server's socket. Like most TCP servers, it sets SO_REUSEADDR.
func openServer(protocol api.Protocol, at string) (io.Closer, error) {
	if protocol == api.UDP {
		return net.ListenPacket("udp", at)
	}
	return net.Listen("tcp", at)
}

// callWithoutAnswer returns why a client gets no answer.
func callWithoutAnswer(protocol api.Protocol, to string) error {
	conn, err := net.Dial(string(protocol), to)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := conn.Write([]byte("hello")); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1))
	return err
}

func TestHeldPorts(t *testing.T) {
	ns := newNS(t)
	sh(t, ns, "ip link set lo up; ip addr add 192.0.2.1/32 dev lo; ip addr add 2001:db8::1/128 dev lo nodad")
	own := []string{"192.0.2.1:53", "[2001:db8::1]:53"}
	for _, protocol := range []api.Protocol{api.TCP, api.UDP} {
		ports := []api.Listener{{Protocol: protocol, Addr: netip.MustParseAddrPort("192.0.2.99:53")}} // not the machine's
		for _, at := range own {
			ports = append(ports, api.Listener{Protocol: protocol, Addr: netip.MustParseAddrPort(at)})
		}
		wantStart := func(at string, want error) {
			server, err := openServer(protocol, at)
			if err == nil {
				server.Close()
			}
			if !errors.Is(err, want) {
				t.Errorf("a program on %s/%s: %v, want %v", at, protocol, err, want)
			}
		}
		in(t, ns, func() error {
			resolver, err := openServer(protocol, "127.0.0.53:53")
			if err != nil {
				return err
			}
			var held HeldPorts
			defer held.Set(nil)
			for range 2 {
				if err := held.Set(ports); err != nil {
					return err
				}
			}
			resolver.Close()
			wantStart("127.0.0.53:53", nil)
			wantStart(":53", unix.EADDRINUSE)
			for _, at := range own {
				wantStart(at, unix.EADDRINUSE)
				if err := callWithoutAnswer(protocol, at); !errors.Is(err, unix.ECONNREFUSED) {
					t.Errorf("a client of %s/%s: %v, want a refusal", at, protocol, err)
				}
			}
			// This list includes the process's own sockets, as an older daemon's does.
			if found, err := new(Links).Listening("/proc/thread-self/ns/net"); err != nil || len(found) > 0 {
				t.Errorf("listeners: %v, %v", found, err)
			}
			if err := held.Set(nil); err != nil {
				return err
			}
			wantStart(":53", nil)
			return nil
		})
	}
}

// Listeners lists another process's servers on all addresses, but none on loopback, and no UDP socket of this process.
func TestListeners(t *testing.T) {
	ns := newNS(t)
	sh(t, ns, "ip link set lo up")
	in(t, ns, func() error {
		program := exec.Command("sleep", "60")
		var opened []io.Closer
		for _, protocol := range []api.Protocol{api.TCP, api.UDP} {
			for _, at := range []string{"[::]:8000", "127.0.0.53:53"} {
				server, err := openServer(protocol, at)
				if err != nil {
					return err
				}
				file, err := server.(interface{ File() (*os.File, error) }).File()
				if err != nil {
					return err
				}
				program.ExtraFiles, opened = append(program.ExtraFiles, file), append(opened, server, file)
			}
		}
		if err := program.Start(); err != nil {
			return err
		}
		defer program.Wait()
		defer program.Process.Kill()
		for _, socket := range opened {
			socket.Close()
		}
		probe, err := openServer(api.UDP, ":0")
		if err != nil {
			return err
		}
		defer probe.Close()
		got, err := Listeners()
		if err != nil {
			return err
		}
		if want := []netip.AddrPort{netip.MustParseAddrPort("[::]:8000")}; !slices.Equal(got.Addrs, want) || !slices.Equal(got.UDP, want) {
			t.Errorf("got %v, want %v for both protocols", got, want)
		}
		return nil
	})
}
