// Package addressapi lets contexts use a floating address. The address's holder passes each TCP connection to the
// API's port on to a manager. TLS ends at that manager, so a worker learns nothing and cannot speak for a user.
package addressapi

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// maxConnections is below the managers' limit on unauthenticated connections from one address. So strangers
	// cannot displace this node's own connections.
	maxConnections = 24
	dialTimeout    = 3 * time.Second
	// interval is the pause between looks at the state, and after a failed accept.
	interval = 250 * time.Millisecond
)

// Config is what the feature needs from its node.
type Config struct {
	// View returns the node's state, nil before the first, and a channel that is closed at the next.
	View func() (*api.Snapshot, <-chan struct{})
	// Addresses returns the floating addresses.
	Addresses func(*api.Snapshot) ([]api.FloatingAddress, error)
	Log       *slog.Logger
}

// New returns the feature.
func New(cfg Config) feature.Feature {
	r := &relay{Config: cfg, slots: make(chan struct{}, maxConnections)}
	return feature.Feature{Name: "API on floating addresses", RunNode: r.run}
}

type relay struct {
	Config
	slots   chan struct{} // has an element for each open connection
	running sync.WaitGroup
}

// run listens on all addresses that have the API, also while other nodes hold them. So a move needs no step here.
func (r *relay) run(ctx context.Context) error {
	defer r.running.Wait()
	open, warned := make(map[netip.Addr]context.CancelFunc), make(map[netip.Addr]bool)
	for ctx.Err() == nil {
		view, changed := r.View()
		wanted := r.wanted(view)
		for addr, stop := range open {
			if !slices.Contains(wanted, addr) {
				stop()
				delete(open, addr)
			}
		}
		for _, addr := range wanted {
			if open[addr] != nil {
				continue
			}
			if stop, err := r.listen(ctx, addr); err == nil {
				open[addr] = stop
			} else if !warned[addr] {
				warned[addr] = true
				r.Log.Warn("cannot serve the API on a floating address", "address", addr, "err", err)
			}
		}
		wait.Sleep(ctx, interval)
		if len(open) == len(wanted) {
			select {
			case <-ctx.Done():
			case <-changed:
			}
		}
	}
	return nil
}

func (r *relay) wanted(view *api.Snapshot) (addrs []netip.Addr) {
	if view == nil {
		return nil
	}
	list, _ := r.Addresses(view) // the feature of addresses reports unreadable records
	for _, a := range list {
		if a.API {
			addrs = append(addrs, a.Addr)
		}
	}
	return addrs
}

// freeBind can listen on an address that the machine does not have. The option also applies to IPv6.
var freeBind = net.ListenConfig{Control: func(_, _ string, socket syscall.RawConn) error {
	var refused error
	err := socket.Control(func(fd uintptr) { refused = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1) })
	return errors.Join(err, refused)
}}

// listen serves an address until ctx ends or stop is called.
func (r *relay) listen(ctx context.Context, addr netip.Addr) (stop context.CancelFunc, _ error) {
	l, err := freeBind.Listen(ctx, "tcp", netip.AddrPortFrom(addr, api.DefaultAPIPort).String())
	if err != nil {
		return nil, err
	}
	ctx, stop = context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = l.Close() })
	r.running.Go(func() {
		for ctx.Err() == nil {
			if conn, err := l.Accept(); err == nil {
				r.running.Go(func() { r.pass(ctx, conn) })
			} else {
				wait.Sleep(ctx, interval) // for example, too many open files
			}
		}
	})
	return stop, nil
}

// pass connects a client with a manager, until either ends the connection.
func (r *relay) pass(ctx context.Context, client net.Conn) {
	defer func() { _ = client.Close() }()
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	default:
		return
	}
	manager, err := rpc.DialFirst(ctx, r.managers(), func(ctx context.Context, addr string) (net.Conn, error) {
		return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", addr)
	})
	if err != nil {
		r.Log.Debug("cannot pass a connection to a manager", "from", client.RemoteAddr(), "err", err)
		return
	}
	defer func() { _ = manager.Close() }()
	ctx, end := context.WithCancel(ctx)
	defer end()
	r.running.Go(func() { _, _ = io.Copy(manager, client); end() })
	r.running.Go(func() { _, _ = io.Copy(client, manager); end() })
	<-ctx.Done()
}

// managers returns the managers' addresses, the ready ones first.
func (r *relay) managers() []string {
	var ready, down []string
	if view, _ := r.View(); view != nil {
		for _, n := range view.Managers() {
			if n.State == api.NodeReady {
				ready = append(ready, n.APIAddr())
			} else {
				down = append(down, n.APIAddr())
			}
		}
	}
	return append(ready, down...)
}
