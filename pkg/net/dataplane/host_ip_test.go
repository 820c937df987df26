package dataplane_test

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// publishAt publishes web2 on one host_ip. It plans each node's frontends from that node's present addresses.
func (c *cluster) publishAt(hostIP netip.Addr) {
	c.t.Helper()
	web := c.web[1]
	view := (&api.Snapshot{}).With([]api.Change{
		{Service: &api.Service{ID: "web", Ports: []api.Port{{Published: publishedPort, Target: appPort, Protocol: api.TCP, HostIP: hostIP}}}},
		{Task: &api.Task{
			ID: "web2", ServiceID: "web", NodeID: api.NodeID(web.node.name),
			Status: api.TaskStatus{State: api.TaskRunning}, Endpoint: api.Endpoint{Addr: web.addr, State: api.EndpointReady},
		}},
	})
	for _, n := range c.nodes {
		n.must(func() error {
			local, err := netdev.LocalRanges()
			info := api.NodeInfo{Addrs: network.ReportedAddrs(view, local)}
			view = view.With([]api.Change{{Node: &api.Node{ID: api.NodeID(n.name), Addr: n.addr, State: api.NodeReady, Info: info}}})
			return err
		})
	}
	for _, n := range c.nodes {
		plan := c.plan(n)
		plan.Frontends = network.Plan(view, api.NodeID(n.name), nil, nil).Frontends
		n.apply(plan)
	}
}

func (s *space) wantAnswer(at netip.Addr, want string) {
	s.t.Helper()
	if name, _, err := s.who(netip.AddrPortFrom(at, publishedPort)); err != nil || name != want {
		s.t.Errorf("%s calls %s: %q answers, want %s: %v", s.name, at, name, want, err)
	}
}

// A port with a host_ip gets the packets for the cluster's own addresses, and no others.
func TestHostIP(t *testing.T) {
	for _, mode := range []dataplane.Mode{dataplane.ModeXDP, dataplane.ModeTC} {
		t.Run(string(mode), func(t *testing.T) {
			newCluster(t, mode).run([]clusterTest{
				{"of a later card", testHostIPOfALaterCard},
				{"of loopback", testHostIPOfLoopback},
				{"of another machine", testHostIPOfAnotherMachine},
			})
		})
	}
}

// The caller's node has no route to the card of the third node, and the backend is on the second.
func testHostIPOfALaterCard(_ *testing.T, c *cluster) {
	n := c.nodes[2]
	client := n.beside()
	defer n.ip("link del side0\n")
	n.setEntrances(api.Entrance{IfIndex: c.index(n.space, "side0"), Clients: true})
	defer n.setEntrances()
	for _, addr := range []netip.Addr{sideNode, sideNode6} {
		c.publishAt(addr)
		for _, from := range []*space{client, n.space, c.caller.space} {
			from.wantAnswer(addr, "web2")
		}
	}
}

func testHostIPOfLoopback(_ *testing.T, c *cluster) {
	for _, addr := range []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()} {
		c.publishAt(addr)
		c.nodes[1].wantAnswer(addr, "web2")
	}
}

// A task still reaches a database outside the cluster, although a service publishes the same address and port.
func testHostIPOfAnotherMachine(_ *testing.T, c *cluster) {
	n := c.caller.node
	n.must(func() error {
		return errors.Join(writeSysctl("ipv4/ip_forward", "1"), writeSysctl("ipv6/conf/all/forwarding", "1"))
	})
	n.nft(`table inet outside { chain post { type nat hook postrouting priority 100; oif eth0 masquerade; }; }`)
	database := &task{space: c.client, name: "database"}
	database.serve(publishedPort)
	for _, addr := range []netip.Addr{clientAddr, netip.AddrFrom16(clientAddr.As16()), outer6(clientAddr)} {
		c.publishAt(addr)
		c.caller.wantAnswer(addr.Unmap(), "database")
	}
}
