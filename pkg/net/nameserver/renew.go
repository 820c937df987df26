package nameserver

import (
	"context"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// firstRenewal is short, because each start of the daemon replaces the process. It is a variable for tests.
var firstRenewal = time.Minute

// renew keeps the addresses of listed names allowed until ctx ends: see dataplane.CallLog.Renew.
func (p *Process) renew(ctx context.Context) {
	for pause := firstRenewal; wait.Sleep(ctx, pause); pause = dataplane.RenewEvery {
		err := p.calls.Renew(func(q dataplane.Question) []netip.Addr {
			if ctx.Err() != nil {
				return nil
			}
			return p.dns.LookUpAgain(ctx, q.Task, q.Name, q.IPv6, *p.namespaces.Load())
		})
		if err != nil {
			p.Log.Error("tasks may lose the addresses of names that their reach lists", "err", err)
		}
	}
}

// shareNamespaces tells renew which tasks have listeners.
func (p *Process) shareNamespaces() {
	paths := make(map[api.TaskID]string, len(p.listeners))
	for at := range p.listeners {
		paths[at.Task] = at.Namespace.Path
	}
	p.namespaces.Store(&paths)
}
