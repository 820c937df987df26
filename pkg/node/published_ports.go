package node

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// portKeeper shares the node's ports between the data plane and the node's programs: whoever has a port first keeps it.
// A deploy refuses the port of a program, but cannot ask a node that is away, or that joins later.
//
// The agent applies its plan every few seconds. So a service gets its port soon after the program has ended.
type portKeeper struct {
	publisher
	view      func() *api.Snapshot
	local     func() []netip.Prefix
	listeners func() (*api.Listeners, error)
	log       *slog.Logger

	held    netdev.HeldPorts
	left    map[api.FrontendKey]bool // to programs, by the last Apply
	holdErr error                    // of the last Apply
}

// publisher is the data plane.
type publisher interface {
	agent.Dataplane
	Publishes(frontends []api.Frontend) (map[api.FrontendKey]bool, error)
}

// Apply applies a plan without the new ports on which a program listens, and holds the other ports.
func (k *portKeeper) Apply(ctx context.Context, plan api.NetworkPlan) error {
	local := k.local()
	ports := network.NodePorts(k.view(), &plan, local)
	left, err := k.portsOfPrograms(ports)
	if err != nil {
		return err
	}
	if !maps.Equal(left, k.left) && len(left) > 0 {
		k.log.Warn("programs of this node listen on published ports, and keep their clients: see orch doctor", "ports", slices.Collect(maps.Keys(left)))
	}
	k.left = left
	isLeft := func(f api.Frontend) bool { return left[f.FrontendKey] }
	k.hold(slices.DeleteFunc(ports, isLeft), local)
	if len(left) > 0 {
		plan.Frontends = slices.DeleteFunc(slices.Clone(plan.Frontends), isLeft)
	}
	return k.publisher.Apply(ctx, plan)
}

// portsOfPrograms returns the ports on which a program listens, and that the kernel does not publish yet. A program may
// also start while no daemon holds the ports. It takes no clients from a service then.
func (k *portKeeper) portsOfPrograms(ports []api.Frontend) (map[api.FrontendKey]bool, error) {
	published, err := k.Publishes(ports)
	if err != nil {
		return nil, err
	}
	fresh := slices.DeleteFunc(slices.Clone(ports), func(f api.Frontend) bool { return published[f.FrontendKey] })
	if len(fresh) == 0 {
		return nil, nil
	}
	listeners, err := k.listeners()
	if err != nil { // the network matters more than this check
		k.log.Warn("cannot see the listeners of this node's programs: a new published port may take their clients", "err", err)
		return nil, nil
	}
	taken := make(map[api.FrontendKey]bool)
	for _, f := range fresh {
		if len(network.ListenersOn(f, listeners)) > 0 {
			taken[f.FrontendKey] = true
		}
	}
	return taken, nil
}

// hold holds exactly these ports. A failure does not stop the network.
func (k *portKeeper) hold(ports []api.Frontend, local []netip.Prefix) {
	var sockets []api.Listener
	for _, f := range ports {
		sockets = append(sockets, network.SocketsFor(f, local)...)
	}
	err := k.held.Set(sockets)
	if err != nil && k.holdErr == nil {
		k.log.Error("cannot hold the published ports: a program that listens on one gets no error, and no clients", "err", err)
	}
	k.holdErr = err
}

// release ends all holds. It must follow the last Apply.
func (k *portKeeper) release() { k.hold(nil, nil) }

// conflicts returns the listeners of the node's programs on the published ports of a plan. It may run beside Apply.
func (k *portKeeper) conflicts(view *api.Snapshot, plan *api.NetworkPlan) (found []api.HiddenListener, _ error) {
	ports := network.NodePorts(view, plan, k.local())
	published, err := k.Publishes(ports)
	if err != nil {
		return nil, err
	}
	listeners, err := k.listeners()
	if err != nil {
		return nil, err
	}
	for _, f := range ports {
		for _, addr := range network.ListenersOn(f, listeners) {
			found = append(found, api.HiddenListener{Addr: addr, Protocol: f.Protocol, Service: f.Service, KeepsClients: !published[f.FrontendKey]})
		}
	}
	return found, nil
}
