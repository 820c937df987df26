package dataplane

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// TestRulesModel sends generated packets through the real programs, under generated rules that keep changing. A plain
// model must agree with each verdict, and so must the trace. ORCH_SEEDS sets the number of seeds.
func TestRulesModel(t *testing.T) {
	need.BPF(t)
	seeds, err := strconv.Atoi(os.Getenv("ORCH_SEEDS"))
	if err != nil {
		seeds = 6
	}
	var d *Dataplane
	seen := make(map[string]int)
	for seed := range seeds {
		if seed%100 == 0 { // empty maps, before freshPort repeats a port
			d = loadedFor(t, (&ruleModel{}).plan())
		}
		m := &ruleModel{t: t, d: d, seed: seed, Rand: rand.New(rand.NewPCG(uint64(seed), 49)), seen: seen}
		for range 5 {
			m.changeRules()
			for range 40 {
				m.client()
				m.lookup()
				m.call()
			}
		}
	}
	t.Logf("verdicts: %v", seen)
	for _, verdict := range []string{
		"client: ", "client: blocked", "client: not-allowed", "client: over-limit", "handshake: ", "handshake: over-limit",
		"open: ", "open: blocked", "open: not-allowed", "call: ", "call: not-in-reach", "by name: ",
		"client in a list: ", "exempt client: ", "own limit: over-limit", "by list: ", "by internet: ", "beside internet: not-in-reach",
	} {
		if seen[verdict] == 0 {
			t.Errorf("no packet had the verdict %q", verdict)
		}
	}
}

var (
	modelNode    = netip.MustParseAddr("192.0.2.1")
	modelNode6   = netip.MustParseAddr("2001:db8:ffff::1")
	modelPool    = netip.MustParsePrefix(api.DefaultPool)
	modelPool6   = api.Pool6("rules")
	modelServer  = netip.MustParseAddr("10.128.0.1") // the backend of all frontends
	modelVIP     = netip.MustParseAddr("10.128.0.2")
	modelCallers = []netip.Addr{netip.MustParseAddr("10.128.0.3"), netip.MustParseAddr("10.128.0.4"), netip.MustParseAddr("10.128.0.5")}
	modelPorts   = []uint16{53, 80, 255, 256, 443, 8000, 8001, 65535}
	modelNames   = []string{"example.com", "a.example.com", "b.a.example.com", "notexample.com", "example.org"}
)

// ruleModel has the rules as lists, and searches them one by one.
type ruleModel struct {
	*rand.Rand
	t    *testing.T
	d    *Dataplane
	seed int
	seen map[string]int

	blocked, trusted []netip.Prefix
	trustedLists     []api.ListName
	lists            map[api.ListName][]netip.Prefix
	internet         api.Internet
	confined         []netip.Addr
	metadata         []netip.Prefix
	services         [2]modelService
	ports            [4]modelPort // of the services in turn
	reaches          map[netip.Addr]*api.Reach
	resolved         map[netip.Addr]map[netip.Addr][]string // names, by task and address
	used             map[modelShare]int
	open             []modelPacket
	round            int
}

type modelService struct {
	limit  int // connections a day; 0: none
	exempt api.Sources
}

type modelPort struct {
	allow api.Sources
	limit int // in place of the service's
}

type modelShare struct {
	service, limit int
	port           int // noPort for the service's limit
	client         netip.Prefix
	proto          uint8
}

const noPort = -1

func pick[T any](m *ruleModel, list []T) T { return list[m.IntN(len(list))] }

// addr returns one of a few addresses that share prefixes of many lengths.
func (m *ruleModel) addr() netip.Addr {
	if m.IntN(3) > 0 {
		return netip.AddrFrom4([4]byte{pick(m, []byte{10, 198}), 18, byte(m.IntN(2)), pick(m, []byte{1, 2, 129})})
	}
	return netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 7: byte(m.IntN(2)), 8: byte(m.IntN(2)) << 7, 15: byte(1 + m.IntN(2))})
}

func (m *ruleModel) ranges(most int, shortest int) (list []netip.Prefix) {
	for range m.IntN(most + 1) {
		a, lengths := m.addr(), []int{0, 8, 23, 24, 25, 31, 32, 32}
		if a.Is6() {
			lengths = []int{0, 32, 63, 64, 65, 127, 128, 128}
		}
		list = append(list, netip.PrefixFrom(a, pick(m, lengths[shortest:])).Masked())
	}
	return list
}

func (m *ruleModel) portRange() api.PortRange {
	a, b := pick(m, modelPorts), pick(m, modelPorts)
	return pick(m, []api.PortRange{
		{}, {Protocol: api.ICMP}, {Protocol: api.Lookup}, {First: a, Last: a, Protocol: api.TCP}, {First: a, Last: a, Protocol: api.UDP},
		{First: min(a, b), Last: max(a, b), Protocol: api.TCP}, {First: min(a, b), Last: max(a, b), Protocol: api.UDP},
	})
}

func (m *ruleModel) reach() *api.Reach {
	switch m.IntN(8) {
	case 0:
		return nil
	case 1:
		return &api.Reach{Learn: true}
	}
	reach := &api.Reach{}
	for _, r := range m.ranges(5, 0) {
		reach.Targets = append(reach.Targets, api.Target{Host: api.ShowClients(r), Ports: m.portRange()})
	}
	for range m.IntN(5) {
		host := pick(m, []string{"example.com", "*.example.com", "a.example.com", "*", modelServer.String(), modelVIP.String()})
		reach.Targets = append(reach.Targets, api.Target{Host: host, Ports: m.portRange()})
	}
	reach.Targets = append(reach.Targets, m.namedTargets()...)
	return reach
}

func (m *ruleModel) serviceOf(task netip.Addr) api.ServiceID {
	return api.ServiceID(fmt.Sprint(m.seed, task))
}

func (m *ruleModel) plan() api.NetworkPlan {
	plan := api.NetworkPlan{
		Underlay: modelNode, Pool: modelPool, Pool6: modelPool6, Members: []api.Member{{Node: "a", Addr: modelNode}},
		Rules: api.PlanRules{Blocked: m.blocked, Trusted: m.trusted, TrustedLists: m.trustedLists, Lists: m.lists, Internet: m.internet,
			Confined: m.confined, Metadata: m.metadata},
		Frontends: []api.Frontend{{FrontendKey: api.FrontendKey{Addr: modelVIP}, Networks: []uint32{1}, Backends: []api.Backend{{Addr: modelServer, Weight: 1}}}},
	}
	for _, task := range append([]netip.Addr{modelServer}, modelCallers...) {
		plan.Endpoints = append(plan.Endpoints, api.PlanEndpoint{Addr: task, Node: modelNode, IfIndex: 1, Networks: []uint32{1}, Outside: true})
		if reach := m.reaches[task]; reach != nil {
			plan.Rules.Reaches = append(plan.Rules.Reaches, m.planReach(task, reach))
		}
	}
	for i, port := range m.ports {
		share := m.shareOf(i)
		for _, at := range []netip.Addr{netip.IPv4Unspecified(), modelNode6} {
			for _, protocol := range []api.Protocol{api.TCP, api.UDP} {
				f := api.Frontend{
					FrontendKey: api.FrontendKey{Addr: at, Port: uint16(9000 + i), Protocol: protocol}, Service: fmt.Sprint(m.seed, " ", share.service),
					Allow: port.allow, Backends: []api.Backend{{Addr: modelServer, Port: 80, Weight: 1}},
				}
				if share.limit > 0 {
					f.Limit, f.OwnLimit, f.Exempt = api.Rate{Count: share.limit, Per: 24 * time.Hour}, port.limit > 0, m.services[share.service].exempt
				}
				plan.Frontends = append(plan.Frontends, f)
			}
		}
	}
	return plan
}

func (m *ruleModel) planReach(task netip.Addr, reach *api.Reach) *api.PlanReach {
	r := &api.PlanReach{
		ID: m.serviceOf(task), Tasks: []netip.Addr{task}, Learn: reach.Learn,
		Ranges: map[netip.Prefix][]api.PortRange{}, Lists: map[api.ListName][]api.PortRange{},
	}
	for _, target := range reach.Targets {
		addrs, isRange := target.Addresses()
		switch list, isList := target.List(); {
		case target.Internet:
			r.Internet = append(r.Internet, target.Ports)
		case isList:
			r.Lists[list] = append(r.Lists[list], target.Ports)
		case isRange:
			r.Ranges[addrs] = append(r.Ranges[addrs], target.Ports)
		default:
			r.Names = append(r.Names, target)
		}
	}
	return r
}

// shareOf returns what a port's clients use up, without the client and the protocol.
func (m *ruleModel) shareOf(port int) modelShare {
	service := port % len(m.services)
	if own := m.ports[port].limit; own > 0 {
		return modelShare{service: service, limit: own, port: port}
	}
	return modelShare{service: service, limit: m.services[service].limit, port: noPort}
}

func (m *ruleModel) drawRules() {
	m.blocked, m.trusted, m.trustedLists = m.ranges(3, 3), m.ranges(1, 4), m.listNames(m.IntN(2))
	for i := range m.services {
		m.services[i] = modelService{m.IntN(3), api.SourcesOf(m.ranges(1, 3)).WithLists(m.listNames(1)...)}
	}
	for i := range m.ports {
		m.ports[i] = modelPort{api.SourcesOf(m.ranges(3, 0)).WithLists(m.listNames(2)...), pick(m, []int{0, 0, 1, 2})}
	}
	m.reaches = make(map[netip.Addr]*api.Reach)
	for _, task := range modelCallers {
		m.reaches[task] = m.reach()
	}
}

// changeRules replaces the lists, and mostly all rules too. It checks which open connections go on.
func (m *ruleModel) changeRules() {
	if m.round++; m.round == 1 {
		m.used, m.resolved = make(map[modelShare]int), make(map[netip.Addr]map[netip.Addr][]string)
	}
	if m.drawLists(); m.round == 1 || m.IntN(4) > 0 {
		m.drawRules()
	}
	if m.IntN(2) == 0 { // as after a restart
		m.d.have = nil
	}
	have, err := m.d.current()
	if err != nil {
		m.t.Fatal(err)
	}
	want := wanted(m.plan(), have, 1500)
	if err := m.d.add(have, want); err != nil {
		m.t.Fatal(err)
	}
	if err := m.d.remove(have, want); err != nil {
		m.t.Fatal(err)
	}
	m.d.have = want
	if _, err := m.d.Sweep(); err != nil {
		m.t.Fatal(err)
	}
	for _, p := range m.open {
		m.expect("open", m.ingress(p), p, m.refusal(p))
	}
	m.open = nil
}

func anyHas(ranges []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Contains(addr) })
}

func (m *ruleModel) refusal(p modelPacket) api.NetRule {
	switch allow := m.ports[p.to.Port()-9000].allow; {
	case anyHas(m.blocked, p.from.Addr()):
		return api.RuleBlock
	case allow != "" && !m.has(allow, p.from.Addr()):
		return api.RuleAllow
	}
	return ""
}

// ingress returns one of the two programs that judge a client. XDP leaves IPv6 to TC.
func (m *ruleModel) ingress(p modelPacket) *ebpf.Program {
	if p.from.Addr().Is4() && m.IntN(2) == 0 {
		return m.d.pins.Programs.UplinkXdp
	}
	return m.d.pins.Programs.UplinkTc
}

// nextPort gives each flow ports of its own.
var nextPort = uint16(1024)

func freshPort() uint16 {
	nextPort = max(1024, nextPort+1)
	return nextPort
}

// client opens a flow to a published port. Some TCP clients are forged, and do not see the answer.
func (m *ruleModel) client() {
	i, from, to := m.IntN(len(m.ports)), m.addr(), modelNode
	if from.Is6() {
		to = modelNode6
	}
	p := modelPacket{from: netip.AddrPortFrom(from, freshPort()), to: netip.AddrPortFrom(to, uint16(9000+i)), proto: pick(m, []uint8{unix.IPPROTO_TCP, unix.IPPROTO_UDP}), flags: syn}
	share := m.shareOf(i)
	share.client, share.proto = netip.PrefixFrom(from, min(from.BitLen(), 64)).Masked(), p.proto
	exempt := m.has(m.services[share.service].exempt, from) || m.inLists(m.trustedLists, from)
	limited, want := share.limit > 0 && !anyHas(m.trusted, from) && !exempt, m.refusal(p)
	if want == "" && limited && m.used[share] >= share.limit {
		want = api.RuleLimit
	}
	m.count("client in a list", want, m.inLists(m.ports[i].allow.Lists(), from))
	m.count("exempt client", want, exempt && share.limit > 0)
	m.count("own limit", want, share.port != noPort)
	m.expectTrace(p, want)
	if late := p; p.proto == unix.IPPROTO_TCP && m.IntN(4) == 0 { // of an earlier connection, through another node
		late.flags = ack
		m.expect("late", m.ingress(p), late, want)
	}
	m.expect("client", m.ingress(p), p, want)
	if want != "" {
		return
	}
	m.expect("again", m.d.pins.Programs.UplinkTc, p, "") // as after XDP, and no new flow
	if p.proto == unix.IPPROTO_TCP {
		server, seq := modelServer, m.Uint32()
		if from.Is6() {
			server = api.Address6(modelPool6, server)
		}
		m.expect("answer", m.d.pins.Programs.FromTask, modelPacket{netip.AddrPortFrom(server, 80), p.from, p.proto, syn | ack, seq, 1}, "")
		p.flags, p.ack = ack, seq+1
		if forged := p; share.limit > 0 && m.IntN(2) == 0 {
			forged.flags, forged.ack = pick(m, []byte{ack, ack | rst, ack | fin}), pick(m, []uint32{0, seq, seq + 2})
			m.expect("handshake", m.ingress(p), forged, api.RuleLimit)
			return
		}
		m.expect("handshake", m.ingress(p), p, "")
	}
	if limited {
		m.used[share]++
	}
	m.open = append(m.open, p)
}

// lookup has a task resolve a name, as the name server reports it.
func (m *ruleModel) lookup() {
	task, name, addr := pick(m, modelCallers), pick(m, modelNames), m.addr()
	reach := m.reaches[task]
	if m.IntN(4) > 0 || reach == nil || !reach.Learn && !slices.ContainsFunc(reach.Targets, func(t api.Target) bool { return t.Internet || matches(t.Host, name) }) {
		return
	}
	if m.resolved[task] == nil {
		m.resolved[task] = make(map[netip.Addr][]string)
	}
	m.resolved[task][addr] = append(m.resolved[task][addr], name)
	if err := m.d.calls.NoteLookup(api.SeenCall{From: task, Name: name}, []netip.Addr{addr}); err != nil {
		m.t.Fatal(err)
	}
}

func matches(pattern, name string) bool {
	return pattern == "*" || pattern == name || strings.HasPrefix(pattern, "*.") && strings.HasSuffix(name, pattern[1:])
}

// call sends a task's first packet to a destination.
func (m *ruleModel) call() {
	task, to := pick(m, modelCallers), pick(m, []netip.Addr{m.addr(), m.addr(), m.addr(), modelServer, modelVIP})
	p := modelPacket{proto: pick(m, []uint8{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_ICMP, unix.IPPROTO_GRE}), flags: syn}
	port, protocol := pick(m, modelPorts), protocolOf(p.proto)
	if p.proto == unix.IPPROTO_ICMP {
		protocol = api.ICMP
	}
	want, what := api.NetRule(""), "call"
	if reach := m.reaches[task]; reach != nil && !reach.Learn {
		want = api.RuleReach
		for _, t := range reach.Targets {
			if ports := t.Ports; ports.Protocol != "" && (ports.Protocol != protocol || protocol != api.ICMP && (port < ports.First || port > ports.Last)) {
				continue
			}
			if addrs, ok := t.Addresses(); ok && addrs.Contains(to) && (addrs.IsSingleIP() || !modelPool.Contains(to)) {
				want = ""
			} else if slices.ContainsFunc(m.resolved[task][to], func(name string) bool { return matches(t.Host, name) }) {
				want, what = "", "by name"
			} else if how := m.namedTargetHas(t, to); how != "" {
				want, what = "", how
			}
			m.count("beside internet", want, t.Internet)
		}
	}
	if modelPool.Contains(to) && m.IntN(2) == 0 {
		to = api.Address6(modelPool6, to)
	}
	if to.Is6() {
		task = api.Address6(modelPool6, task)
	}
	p.from, p.to = netip.AddrPortFrom(task, freshPort()), netip.AddrPortFrom(to, port)
	if protocolOf(p.proto) != "" {
		m.expectTrace(p, want)
	}
	m.expect(what, m.d.pins.Programs.FromTask, p, want)
}

func (m *ruleModel) expect(what string, program *ebpf.Program, p modelPacket, want api.NetRule) {
	m.t.Helper()
	before := m.refusals()
	if _, _, err := program.Test(p.frame()); err != nil {
		m.t.Fatal(err)
	}
	var got api.NetRule
	for rule, count := range m.refusals() {
		if count != before[rule] {
			got += rule
		}
	}
	if m.seen[what+": "+string(got)]++; got != want {
		m.fail(what, p, got, want)
	}
}

// count records a verdict for a kind of packet, if the packet is of that kind.
func (m *ruleModel) count(what string, verdict api.NetRule, applies bool) {
	if applies {
		m.seen[what+": "+string(verdict)]++
	}
}

func (m *ruleModel) expectTrace(p modelPacket, want api.NetRule) {
	m.t.Helper()
	trace, err := m.d.Trace(api.NetTraceRequest{Client: p.from, Addr: p.to.Addr(), Port: p.to.Port(), Protocol: protocolOf(p.proto)})
	if err != nil {
		m.t.Fatal(err)
	}
	if got, dropped := strings.CutPrefix(trace.Verdict, "drop: "); dropped != (want != "") || dropped && got != string(want) {
		m.fail("trace", p, api.NetRule(trace.Verdict), want)
	}
}

func (m *ruleModel) fail(what string, p modelPacket, got, want api.NetRule) {
	m.t.Helper()
	m.t.Fatalf("seed %d, round %d, %s: %s to %s, protocol %d: got %q, want %q\nblocked %v, trusted %v %v\nlists %v\ninternet %v\nservices %v, ports %v\nreaches %v\nresolved %v",
		m.seed, m.round, what, p.from, p.to, p.proto, got, want, m.blocked, m.trusted, m.trustedLists, m.lists, m.internet, m.services, m.ports, m.reaches, m.resolved)
}

// refusals reads the programs' counters.
func (m *ruleModel) refusals() map[api.NetRule]uint64 {
	counts := make(map[api.NetRule]uint64)
	rules := maps.Clone(ruleOf)
	rules[bpf.OrchVerdictDROP_LINK_LOCAL] = "link-local"
	for verdict, rule := range rules {
		values, err := perCPU[bpf.OrchCounter](m.d.maps[bpf.OrchMapVerdicts], uint32(verdict))
		if err != nil {
			m.t.Fatal(err)
		}
		for _, c := range values {
			counts[rule] += c.Packets
		}
	}
	return counts
}
