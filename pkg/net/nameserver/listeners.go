package nameserver

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// listener is a pair of sockets at which the process answers.
type listener struct {
	dns.Sockets
	stop  context.CancelFunc
	ended <-chan struct{}
}

func (l listener) hasEnded() bool {
	select {
	case <-l.ended:
		return true
	default:
		return false
	}
}

func (p *Process) serveAt(at place, sockets dns.Sockets) {
	sockets.Task, sockets.NetNS = at.Task, at.Namespace.Path
	ctx, stop := context.WithCancel(context.Background())
	p.listeners[at] = listener{sockets, stop, ctx.Done()}
	go func() {
		defer stop()
		if err := p.dns.Serve(ctx, sockets, p.draining); err != nil {
			p.Log.Error("a socket of the name server has failed, and is opened again", "task", at.Task, "err", err)
		}
	}()
}

// syncListeners gives each living task a listener, and closes all others: open sockets would keep a
// network namespace alive. It returns why tasks have no listener.
func (p *Process) syncListeners() map[api.TaskID]string {
	wanted := make(map[place]bool)
	for task, ns := range p.tasks.value {
		if ns.exists() {
			wanted[place{task, ns}] = true
		}
	}
	for at, l := range p.listeners {
		if l.hasEnded() || !wanted[at] {
			l.stop()
			l.Close()
			delete(p.listeners, at)
		}
	}
	unserved := make(map[api.TaskID]string)
	for at := range wanted {
		if _, open := p.listeners[at]; open {
			continue
		}
		packets, streams, err := netdev.ListenDNS(at.Namespace.Path)
		if err != nil {
			unserved[at.Task] = err.Error()
			continue
		}
		p.serveAt(at, dns.Sockets{Packets: packets, Streams: streams})
	}
	return unserved
}
