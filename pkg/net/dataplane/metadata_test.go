package dataplane

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// A trace reads the maps and sends nothing, so it can have the clouds' real addresses.
func testMetadataInTheMaps(m *ruleModel) {
	view := (&api.Snapshot{}).With([]api.Change{
		{Record: &api.Record{Kind: network.ConfinedStacks.Name, ID: "shop"}},
		{Task: &api.Task{ID: "t", Stack: "shop", NodeID: "a", Endpoint: api.Endpoint{Addr: modelCallers[0], State: api.EndpointReady}}},
	})
	rules := network.Plan(view, "a", nil, nil).Rules
	m.confined, m.metadata = rules.Confined, rules.Metadata
	m.load()
	isRefused := func(from netip.Addr, to string, port uint16) bool {
		addr := netip.MustParseAddr(to)
		if addr.Is6() {
			from = api.Address6(modelPool6, from)
		}
		trace, err := m.d.Trace(api.NetTraceRequest{Client: netip.AddrPortFrom(from, 40000), Addr: addr, Port: port, Protocol: api.TCP})
		if err != nil {
			m.t.Fatal(err)
		}
		return trace.Verdict == "drop: link-local"
	}
	for _, to := range []string{
		"169.254.169.254", "169.254.170.2", "100.100.100.200", "168.63.129.16", "192.0.0.192",
		"fd00:ec2::254", "fd00:ec2::23", "fd20:ce::254", "64:ff9b::169.254.169.254",
	} {
		if !isRefused(modelCallers[0], to, 80) {
			m.t.Errorf("a confined task may call %s", to)
		}
		if isRefused(modelCallers[0], to, dnsPort) {
			m.t.Errorf("a confined task may not ask a name server at %s", to)
		}
		if isRefused(modelCallers[1], to, 80) {
			m.t.Errorf("another task may not call %s", to)
		}
	}
	for _, to := range []string{"198.51.100.7", "192.168.1.1", "100.100.100.100", "2001:db8::7", "fd12::1"} {
		if isRefused(modelCallers[0], to, 80) {
			m.t.Errorf("a confined task may not call %s", to)
		}
	}
}

// The program gets ranges for documentation in place of the clouds' addresses.
func testConfinedTask(m *ruleModel) {
	const refused api.NetRule = "link-local"
	m.confined = modelCallers[:1]
	m.metadata = []netip.Prefix{netip.MustParsePrefix("198.51.100.0/25"), netip.MustParsePrefix("2001:db8:e::/64")}
	m.load()
	for to, want := range map[string]api.NetRule{"198.51.100.7": refused, "2001:db8:e::7": refused, "198.51.100.200": "", "2001:db8::7": ""} {
		m.expectCall(to, want)
	}
	send := func(what string, from netip.Addr, port uint16, proto uint8, want api.NetRule) {
		p := modelPacket{from: netip.AddrPortFrom(from, freshPort()), to: netip.AddrPortFrom(netip.MustParseAddr("198.51.100.7"), port), proto: proto, flags: syn}
		m.expect(what, m.d.pins.Programs.FromTask, p, want)
	}
	send("datagram", modelCallers[0], 80, unix.IPPROTO_UDP, refused)
	send("query", modelCallers[0], dnsPort, unix.IPPROTO_UDP, "")
	send("query by TCP", modelCallers[0], dnsPort, unix.IPPROTO_TCP, "")
	send("another task", modelCallers[1], 80, unix.IPPROTO_TCP, "")

	m.setReach(api.Target{Host: "198.51.100.0/24"}) // the deployer writes the reach
	m.load()
	m.expectCall("198.51.100.7", refused)
	m.confined, m.metadata = nil, nil
	m.load()
	m.expectCall("198.51.100.7", "")
}
