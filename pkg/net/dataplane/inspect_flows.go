package dataplane

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
)

const defaultFlowLimit = 1000

// flowID identifies a client's flow. It is the same on the ingress node and on the
// backend's node.
type flowID struct {
	client, dest netip.AddrPort
	proto        uint8
}

// sessionRecord is a session of IPv4 or IPv6.
type sessionRecord struct {
	id flowID
	bpf.OrchSession
}

// Flows lists the flows that this node remembers, as ingress node or as the backend's node.
func (d *Dataplane) Flows(req api.NetFlowsRequest) (*api.NetFlows, error) {
	all, err := inspect(d, (*view).listFlows)
	if err != nil {
		return nil, err
	}
	out := &api.NetFlows{}
	for _, f := range all {
		f.Verdict = "forwarded-tunnel"
		if f.Serving {
			f.Verdict = "delivered"
		}
		if (req.Verdict == "" || f.Verdict == req.Verdict) && (req.Service == "" || f.Service == req.Service) && (!req.Client.IsValid() || f.Client.Addr() == req.Client) {
			out.Flows = append(out.Flows, *f)
		}
	}
	slices.SortFunc(out.Flows, func(a, b api.NetFlow) int {
		return cmp.Or(cmp.Compare(a.Idle, b.Idle), a.Client.Compare(b.Client), a.Frontend.Compare(b.Frontend), cmp.Compare(a.Protocol, b.Protocol))
	})
	out.Total = len(out.Flows)
	limit := cmp.Or(max(req.Limit, 0), defaultFlowLimit)
	out.Flows = out.Flows[:min(limit, out.Total)]
	return out, nil
}

// listFlows joins the flows with their sessions, if the backend is on this node.
func (v *view) listFlows() (map[flowID]*api.NetFlow, error) {
	flows, err := v.flows()
	if err != nil {
		return nil, err
	}
	sessions, err := v.sessions()
	if err != nil {
		return nil, err
	}
	all := make(map[flowID]*api.NetFlow)
	for id, f := range flows {
		nf, b := v.describeFlow(id, f.Flags, f.Seen), v.backends[f.Backend]
		nf.Backend, nf.Ingress = addrPort(b.Addr, b.Port), true
		if b.Port == 0 {
			nf.Backend = netip.AddrPortFrom(nf.Backend.Addr(), id.dest.Port())
		}
		all[id] = nf
	}
	for k, s := range sessions {
		nf := v.describeFlow(s.id, s.Flags, s.Seen)
		nf.Backend, nf.Serving, nf.Via = addrPort(k.K.Backend, k.K.BackendPort), true, addrOf(s.Via)
		nf.DSR = s.Flags&bpf.OrchSeenSEEN_DSR != 0 && s.Via != v.node.Underlay
		switch known := all[s.id]; {
		case known == nil:
		case known.Backend == nf.Backend:
			nf.Ingress, nf.Idle = known.Ingress, min(nf.Idle, known.Idle)
		case !isLater(nf, known):
			continue
		}
		all[s.id] = nf
	}
	return all, nil
}

func (v *view) describeFlow(id flowID, flags bpf.OrchSeen, seen uint32) *api.NetFlow {
	return &api.NetFlow{
		Protocol: protocolOf(id.proto), Client: id.client, Frontend: id.dest, Service: v.serviceAt(id), State: flowState(id.proto, flags),
		Idle: (time.Duration(idleTicks(v.clock.now, seen)) << 30).Round(time.Second),
	}
}

// isLater compares two connections of a client that has used its port again, and has reached another backend.
func isLater(a, b *api.NetFlow) bool {
	if (a.State == label.FlowClosed) != (b.State == label.FlowClosed) {
		return b.State == label.FlowClosed
	}
	return a.Idle < b.Idle
}

func flowState(proto uint8, seen bpf.OrchSeen) string {
	switch {
	case proto == unix.IPPROTO_UDP:
		return label.FlowOpen
	case isOver(seen):
		return label.FlowClosed
	case seen&bothFins != 0:
		return label.FlowClosing
	case seen&bpf.OrchSeenSEEN_ESTABLISHED != 0:
		return label.FlowEstablished
	}
	return label.FlowOpening
}

// serviceAt names the service that a flow goes to: by a port on one address, by virtual IP,
// or by a port on all addresses.
func (v *view) serviceAt(id flowID) string {
	at := api.FrontendKey{Addr: id.dest.Addr(), Port: id.dest.Port(), Protocol: protocolOf(id.proto)}
	virtual, anywhere := api.FrontendKey{Addr: at.Addr}, at
	anywhere.Addr = netip.IPv4Unspecified()
	if w := addr6(at.Addr).W; at.Addr.Is6() && v.node.Pool6 != [3]uint32{} && [3]uint32(w[:3]) == v.node.Pool6 {
		virtual.Addr = addrOf(w[3])
	}
	for _, key := range []api.FrontendKey{at, virtual, anywhere} {
		if service, ok := v.services[frontendKey(key)]; ok {
			return service
		}
	}
	return ""
}

// flows reads the flows of clients that have not ended.
func (v *view) flows() (map[flowID]bpf.OrchFlow, error) {
	all := make(map[flowID]bpf.OrchFlow)
	var err error
	for _, group := range allFlowMaps {
		err = errors.Join(err,
			each(v.maps[group.flows], func(k bpf.OrchFlowKey, f bpf.OrchFlow) { all[flowIDOf(k)] = f }),
			each(v.maps[group.flows6], func(k bpf.OrchFlow6Key, f bpf.OrchFlow) { all[flowIDOf6(k)] = f }))
	}
	maps.DeleteFunc(all, func(id flowID, f bpf.OrchFlow) bool {
		isOutbound := f.Addr == 0 // see remember_call of frontend.h
		return isOutbound || v.backends[f.Backend].Addr != f.Addr || v.clock.hasEnded(id.proto, f.Flags, f.Seen)
	})
	return all, err
}

// sessions reads the sessions that have not ended. The key of an IPv4 session has no IPv6 address in it.
func (v *view) sessions() (map[bpf.OrchSession6Key]sessionRecord, error) {
	all := make(map[bpf.OrchSession6Key]sessionRecord)
	var err error
	for _, group := range allFlowMaps {
		err = errors.Join(err,
			each(v.maps[group.sessions], func(k bpf.OrchSessionKey, s bpf.OrchSession) {
				all[bpf.OrchSession6Key{K: k}] = sessionRecord{sessionID(k, s), s}
			}),
			each(v.maps[group.sessions6], func(k bpf.OrchSession6Key, s bpf.OrchSession6) {
				all[k] = sessionRecord{sessionID6(k, s), s.S}
			}))
	}
	maps.DeleteFunc(all, func(k bpf.OrchSession6Key, r sessionRecord) bool {
		return !v.serves(k.K, r.OrchSession) || v.clock.hasEnded(r.id.proto, r.Flags, r.Seen)
	})
	return all, err
}

func flowIDOf(k bpf.OrchFlowKey) flowID {
	return flowID{addrPort(k.Client, k.ClientPort), addrPort(k.Dest, k.DestPort), k.Proto}
}

func flowIDOf6(k bpf.OrchFlow6Key) flowID {
	return flowID{addrPort6(k.Client, k.K.ClientPort), addrPort6(k.Dest, k.K.DestPort), k.K.Proto}
}

func sessionID(k bpf.OrchSessionKey, s bpf.OrchSession) flowID {
	return flowID{addrPort(s.Client, s.ClientPort), addrPort(s.Dest, s.DestPort), k.Proto}
}

func sessionID6(k bpf.OrchSession6Key, s bpf.OrchSession6) flowID {
	return flowID{addrPort6(s.Client, s.S.ClientPort), addrPort6(s.Dest, s.S.DestPort), k.K.Proto}
}
