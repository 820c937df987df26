package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// State is the state of a node.
type State string

const (
	StateUp     State = "up"     // the daemon runs, and the node is connected
	StateCut    State = "cut"    // the daemon runs, but the node is disconnected
	StateOff    State = "off"    // no daemon, and disconnected, as after a power cut
	StateFailed State = "failed" // no daemon, but the node is connected
)

// Status has a node's state, and the daemon's PID or 0.
type Status struct {
	State State
	PID   int
}

// Status returns a node's present state.
func (l *Lab) Status(n *Node) Status {
	var pid int
	if p := n.daemon(); p != nil {
		pid = p.pid
		p.close()
	}
	wired := l.portUp(n)
	switch {
	case pid != 0 && wired:
		return Status{StateUp, pid}
	case pid != 0:
		return Status{StateCut, pid}
	case wired:
		return Status{State: StateFailed}
	default:
		return Status{State: StateOff}
	}
}

// Kill cuts a node's power. Its wire goes down, its processes and its containers get SIGKILL, and its memory is
// lost: eBPF programs, maps, and the run directory. Its disk stays.
func (l *Lab) Kill(ctx context.Context, node string) error {
	if err := l.Cut(node); err != nil {
		return err
	}
	if err := l.KillDaemon(ctx, node); err != nil {
		return err
	}
	n, err := l.Find(node)
	if err != nil {
		return err
	}
	docker, err := l.engineOf(n)
	if err != nil {
		return err
	}
	defer docker.close()
	for _, p := range processes(func(p *process) bool { return outlivesDaemon(p, n.RunDir) }) {
		err = errors.Join(err, p.end(ctx, unix.SIGKILL))
		p.close()
	}
	return errors.Join(err, docker.kill(ctx, l.options.Name, n.Name), docker.unmountMirrors(ctx, l.options.Name, n.Name), removeTree(n.PinDir), removeTree(n.RunDir))
}

// KillDaemon sends SIGKILL to a node's daemon and waits for its end.
func (l *Lab) KillDaemon(ctx context.Context, node string) error {
	return l.endDaemon(ctx, node, unix.SIGKILL)
}

// StopDaemon stops a node's daemon gracefully, as before an upgrade, and waits for its end.
func (l *Lab) StopDaemon(ctx context.Context, node string) error {
	return l.endDaemon(ctx, node, unix.SIGTERM)
}

func (l *Lab) endDaemon(ctx context.Context, node string, sig unix.Signal) error {
	n, err := l.Find(node)
	if err != nil {
		return err
	}
	p := n.daemon()
	if p == nil {
		return nil
	}
	defer p.close()
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if err := p.end(ctx, sig); err != nil {
		return fmt.Errorf("end daemon of %s: %w", n.Name, err)
	}
	return nil
}

// Pause makes a node's daemon hang, until Resume.
func (l *Lab) Pause(node string) error { return l.signal(node, unix.SIGSTOP) }

// Resume continues a daemon after Pause.
func (l *Lab) Resume(node string) error { return l.signal(node, unix.SIGCONT) }

func (l *Lab) signal(node string, sig unix.Signal) error {
	n, err := l.Find(node)
	if err != nil {
		return err
	}
	p := n.daemon()
	if p == nil {
		return fmt.Errorf("signal the daemon of %s: it does not run", node)
	}
	defer p.close()
	if err := unix.PidfdSendSignal(p.pidfd, sig, nil, 0); err != nil {
		return fmt.Errorf("signal the daemon of %s: %w", node, err)
	}
	return nil
}

// Move cuts a node's power and changes its address. The daemon uses the new one after the next Start.
func (l *Lab) Move(ctx context.Context, node string, addr netip.Addr) error {
	n, err := l.Find(node)
	if err != nil {
		return err
	}
	if err := l.Kill(ctx, node); err != nil {
		return err
	}
	err = netdev.Do(n.NetNS, func() error { return readdress(n.Addr, addr) })
	if err != nil {
		return fmt.Errorf("move %s to %s: %w", node, addr, err)
	}
	n.Addr = addr
	return nil
}

// readdress replaces the uplink's addresses. The default route disappears with the old IPv4 address.
func readdress(from, to netip.Addr) error {
	link, err := netlink.LinkByName(uplink)
	if err != nil {
		return err
	}
	for _, a := range []struct{ from, to netip.Prefix }{
		{netip.PrefixFrom(from, underlay.Bits()), netip.PrefixFrom(to, underlay.Bits())},
		{netip.PrefixFrom(Addr6(from), underlay6.Bits()), netip.PrefixFrom(Addr6(to), underlay6.Bits())},
	} {
		old := &net.IPNet{IP: a.from.Addr().AsSlice(), Mask: net.CIDRMask(a.from.Bits(), a.from.Addr().BitLen())}
		if err := netlink.AddrDel(link, &netlink.Addr{IPNet: old}); err != nil {
			return err
		}
		if err := addAddr(uplink, a.to); err != nil {
			return err
		}
	}
	return netlink.RouteReplace(&netlink.Route{Gw: ClientAddr.AsSlice()})
}

// Start connects a node and starts its daemon, unless it runs. It returns when the daemon's socket accepts
// connections.
func (l *Lab) Start(ctx context.Context, node string) error {
	n, err := l.Find(node)
	if err != nil {
		return err
	}
	if err := l.Heal(node); err != nil {
		return err
	}
	if p := n.daemon(); p != nil {
		p.close()
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepPatience)
	defer cancel()
	return l.startDaemon(ctx, n)
}

// Boot is Start, and then waits until the node takes commands. It gives up in silence if the node refuses them for
// another reason than its start, because the node may be locked or removed on purpose. The next command says so.
func (l *Lab) Boot(ctx context.Context, node string) error {
	if err := l.Start(ctx, node); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stepPatience)
	defer cancel()
	const refusalPatience = 10 * time.Second
	starting := time.Now()
	wait.Poll(ctx, 100*time.Millisecond, func() bool {
		_, err := l.Orch(ctx, node, "net", "ls", "--all=false") // needs neither a manager nor a leader
		if err != nil && strings.Contains(err.Error(), "this node is starting") {
			starting = time.Now()
		}
		return err == nil || time.Since(starting) > refusalPatience
	})
	return nil
}

// Cut disconnects a node from the others. It goes on running.
func (l *Lab) Cut(node string) error { return l.wire(node, false) }

// Heal connects a node again.
func (l *Lab) Heal(node string) error { return l.wire(node, true) }

func (l *Lab) wire(node string, up bool) error {
	n, err := l.Find(node)
	if err != nil {
		return err
	}
	err = netdev.Do(l.namespacePath(switchName), func() error {
		port, err := netlink.LinkByName(n.Name)
		if err != nil {
			return err
		}
		if up {
			return netlink.LinkSetUp(port)
		}
		return netlink.LinkSetDown(port)
	})
	if err != nil {
		return fmt.Errorf("set port of %s: %w", node, err)
	}
	return nil
}
