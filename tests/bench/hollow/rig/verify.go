package rig

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// serving is a service with the addresses of its ready tasks.
type serving struct {
	Name  string
	Stack string
	VIP   netip.Addr
	Ready []netip.Addr // ascending
}

// servingIn lists the services of the stacks.
func servingIn(snap *api.Snapshot) (list []serving) {
	ready := make(map[api.ServiceID][]netip.Addr)
	for _, t := range snap.Tasks {
		if t.Endpoint.State == api.EndpointReady {
			ready[t.ServiceID] = append(ready[t.ServiceID], t.Endpoint.Addr)
		}
	}
	for _, svc := range api.Sorted(snap.Services) {
		if !svc.IsDoor() {
			list = append(list, serving{svc.Spec.Name, svc.Stack, svc.VIP, ascending(ready[svc.ID])})
		}
	}
	return list
}

func ascending(addrs []netip.Addr) []netip.Addr {
	return slices.SortedFunc(slices.Values(addrs), netip.Addr.Compare)
}

func (c *cluster) verify(ctx context.Context) (Sample, error) {
	if err := c.awaitProbe(ctx); err != nil {
		return Sample{}, err
	}
	res, err := c.askProbe(order{Expect: servingIn(c.Replica.Snapshot())})
	res.Sample.LeaderHeap = liveHeap() - uint64(len(c.ballast))
	return res.Sample, err
}

// verify compares the view, the kernel and the name server's responses with the leader's services. It skips
// services without a ready task, whose absent tasks may still get clients.
func (p *probe) verify(ctx context.Context, want []serving) error {
	if len(p.doors.Stats()) == 0 {
		return errors.New("the front door is not connected")
	}
	view := p.agent.View()
	inView := make(map[string][]netip.Addr)
	for _, s := range servingIn(view) {
		inView[s.Name] = s.Ready
	}
	inKernel, err := p.activeBackends()
	if err != nil {
		return err
	}
	clients := make(map[string]api.TaskID) // a task on this node, by stack
	for _, t := range view.Tasks {
		if t.NodeID == p.node && t.Endpoint.State == api.EndpointReady {
			clients[t.Stack] = t.ID
		}
	}
	for _, s := range want {
		if len(s.Ready) == 0 {
			continue
		}
		got := map[string][]netip.Addr{"view": inView[s.Name], "kernel": inKernel[s.VIP]}
		if client, here := clients[s.Stack]; here {
			if got["name server"], err = p.resolve(ctx, client, "tasks."+s.Name+"."); err != nil {
				return err
			}
		}
		for part, addrs := range got {
			if !slices.Equal(ascending(addrs), s.Ready) {
				return fmt.Errorf("service %s has the tasks %v, but the %s has %v", s.Name, s.Ready, part, addrs)
			}
		}
	}
	return nil
}

// activeBackends returns the backends that get new connections, by the address of their frontend.
func (p *probe) activeBackends() (map[netip.Addr][]netip.Addr, error) {
	frontends, err := p.plane.Frontends()
	active := make(map[netip.Addr][]netip.Addr)
	for _, f := range frontends {
		for _, b := range f.Backends {
			if b.State == api.BackendActive {
				active[f.Addr] = append(active[f.Addr], b.Addr)
			}
		}
	}
	return active, err
}

// resolve asks the probe's name server as a task. The probe's network namespace is the task's meanwhile.
func (p *probe) resolve(ctx context.Context, task api.TaskID, name string) ([]netip.Addr, error) {
	defer p.names.Leave(task)
	if err := p.names.Join(task, fmt.Sprintf("/proc/%d/ns/net", os.Getpid())); err != nil {
		return nil, err
	}
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", netip.AddrPortFrom(api.NameServer, 53).String())
	}}
	return resolver.LookupNetIP(ctx, "ip4", name)
}
