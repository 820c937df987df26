package dataplane

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/tests/need"
)

// TestNamedLists asks the programs for their verdicts. They are attached to no device, so no packet is sent.
func TestNamedLists(t *testing.T) {
	need.BPF(t)
	d := loadedFor(t, (&ruleModel{}).plan())
	for _, test := range []struct {
		name string
		run  func(*ruleModel)
	}{
		{"internet", testInternetVerdicts}, {"replaced", testReplacedList}, {"unchanged", testUnchangedList},
		{"metadata in the maps", testMetadataInTheMaps}, {"confined task", testConfinedTask},
		{"most lists", testMostLists}, {"most blocks", testMostBlocks}, {"renewal", testRenewal}, {"nothing left", testNoListLeft},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(&ruleModel{t: t, d: d, seen: map[string]int{}}) })
	}
}

// load puts the model's rules into the maps, and returns the states before and after.
func (m *ruleModel) load() (have, want *state) {
	m.t.Helper()
	have, err := m.d.current()
	if err != nil {
		m.t.Fatal(err)
	}
	want = wanted(m.plan(), have, 1500)
	if err := m.d.add(have, want); err != nil {
		m.t.Fatal(err)
	}
	if err := m.d.remove(have, want); err != nil {
		m.t.Fatal(err)
	}
	m.d.have = want
	return have, want
}

func (m *ruleModel) expectCall(to string, want api.NetRule) {
	m.t.Helper()
	from, addr := modelCallers[0], netip.MustParseAddr(to)
	if addr.Is6() {
		from = api.Address6(modelPool6, from)
	}
	p := modelPacket{from: netip.AddrPortFrom(from, freshPort()), to: netip.AddrPortFrom(addr, 80), proto: unix.IPPROTO_TCP, flags: syn}
	m.expect("call", m.d.pins.Programs.FromTask, p, want)
}

func (m *ruleModel) expectClient(from netip.Addr, want api.NetRule) {
	m.t.Helper()
	m.expect("client", m.d.pins.Programs.UplinkTc, synFrom(from, freshPort()), want)
}

func synFrom(client netip.Addr, port uint16) modelPacket {
	return modelPacket{from: netip.AddrPortFrom(client, port), to: netip.AddrPortFrom(modelNode, 9000), proto: unix.IPPROTO_TCP, flags: syn}
}

func (m *ruleModel) setReach(targets ...api.Target) {
	m.reaches = map[netip.Addr]*api.Reach{modelCallers[0]: {Targets: targets}}
}

func (m *ruleModel) noteLookup(name string, addrs ...string) {
	m.t.Helper()
	for _, addr := range addrs {
		if err := m.d.calls.NoteLookup(api.SeenCall{From: modelCallers[0], Name: name}, []netip.Addr{netip.MustParseAddr(addr)}); err != nil {
			m.t.Fatal(err)
		}
	}
}

func testInternetVerdicts(m *ruleModel) {
	held := []netip.Prefix{netip.MustParsePrefix("203.0.113.5/24"), netip.MustParsePrefix("2001:db8:5::1/64")}
	view := &api.Snapshot{
		Cluster: &api.Cluster{Pool: api.DefaultPool},
		Nodes: map[api.NodeID]*api.Node{
			"a": {Addr: modelNode},
			"b": {Addr: netip.MustParseAddr("10.0.0.2"), Info: api.NodeInfo{PublicRanges: network.PublicRanges(nil, held)}},
		},
	}
	view = view.With([]api.Change{
		{Record: &api.Record{Kind: network.FloatingKind, ID: "203.0.113.200"}}, {Record: &api.Record{Kind: network.FloatingKind, ID: "2001:db8:f::1"}},
	})
	internet := api.Target{Host: api.InternetHost, Internet: true}
	m.internet = network.Internet(view)
	m.setReach(internet)
	m.load()
	public := []string{
		"198.51.100.7", "203.0.113.6", "9.255.255.255", "11.0.0.0", "100.63.255.255", "100.128.0.0", "172.15.255.255", "172.32.0.0", "168.63.129.17",
		"223.255.255.255", "2001:db8::7", "2001:db8:5:1::1", "64:ff9b::198.51.100.7",
	}
	others := []string{
		"10.0.0.2", "172.16.0.1", "172.31.255.255", "192.168.1.1", "198.18.0.1", "0.0.0.1", "240.0.0.1", "fd12::1", "fc00::1", "fec0::1",
		"169.254.169.254", "169.254.170.2", "100.100.100.200", "168.63.129.16", "192.0.0.192", "fd00:ec2::254", "fd20:ce::254", // metadata
		modelNode.String(), "203.0.113.5", "2001:db8:5::1", "2001:db8:5::2", "203.0.113.200", "2001:db8:f::1", modelServer.String(), modelVIP.String(),
		"64:ff9b::169.254.169.254", "64:ff9b::10.0.0.2", "64:ff9b::203.0.113.5", "64:ff9b:1::a00:2", "2002:a9fe:a9fe::1", "2001:0:1::5601:5601",
		"::ffff:169.254.169.254", "::ffff:10.0.0.2", "::169.254.169.254", api.Address6(modelPool6, modelNode).String(),
	}
	for _, lookedUp := range []bool{false, true} {
		if lookedUp {
			m.noteLookup("rebound.example.com", others...)
		}
		for _, to := range public {
			m.expectCall(to, "")
		}
		for _, to := range others {
			m.expectCall(to, api.RuleReach)
		}
	}
	m.setReach(internet, api.Target{Host: "192.168.1.0/24"}, api.Target{Host: "nas.example.com"})
	m.load()
	m.noteLookup("nas.example.com", "fd12::1")
	for to, want := range map[string]api.NetRule{"198.51.100.7": "", "192.168.1.1": "", "fd12::1": "", "10.0.0.2": api.RuleReach} {
		m.expectCall(to, want)
	}
}

// manyRanges returns sorted ranges from 32.0.0.0 on, with gaps between them.
func manyRanges(count, bits int) []netip.Prefix {
	ranges := make([]netip.Prefix, count)
	for i := range ranges {
		ranges[i] = netip.PrefixFrom(netip.AddrFrom4([4]byte{32 + byte(i>>16), byte(i >> 8), byte(i), 0}), bits)
	}
	return ranges
}

// Every range of a large list changes, while clients keep coming.
func testReplacedList(m *ruleModel) {
	const count = 50_000
	m.ports[0].allow, m.ports[1].allow = "list:big", "192.0.2.7,list:big"
	m.setReach(api.Target{Host: "list:big"})
	m.lists = map[api.ListName][]netip.Prefix{"big": manyRanges(count, 25)}
	m.load()
	const former = "32.0.0.100"
	m.expectCall(former, "")
	friends := m.lists["big"]

	var clients sync.WaitGroup
	done, before, strangers := make(chan struct{}), m.refusals()[api.RuleAllow], uint64(0)
	clients.Go(func() {
		for i := 0; ; i++ {
			friend := friends[i*7919%count].Addr()
			stranger := friend.As4()
			stranger[3] = 200
			for _, from := range []netip.Addr{friend, netip.AddrFrom4(stranger)} {
				if _, _, err := m.d.pins.Programs.UplinkTc.Test(synFrom(from, uint16(1024+i/count)).frame()); err != nil {
					m.t.Error(err)
				}
				if from != friend {
					strangers++
				}
				if refused := m.refusals()[api.RuleAllow] - before; refused != strangers {
					m.t.Errorf("after %s: %d clients were refused, want %d", from, refused, strangers)
					return
				}
			}
			select {
			case <-done:
				return
			default:
			}
		}
	})
	m.lists = map[api.ListName][]netip.Prefix{"big": manyRanges(count, 26)}
	have, want := m.load()
	close(done)
	clients.Wait()
	m.t.Logf("%d pairs of clients came meanwhile", strangers)

	if !want.rules.refusesOthers(&have.rules) {
		m.t.Error("the open connections are not checked again")
	}
	m.expectClient(netip.MustParseAddr(former), api.RuleAllow)
	m.expectCall(former, api.RuleReach)
	if stored := m.stored(); stored.named.size() != count || len(stored.ranges) > 10 {
		m.t.Errorf("three rules with one list of %d ranges have %d and %d entries", count, stored.named.size(), len(stored.ranges))
	}
}

func (m *ruleModel) stored() ruleState {
	m.t.Helper()
	stored, err := m.d.readRules()
	if err != nil {
		m.t.Fatal(err)
	}
	return stored
}

// A plan allocates no more with a large list than with a small one, and starts no check of connections.
func testUnchangedList(m *ruleModel) {
	m.ports[0].allow = "list:big"
	allocations := func(count int) float64 {
		m.lists = map[api.ListName][]netip.Prefix{"big": manyRanges(count, 26)}
		m.load()
		return testing.AllocsPerRun(3, func() {
			if have, want := m.load(); want.rules.refusesOthers(&have.rules) || !want.rules.sameLists(&have.rules) {
				m.t.Error("the same plan counts as a change")
			}
		})
	}
	if large, small := allocations(50_000), allocations(1); large > 1.5*small {
		m.t.Errorf("%v allocations with 50,000 ranges, and %v with one", large, small)
	}
}

// One rule may refer to all lists of a cluster.
func testMostLists(m *ruleModel) {
	ranges, targets := manyRanges(api.MaxLists, 24), []api.Target{{Host: api.InternetHost, Internet: true, Ports: api.PortRange{Protocol: api.ICMP}}}
	m.lists = make(map[api.ListName][]netip.Prefix)
	for i := range ranges {
		name := api.ListName(fmt.Sprint("l", i))
		m.lists[name], targets = ranges[i:i+1], append(targets, api.Target{Host: name.Reference()})
	}
	m.ports[0].allow = api.Sources("").WithLists(api.SortedKeys(m.lists)...)
	m.setReach(targets...)
	m.load()
	for _, r := range ranges {
		m.expectClient(r.Addr(), "")
		m.expectCall(r.Addr().String(), "")
	}
	m.expectClient(netip.MustParseAddr("33.0.0.1"), api.RuleAllow)
}

// Blocked lists can have more single addresses than their map has room for.
func testMostBlocks(m *ruleModel) {
	all := manyRanges(mostSingleBlocks+2, 32)
	m.blocked = all
	m.load()
	m.expectClient(all[0].Addr(), api.RuleBlock)
	m.expectClient(all[len(all)-1].Addr(), api.RuleBlock)
	m.blocked = all[1:]
	m.load()
	m.expectClient(all[0].Addr(), "")
	m.expectClient(all[len(all)-2].Addr(), api.RuleBlock)
}

// An address outlasts an idle day if its name still resolves to it.
func testRenewal(m *ruleModel) {
	m.seed = 1 // another service, without the lookups of other tests
	m.setReach(api.Target{Host: "api.example.com"}, api.Target{Host: "*.example.org"})
	m.load()
	m.noteLookup("api.example.com", "198.51.100.1", "198.51.100.2", "2001:db8::1")
	m.d.calls.names, m.d.calls.older = nil, nil // the name server's process was killed
	m.noteLookup("a.example.org", "198.51.100.3")
	m.noteLookup("gone.example.org", "198.51.100.4")
	answers := map[Question][]string{
		{modelCallers[0], "api.example.com", false}: {"198.51.100.1", "198.51.100.9"},
		{modelCallers[0], "api.example.com", true}:  {"2001:db8::1"},
		{modelCallers[0], "a.example.org", false}:   {"198.51.100.3", "198.51.100.4"},
	}
	var asked []Question
	resolve := func(q Question) (addrs []netip.Addr) {
		asked = append(asked, q)
		for _, addr := range answers[q] {
			addrs = append(addrs, netip.MustParseAddr(addr))
		}
		return addrs
	}
	if err := m.d.calls.Renew(resolve); err != nil || len(asked) > 0 {
		m.t.Errorf("for addresses in use, the log asks %v: %v", asked, err)
	}
	for range 2 {
		m.idleFor(resolvedLife/2 + time.Minute)
		if err := m.d.calls.Renew(resolve); err != nil {
			m.t.Fatal(err)
		}
	}
	if _, err := m.d.Sweep(); err != nil {
		m.t.Fatal(err)
	}
	kept := []string{"198.51.100.1", "2001:db8::1", "198.51.100.3"}
	for _, to := range slices.Concat(kept, []string{"198.51.100.2", "198.51.100.4", "198.51.100.9"}) {
		m.expectCall(to, map[bool]api.NetRule{false: api.RuleReach}[slices.Contains(kept, to)])
	}
}

// idleFor makes the addresses of names older.
func (m *ruleModel) idleFor(idle time.Duration) {
	err := edit(m.d.maps[bpf.OrchMapResolved], func(_ bpf.OrchResolvedKey, v *bpf.OrchResolved) bool {
		v.Seen -= ticksOf(idle)
		return true
	})
	if err != nil {
		m.t.Fatal(err)
	}
}

func testNoListLeft(m *ruleModel) {
	m.d.have = nil // as after a restart
	m.load()
	if s := m.stored(); s.besideRanges()+len(s.ranges)+len(s.blocks.single) > 0 {
		m.t.Errorf("without rules, the maps have %+v", s)
	}
}
