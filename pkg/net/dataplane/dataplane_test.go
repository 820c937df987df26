package dataplane_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

const (
	appPort       = 80
	publishedPort = 8080
)

var virtualIP = netip.MustParseAddr("10.128.0.200")

// cluster has three tasks of one service, one on each node. The task caller calls them; the
// task other is on another network.
type cluster struct {
	*fabric
	web    []*task
	caller *task // n1, network 1
	other  *task // n1, network 2
	dsr    bool  // published ports have direct server return
}

func newCluster(t *testing.T, mode dataplane.Mode) *cluster {
	return newClusterOf(t, mode, 1500)
}

// newClusterOf returns a cluster whose underlay has this MTU.
func newClusterOf(t *testing.T, mode dataplane.Mode, mtu int) *cluster {
	return newClusterOn(newFabric(t, mode, mtu))
}

// newClusterOn adds the tasks.
func newClusterOn(f *fabric) *cluster {
	c := &cluster{fabric: f}
	for i, n := range c.nodes {
		w := c.addTask(n, fmt.Sprintf("web%d", i+1), fmt.Sprintf("10.128.0.%d", i+1))
		w.serve(appPort)
		c.web = append(c.web, w)
	}
	c.caller = c.addTask(c.nodes[0], "caller", "10.128.0.11")
	c.other = c.addTask(c.nodes[0], "other", "10.128.0.12")
	return c
}

// plan returns the network plan of a node with these backends.
func (c *cluster) plan(n *node, backends ...api.Backend) api.NetworkPlan {
	p := api.NetworkPlan{Generation: 1, Node: api.NodeID(n.name), Underlay: n.addr, Pool: pool, Pool6: pool6}
	for _, m := range c.nodes {
		p.Members = append(p.Members, api.Member{Node: api.NodeID(m.name), Addr: m.addr})
	}
	tasks := append(slices.Clone(c.web), c.caller, c.other)
	for _, k := range tasks {
		e := api.PlanEndpoint{Addr: k.addr, Node: k.node.addr, Networks: []uint32{1}, Outside: true}
		if k == c.other {
			e.Networks = []uint32{2}
		}
		if k.node == n {
			e.IfIndex = k.ifindex
		}
		p.Endpoints = append(p.Endpoints, e)
	}
	virtual := slices.Clone(backends)
	for i := range virtual {
		virtual[i].Port = 0
	}
	p.Frontends = []api.Frontend{
		{FrontendKey: api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: publishedPort, Protocol: api.TCP}, Service: "web", DSR: c.dsr, Backends: backends},
		{FrontendKey: api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: publishedPort, Protocol: api.UDP}, Service: "web", DSR: c.dsr, Backends: backends},
		{FrontendKey: api.FrontendKey{Addr: virtualIP}, Service: "web", Networks: []uint32{1}, Backends: virtual},
	}
	return p
}

// backends returns the web tasks with these numbers, counted from 1.
func (c *cluster) backends(numbers ...int) []api.Backend {
	var list []api.Backend
	for _, i := range numbers {
		list = append(list, api.Backend{Addr: c.web[i-1].addr, Port: appPort, Weight: 1})
	}
	return list
}

// apply gives every node the plan with these backends.
func (c *cluster) apply(backends ...api.Backend) {
	c.t.Helper()
	for _, n := range c.nodes {
		n.apply(c.plan(n, backends...))
	}
}

func (n *node) published() netip.AddrPort { return netip.AddrPortFrom(n.addr, publishedPort) }

func (n *node) stats() dataplane.Stats {
	n.t.Helper()
	s, err := n.dp.Stats()
	if err != nil {
		n.t.Fatal(err)
	}
	return s
}

// The tests of a mode share one cluster. Each test applies the plan that it needs, and undoes
// all other changes.
func TestDataplane(t *testing.T) {
	for _, mode := range []dataplane.Mode{dataplane.ModeXDP, dataplane.ModeTC} {
		t.Run(string(mode), func(t *testing.T) {
			c := newCluster(t, mode)
			c.run([]clusterTest{
				{"ingress", testIngress},
				{"ingress by ipv6", testIngress6},
				{"east west by ipv6", testEastWest6},
				{"published on an address", testPublishedOnAnAddress},
				{"published on further addresses", testPublishedOnFurtherAddresses},
				{"entrances", testEntrances},
				{"entrance by a vpn", testEntranceByVPN},
				{"two cards in one subnet", testTwoCardsInOneSubnet},
				{"second card is forgotten", testSecondCardIsForgotten},
				{"entrances last", testEntrancesLast},
				{"entrance with routes of its own", testEntranceWithRoutesOfItsOwn},
				{"broadcast", testBroadcast},
				{"published number of the node's own", testPublishedNumberOfTheNodesOwn},
				{"calls from a published number", testCallsFromAPublishedNumber},
				{"host port", testHostPort},
				{"closed firewall", testClosedFirewall},
				{"two ports, one source", testTwoPortsOneSource},
				{"east west", testEastWest},
				{"task calls itself", testTaskCallsItself},
				{"task calls published port", testTaskCallsPublishedPort},
				{"node calls task", testNodeCallsTask},
				{"node calls published port", testNodeCallsPublishedPort},
				{"isolation", testIsolation},
				{"internal", testInternal},
				{"spoofed source", testSpoofedSource},
				{"colliding flows", testCollidingFlows},
				{"direct after virtual", testDirectAfterVirtual},
				{"direct beside virtual", testDirectBesideVirtual},
				{"datagrams, direct beside virtual", testDatagramsDirectBesideVirtual},
				{"ports used again", testPortsUsedAgain},
				{"late ends", testLateEnds},
				{"late packets", testLatePackets},
				{"losses at the end", testLossesAtTheEnd},
				{"wrong reset", testWrongReset},
				{"trace", testTrace},
				{"trace without a backend", testTraceWithoutBackend},
				{"flow from a port used again", testFlowFromAPortUsedAgain},
				{"frontends", testFrontends},
				{"drops add up", testDropsAddUp},
				{"handshakes and pairs", testHandshakesAndPairs},
				{"failed connections", testFailedConnections},
				{"evidence", testEvidence},
				{"restraints", testRestraints},
				{"repeated SYN", testRepeatedSYN},
				{"clients wait", testClientsWait},
				{"a wait ends", testWaitEnds},
				{"repeated SYN, silent path", testRepeatedSYNLeavesSilentPath},
				{"path probes", testPathProbes},
				{"replies", testReplies},
				{"dsr: replies", withDSR(testReplies)},
				{"open and reset", testOpenAndReset},
				{"abandoned", testAbandoned},
				{"dsr: abandoned", withDSR(testAbandoned)},
				{"forwarded is not abandoned", testForwardedIsNotAbandoned},
				{"segments", testSegmentsAreCounted},
				{"balance", testBalance},
				{"affinity", testAffinity},
				{"weights", testWeights},
				{"transfers", testTransfers},
				{"forwarding task", testForwardingTask},
				{"tunnel between tasks", testTunnelBetweenTasks},
				{"large datagrams", testLargeDatagrams},
				{"too big", testTooBig},
				{"too big, without offload", testTooBigWithoutOffload},
				{"ping", testPing},
				{"fragments", testFragments},
				{"fragments out of order", testFragmentsOutOfOrder},
				{"too long, in pieces", testTooLongInPieces},
				{"segmented datagrams", testSegmentedDatagrams},
				{"draining", testDraining},
				{"silent node", testSilentNode},
				{"floating address", testFloatingAddress},
				{"floating address: handover", testHandover},
				{"floating address: connections that begin during a move", testConnectionsDuringMove},
				{"floating address: stale flow", testStaleFlow},
				{"floating address: rules", testMoveKeepsRules},
				{"floating address: task calls", testTaskCallsFloatingAddress},
				{"floating address: masqueraded call", testMasqueradedCallGoesOn},
				{"answers keep a flow", testAnswersKeepAFlow},
				{"backend gone", testBackendGone},
				{"sweep under traffic", testSweepUnderTraffic},
				{"sweep during changes", testSweepDuringChanges},
				{"reset by the program", testResetByTheProgram},
				{"dsr", testDSR},
				{"dsr: ingress", withDSR(testIngress)},
				{"dsr: ingress by ipv6", withDSR(testIngress6)},
				{"dsr: two ports, one source", withDSR(testTwoPortsOneSource)},
				{"dsr: task calls published port", withDSR(testTaskCallsPublishedPort)},
				{"dsr: node calls published port", withDSR(testNodeCallsPublishedPort)},
				{"dsr: colliding flows", withDSR(testCollidingFlows)},
				{"dsr: trace", withDSR(testTrace)},
				{"dsr: large datagrams", withDSR(testLargeDatagrams)},
				{"dsr: too big", withDSR(testTooBig)},
				{"dsr: fragments", withDSR(testFragments)},
				{"dsr: errors follow the flow", withDSR(testErrorsFollowTheFlow)},
				{"dsr: evidence", withDSR(testEvidence)},
				{"dsr: draining", withDSR(testDraining)},
				{"dsr: silent node", withDSR(testSilentNode)},
				{"dsr: floating address", withDSR(testFloatingAddress)},
				{"dsr: backend gone", withDSR(testBackendGone)},
				{"dsr: reset by the program", withDSR(testResetByTheProgram)},
				{"dsr: ends are known", testDSREnds},
				{"dsr: late packets", withDSR(testLatePackets)},
				{"dsr: losses at the end", withDSR(testLossesAtTheEnd)},
				{"dsr: wrong reset", withDSR(testWrongReset)},
				{"dsr: change under open flows", testDSRChange},
				{"dsr: no way", testDSRNoWay},
				{"rules for clients", testClientRules},
				{"dsr: rules for clients", withDSR(testClientRules)},
				{"all blocks replaced", testAllBlocksReplaced},
				{"limit", testLimit},
				{"dsr: limit", withDSR(testLimit)},
				{"reach", testReach},
				{"reach by name", testReachByName},
				{"replaced list", testListEndsConnections},
				{"sealed", testSealed},
				{"flood", testFlood},
				{"full", testFull},
				{"restart under traffic", testRestartUnderTraffic},
				{"restart with other sizes", testRestartWithOtherSizes},
				{"strangers", testStrangers},
				{"foreign VXLAN", testForeignVXLAN},
				{"machine in the pool", testMachineInThePool},
				{"dsr: machine in the pool", withDSR(testMachineInThePool)},
				{"sessions of a task that has gone", testSessionsOfAGoneTask},
				{"tagged frames", testTaggedFrames},
				{"encrypted", testEncrypted},
				{"large plan", testLargePlan},
				{"all new", testAllNew},
				{"empty plan leaves nothing", testEmptyPlanLeavesNothing},
				{"no backend is refused by the kernel", testNoBackendIsRefusedByTheKernel},
				{"errors follow the flow", testErrorsFollowTheFlow},
			})
		})
	}
}

type clusterTest struct {
	name string
	test func(t *testing.T, c *cluster)
}

// run runs tests until one fails: the next would fail for the same reason.
func (c *cluster) run(tests []clusterTest) {
	whole := c.t
	defer func() { c.t = whole }()
	for _, test := range tests {
		if !whole.Run(test.name, func(t *testing.T) { c.t = t; test.test(t, c) }) {
			return
		}
	}
}

func testIngress(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	for _, n := range c.nodes {
		name, client, err := c.client.who(n.published())
		if err != nil || name != "web2" || client.Addr() != clientAddr {
			t.Errorf("through %s: %q for client %s: %v; verdicts %v", n.name, name, client, err, nonZero(n))
		}
		u, err := c.client.datagrams(n.published())
		if err != nil {
			t.Fatal(err)
		}
		defer u.Close()
		name, seen, err := exchange(u, 100)
		if err != nil || name != "web2" || seen != clientAddr {
			t.Errorf("udp through %s: %q for client %s: %v; verdicts %v", n.name, name, seen, err, nonZero(n))
		}
	}
}

// nonZero returns a node's drops and verdicts that are not zero.
func nonZero(n *node) map[string]uint64 {
	s := n.stats()
	m := make(map[string]uint64)
	for name, c := range s.Drops {
		if c.Packets > 0 {
			m["drop "+name] = c.Packets
		}
	}
	for name, c := range s.Verdicts {
		if c.Packets > 0 {
			m[name] = c.Packets
		}
	}
	return m
}
