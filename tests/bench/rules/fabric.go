package main

import (
	"errors"
	"net"
	"net/netip"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/tests/bench/thread"
)

// taskDevice is the interface index of a node's side of its task's veth.
const taskDevice = 100

var (
	clientsRouter = nodeAddr(100)
	// gateway is the next hop of every task. No interface has this address.
	gateway = netip.MustParseAddr("169.254.1.1")
)

// fabric has the clients' host and two nodes on a switch, and a task behind each node. Task 2 is the server.
type fabric struct {
	clients      host
	nodes, tasks [3]host // from 1 on
	listener     thread.Listener
	// Clients call published, and task 1 calls virtual. Both pass node 1.
	published, virtual netip.AddrPort
	drops              dropCounter // of node 1; nil without rules
}

func newFabric() (*fabric, error) {
	f := new(fabric)
	var hub host
	if err := newHosts(&hub, &f.clients, &f.nodes[1], &f.nodes[2], &f.tasks[1], &f.tasks[2]); err != nil {
		return nil, err
	}
	err := errors.Join(hub.ip("link add br0 up type bridge"),
		plug(f.clients, clientsRouter, hub), f.clients.ip("link set lo up\nroute add local %s dev lo", clients))
	for i := 1; i <= 2; i++ {
		err = errors.Join(err, plug(f.nodes[i], nodeAddr(i), hub), f.addTask(i))
	}
	if err := errors.Join(err, f.nodes[1].ip("route add %s via %s", clients, clientsRouter), f.tasks[2].enter()); err != nil {
		return nil, err
	}
	f.listener, err = thread.Listen(netip.AddrPortFrom(taskAddr(2), appPort))
	return f, err
}

// plug gives a host a card with an address, at a port of the switch.
func plug(h host, addr netip.Addr, hub host) error {
	return errors.Join(
		hub.ip("link add port%d up master br0 type veth peer name %s netns %s", int(h), card, h),
		h.ip("address add %s/24 dev %s\nlink set %[2]s up\nlink set lo up", addr, card))
}

func mac(addr netip.Addr) net.HardwareAddr {
	bytes := api.EndpointMAC(addr)
	return bytes[:]
}

func (f *fabric) addTask(i int) error {
	const mtu = 1500 - api.OverlayOverhead
	addr := taskAddr(i)
	return errors.Join(
		f.nodes[i].ip("link add task index %d up address %s mtu %d type veth peer name %s netns %s address %s mtu %[3]d",
			taskDevice, mac(gateway), mtu, card, f.tasks[i], mac(addr)),
		f.nodes[i].ip("neigh add %s lladdr %s dev task nud permanent\nroute add %[1]s dev task", addr, mac(addr)),
		f.tasks[i].ip("address add %s dev %s\nlink set %[2]s up", addr, card),
		f.tasks[i].ip("neigh add %s lladdr %s dev %s nud permanent\nroute add default via %[1]s dev %[3]s onlink", gateway, mac(gateway), card),
		netdev.Do(f.tasks[i].String(), func() error { return netdev.SetTaskOffloads(card) }))
}

// useOrch starts a data plane on both nodes.
func (f *fabric) useOrch(ruled bool) error {
	f.published, f.virtual = netip.AddrPortFrom(nodeAddr(1), firstPort), netip.AddrPortFrom(virtualIP, appPort)
	planOf := plan
	if ruled {
		planOf = ruledPlan
	}
	for i := 1; i <= 2; i++ {
		plane, err := f.nodes[i].startOrch(dataplane.ModeTC, planOf(i, taskDevice))
		if err != nil {
			return err
		}
		if ruled && i == 1 {
			f.drops = orchDrops(plane)
		}
	}
	return nil
}

// useRoutes routes all packets through both nodes.
func (f *fabric) useRoutes(ruled bool) error {
	f.published = netip.AddrPortFrom(taskAddr(2), appPort)
	f.virtual = f.published
	err := errors.Join(f.clients.ip("route add %s via %s", taskAddr(2), nodeAddr(1)),
		f.nodes[1].ip("route add %s via %s", taskAddr(2), nodeAddr(2)), f.nodes[2].ip("route add default via %s", nodeAddr(1)))
	if err != nil || !ruled {
		return err
	}
	f.drops = func(rule api.NetRule) (uint64, error) { return f.nodes[1].nftCounter("ip", string(rule)) }
	return f.nodes[1].nft(nftRules())
}
