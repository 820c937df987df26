package dataplane

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
)

// NotOurs is the verdict for a packet that the data plane leaves to the kernel.
const NotOurs = "not ours"

// Trace predicts the path of a client's packet through this node. It makes the decisions of
// the programs, from the same maps. If the client is a task, the path begins at the task's
// interface. Trace sends no packet and changes nothing.
func (d *Dataplane) Trace(req api.NetTraceRequest) (*api.NetTrace, error) {
	return inspect(d, func(v *view) (*api.NetTrace, error) {
		if v.node.Underlay == 0 {
			return &api.NetTrace{Verdict: NotOurs, Path: "the node has no plan yet: the kernel handles every packet"}, nil
		}
		if !req.Addr.IsValid() {
			var err error
			if req.Addr, err = v.ownAddr(d.uplink, req.Client.Addr()); err != nil {
				return nil, err
			}
		}
		if req.Client.Addr().Is4() != req.Addr.Is4() || protocolNumber(req.Protocol) == 0 {
			return nil, api.Errorf(api.CodeInvalid, "a trace takes two addresses of one family, and tcp or udp: %s to %s", req.Client.Addr(), req.Addr)
		}
		t := &tracer{view: v, req: req, out: &api.NetTrace{}, p: packet{
			saddr: v.short(req.Client.Addr()), sport: be16(req.Client.Port()),
			daddr: v.short(req.Addr), dport: be16(req.Port), proto: protocolNumber(req.Protocol),
		}}
		if t.isInside(req.Client.Addr()) {
			return t.out, t.fromTask()
		}
		return t.out, t.fromOutside()
	})
}

// packet has the fields that the programs use, in network byte order.
type packet struct {
	saddr, daddr uint32
	sport, dport uint16
	proto        uint8
}

// hash is flow_hash of packet.h.
func (p packet) hash() uint32 {
	h := uint64(p.saddr)<<32 | uint64(p.daddr)
	h *= 0xff51afd7ed558ccd
	h ^= h >> 32
	h += uint64(p.sport)<<32 | uint64(uint32(p.dport)<<8|uint32(p.proto))
	h *= 0xc4ceb9fe1a85ec53
	h ^= h >> 29
	h *= 0x9e3779b97f4a7c15
	return uint32(h >> 32)
}

// clientHash is client_hash of packet.h.
func (p packet) clientHash() uint32 {
	h := uint64(p.saddr^0xff51afd7) * 0xc4ceb9fe1a85ec53
	h ^= h >> 29
	h *= 0x9e3779b97f4a7c15
	return uint32(h >> 32)
}

func (s *state) inPool(addr uint32) bool { return addr&s.node.PoolMask == s.node.Pool }

func (s *state) shareNetwork(a, b uint64) bool {
	if a == b {
		return a != 0
	}
	_, ok := s.pairs[bpf.OrchNetPair{A: a, B: b}]
	return ok
}

// ownAddr returns an address of the node that a client of this family can call.
func (v *view) ownAddr(uplink int, client netip.Addr) (netip.Addr, error) {
	if client.Is4() {
		return addrOf(v.node.Underlay), nil
	}
	dev, err := net.InterfaceByIndex(uplink)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("look up uplink: %w", err)
	}
	addrs, err := dev.Addrs()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("list addresses of %s: %w", dev.Name, err)
	}
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr().Is6() && prefix.Addr().IsGlobalUnicast() {
			return prefix.Addr(), nil
		}
	}
	return netip.Addr{}, api.Errorf(api.CodeInvalid, "%s has no IPv6 address: name the address that the client calls", dev.Name)
}

type tracer struct {
	*view
	req api.NetTraceRequest
	p   packet
	out *api.NetTrace
}

// end sets the result. It returns nil, so that callers can return it.
func (t *tracer) end(verdict, format string, args ...any) error {
	t.out.Verdict, t.out.Path = verdict, fmt.Sprintf(format, args...)
	return nil
}

func (t *tracer) drop(reason string) error {
	return t.end("drop: "+reason, "%s", meanings[reason])
}

// isInside is is_inside of uplink.h.
func (t *tracer) isInside(addr netip.Addr) bool {
	short := t.short(addr)
	_, task := t.endpoints[short]
	_, virtual := t.frontends[frontendKey(api.FrontendKey{Addr: addrOf(short)})]
	return t.inPool(short) && (addr.Is6() || task || virtual)
}

// fromOutside is from_uplink of uplink.h.
func (t *tracer) fromOutside() error {
	if t.isInside(t.req.Addr) {
		return t.drop(label.DropNotEncapsulated)
	}
	key, fe, ok := t.published(false)
	if !ok {
		return t.end(NotOurs, "nothing is published there: the node itself answers or refuses")
	}
	if t.isOutbound() {
		return t.end(NotOurs, "it answers a connection or datagram from this node")
	}
	return t.balance(key, fe, "passed-no-backend", "no backend is available: the node refuses the connection")
}

// fromTask is from_task_ip of task.h.
func (t *tracer) fromTask() error {
	task, ok := t.endpoints[t.p.saddr]
	switch {
	case !ok:
		return t.end(NotOurs, "no task has the address %s", t.req.Client.Addr())
	case task.Node != t.node.Underlay:
		return t.end(NotOurs, "the task %s sends from the node %s", t.req.Client.Addr(), addrOf(task.Node))
	case t.req.Addr.IsMulticast() || t.req.Addr == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return t.drop("multicast")
	case t.inPool(t.p.daddr):
		return t.toPool(task)
	}
	if _, member := t.members[t.p.daddr]; member && t.req.Protocol == api.UDP && t.req.Port == t.port {
		return t.drop("forged")
	}
	key, fe, ok := t.published(true)
	ownLinkLocal := t.req.Addr.IsLinkLocalUnicast() && t.isLocal()
	toOwnNode := ownLinkLocal || t.p.daddr == t.node.Underlay
	isInternal := task.Flags&bpf.OrchEndpointFlagsENDPOINT_OUTSIDE == 0
	switch {
	case isInternal && !ok && !toOwnNode:
		return t.drop("internal")
	case !ok && t.isConfinedFrom(task):
		return t.drop("link-local")
	case (!ownLinkLocal || t.req.Port != dnsPort) && t.outOfReach():
		return nil
	case ok:
		return t.balance(key, fe, "passed-no-backend", "no backend is available: the kernel refuses the connection")
	}
	return t.end("passed-outside", "outside the cluster: the kernel routes and masquerades it")
}

// toPool is to_pool of task.h.
func (t *tracer) toPool(task bpf.OrchEndpoint) error {
	key := frontendKey(api.FrontendKey{Addr: addrOf(t.p.daddr)})
	if fe, ok := t.frontends[key]; ok {
		t.name(key)
		if !t.shareNetwork(task.Netset, fe.Netset) {
			return t.drop("isolated")
		}
		if t.outOfReach() {
			return nil
		}
		return t.balance(key, fe, "drop: no-backend", meanings["no-backend"])
	}
	other, ok := t.endpoints[t.p.daddr]
	switch {
	case !ok:
		return t.drop(label.DropUnknownDestination)
	case !t.shareNetwork(task.Netset, other.Netset):
		return t.drop("isolated")
	case t.outOfReach():
		return nil
	case other.Node == t.node.Underlay:
		return t.end("delivered", "straight to the task, on this node")
	}
	return t.overlay("forwarded-overlay", other.Node, t.mustEncrypt(task, other) || t.encryptsTo(other.Node))
}

// dnsPort is DNS_PORT of reach.h.
const dnsPort = 53

// isConfinedFrom reports whether the destination is a metadata service that the task may not call: calls_metadata of reach.h.
func (t *tracer) isConfinedFrom(task bpf.OrchEndpoint) bool {
	if task.Flags&bpf.OrchEndpointFlagsENDPOINT_CONFINED == 0 || t.req.Port == dnsPort || t.p.daddr == t.node.Underlay {
		return false
	}
	rules := judge{t.state, t.maps}
	_, isListed := rules.lookUp(bpf.OrchListKindLIST_METADATA, 0, rules.single(t.req.Addr))
	return isListed
}

// outOfReach ends the path if the task may not call the destination.
func (t *tracer) outOfReach() bool {
	rules, to := judge{t.state, t.maps}, netip.AddrPortFrom(t.req.Addr, t.req.Port)
	if rules.mayCall(t.p.saddr, to, t.p.proto) {
		return false
	}
	caller, hint := "the task's service", ""
	for _, reach := range t.rules.reaches {
		if !slices.Contains(reach.Tasks, addrOf(t.p.saddr)) {
			continue
		}
		if caller = reach.Service; len(reach.Internet) > 0 && !rules.onInternet(to.Addr()) {
			hint = "; internet has no private range, node or metadata service"
		}
	}
	_ = t.end("drop: "+string(api.RuleReach), "the x-orch.reach of %s does not list %s/%s, nor a name that it has resolved to that address%s", caller, to, t.req.Protocol, hint)
	return true
}

// refusesClient ends the path if a rule of a frontend refuses the client's new connection.
func (t *tracer) refusesClient(fe bpf.OrchFrontend) bool {
	rules, client := judge{t.state, t.maps}, t.req.Client.Addr()
	switch rule, clients := rules.refusal(fe, client); {
	case client.IsLoopback() || client == t.req.Addr || client == addrOf(t.node.Underlay): // the node's own process
		return false
	case rule == api.RuleBlock:
		_ = t.end("drop: "+string(rule), "%s is blocked: see orch net blocks", api.ShowClients(clients))
	case rule == api.RuleAllow:
		_ = t.end("drop: "+string(rule), "the port's x-orch.allow does not list %s", client)
	case !t.out.Remembered && rules.overLimit(fe, client, t.p.proto):
		_ = t.end("drop: "+string(api.RuleLimit), "%s has used up the x-orch.limit of the port or service for the moment", api.ShowClients(api.ClientOf(client)))
	default:
		return false
	}
	return true
}

// mustEncrypt is must_encrypt of maps.h.
func (s *state) mustEncrypt(a, b bpf.OrchEndpoint) bool {
	return s.node.Tunnel != 0 && (a.Flags|b.Flags)&bpf.OrchEndpointFlagsENDPOINT_ENCRYPTED != 0
}

// encryptsTo is pair_has of maps.h, for MEMBER_ENCRYPT_TO.
func (s *state) encryptsTo(node uint32) bool {
	return s.node.Tunnel != 0 && s.members[node]&bpf.OrchMemberFlagsMEMBER_ENCRYPT_TO != 0
}

// overlay ends the path in the tunnel to another node.
func (t *tracer) overlay(verdict string, node uint32, encrypt bool) error {
	if encrypt && (t.node.Tunnel == wireguardMissing || t.members[node]&bpf.OrchMemberFlagsMEMBER_ENCRYPTS == 0) {
		return t.drop("not-encrypted")
	}
	return t.end(verdict, "in VXLAN%s to %s, and there to the task", inWords(encrypt), addrOf(node))
}

func inWords(encrypted bool) string {
	if encrypted {
		return ", encrypted,"
	}
	return ""
}

// published is find_published of frontend.h.
func (t *tracer) published(fromTask bool) (bpf.OrchFrontend6Key, bpf.OrchFrontend, bool) {
	at := api.FrontendKey{Addr: t.req.Addr, Port: t.req.Port, Protocol: t.req.Protocol}
	key := frontendKey(at)
	if fe, ok := t.frontends[key]; ok {
		return key, fe, true
	}
	at.Addr = netip.IPv4Unspecified()
	key = frontendKey(at)
	fe, ok := t.frontends[key]
	if !ok {
		return key, fe, false
	}
	_, member := t.members[t.p.daddr]
	_, floats := t.floating[addr6(t.req.Addr)]
	everywhere := fe.Flags&bpf.OrchFrontendFlagsFRONTEND_HOST == 0
	callsCluster := fromTask && (member || floats)
	if (callsCluster && everywhere) || t.p.daddr == t.node.Underlay {
		return key, fe, true
	}
	return key, fe, !t.req.Addr.IsLinkLocalUnicast() && t.isLocal()
}

func (t *tracer) isLocal() bool {
	if t.p.daddr == t.node.Underlay {
		return true
	}
	addrs, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(addrs, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr().Unmap() == t.req.Addr
	})
}

func (t *tracer) name(key bpf.OrchFrontend6Key) {
	k := apiKey(key)
	t.out.Frontend, t.out.Service = describeKey(k), t.services[key]
	if !k.Virtual() && k.Addr.IsUnspecified() {
		t.out.Frontend = fmt.Sprintf("*:%d/%s", k.Port, k.Protocol)
	}
}

// balance is choose_backend of frontend.h, and to_backend of forward.h. Without a backend, it
// ends the path with the verdict none.
func (t *tracer) balance(key bpf.OrchFrontend6Key, fe bpf.OrchFrontend, none, noneMeans string) error {
	t.name(key)
	b, ok := t.remembered(fe)
	if t.out.Remembered = ok; t.refusesClient(fe) {
		return nil
	}
	candidates, err := t.backendsOf(fe.Id, nil)
	if err != nil {
		return err
	}
	for _, c := range candidates {
		if c.Share > 0 {
			t.out.Candidates = append(t.out.Candidates, c)
		}
	}
	if !ok {
		left, err := t.waitLeft(fe)
		if err != nil {
			return err
		}
		if left > 0 && t.req.Protocol == api.TCP {
			t.out.Candidates = nil
			return t.end("waiting", "the service's next task is on its way: the client gets no answer and tries again, for at most %v more", left.Round(time.Second))
		}
		table, err := t.table(fe.Id)
		if err != nil {
			return err
		}
		if len(table) == 0 {
			return t.end(none, "%s", noneMeans)
		}
		hash := t.p.hash()
		if fe.Flags&bpf.OrchFrontendFlagsFRONTEND_AFFINITY != 0 {
			hash = t.p.clientHash()
		} else if t.p.sport == 0 {
			return t.end("depends on the client's port", "one of the backends that take new flows; give CLIENT:PORT to know which")
		}
		id, err := t.pickBackend(fe.Id, table, hash)
		if err != nil {
			return err
		}
		b = t.backends[id]
	}
	port := b.Port
	if port == 0 {
		port = t.p.dport
	}
	t.out.Backend = addrPort(b.Addr, port)
	backend := t.endpoints[b.Addr]
	node := backend.Node
	if node == t.node.Underlay {
		t.out.Return = "from the task straight to the client"
		return t.end("delivered", "to the task, on this node")
	}
	encrypt := t.mustEncrypt(backend, t.endpoints[t.p.saddr]) || t.encryptsTo(node)
	if returnOf(fe) == api.ReturnDSR && !t.isInside(t.req.Client.Addr()) {
		t.out.Return = fmt.Sprintf("from %s straight to the client, as from %s (dsr)", addrOf(node), t.req.Addr)
	} else {
		t.out.Return = fmt.Sprintf("in VXLAN%s from %s back to this node, and from here to the client", inWords(encrypt), addrOf(node))
	}
	return t.overlay("forwarded-tunnel", node, encrypt)
}

// flow looks up the packet's flow, sent to an address of the node.
func (t *tracer) flow(dest uint32, dest6 netip.Addr) (bpf.OrchFlow, bool) {
	k := bpf.OrchFlowKey{Client: t.p.saddr, Dest: dest, ClientPort: t.p.sport, DestPort: t.p.dport, Proto: t.p.proto}
	client := t.req.Client.Addr()
	key := any(k)
	if !client.Is4() {
		key = bpf.OrchFlow6Key{K: k, Client: addr6(client), Dest: addr6(dest6)}
	}
	var f bpf.OrchFlow
	lasting, brief := flowsFor(t.maps, t.p.proto, client)
	known := lasting.Lookup(key, &f) == nil || brief.Lookup(key, &f) == nil
	return f, known
}

// isOutbound reports whether the packet answers an outbound call: see remember_call and
// answers_datagram of frontend.h.
func (t *tracer) isOutbound() bool {
	f, known := t.flow(t.p.daddr, t.req.Addr)
	if t.p.proto != unix.IPPROTO_UDP || known {
		return known && f.Addr == 0
	}
	f, known = t.flow(0, netip.IPv6Unspecified())
	_, there := t.endpoints[f.Caller]
	return known && (there || f.Caller == 0) && idleTicks(t.clock.now, f.Seen) <= ticksUDPCalled
}

// remembered returns the backend of the packet's flow: see look_up_flow of frontend.h.
func (t *tracer) remembered(fe bpf.OrchFrontend) (bpf.OrchBackend, bool) {
	f, known := t.flow(t.p.daddr, t.req.Addr)
	b := t.backends[f.Backend]
	return b, known && b.Addr == f.Addr && b.Frontend == fe.Id && !isOver(f.Flags) && !t.clock.hasEnded(t.p.proto, f.Flags, f.Seen)
}
