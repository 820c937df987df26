package dataplane

import (
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// Frontends lists the addresses and ports that clients can connect to, with the backends in
// the kernel. The tasks are not filled in, because the data plane does not know them.
func (d *Dataplane) Frontends() ([]api.NetFrontend, error) { return inspect(d, (*view).listFrontends) }

func (v *view) listFrontends() ([]api.NetFrontend, error) {
	flows, err := v.flows()
	if err != nil {
		return nil, err
	}
	open := make(map[uint32]int) // flows by backend
	for _, f := range flows {
		if !isOver(f.Flags) {
			open[f.Backend]++
		}
	}
	list := make([]api.NetFrontend, 0, len(v.frontends))
	for key, fe := range v.frontends {
		k := apiKey(key)
		sum, err := sumStats(v.maps, bpf.OrchMapFrontendStats, fe.Id)
		if err != nil {
			return nil, err
		}
		f := api.NetFrontend{
			Addr: k.Addr, Port: k.Port, Protocol: k.Protocol, Service: v.services[key],
			Packets: sum.Packets, Bytes: sum.Bytes, NewFlows: sum.Flows,
		}
		if !k.Virtual() {
			f.Return = returnOf(fe)
		}
		if f.Backends, err = v.backendsOf(fe.Id, open); err != nil {
			return nil, err
		}
		list = append(list, f)
	}
	slices.SortFunc(list, func(a, b api.NetFrontend) int { return compareKeys(a.Key(), b.Key()) })
	return list, nil
}

func returnOf(fe bpf.OrchFrontend) api.Return {
	if fe.Flags&bpf.OrchFrontendFlagsFRONTEND_DSR != 0 {
		return api.ReturnDSR
	}
	return api.ReturnTunnel
}

// backendsOf lists a frontend's backends by address.
func (v *view) backendsOf(frontend uint32, open map[uint32]int) ([]api.NetBackend, error) {
	shares, err := v.shares(frontend)
	if err != nil {
		return nil, err
	}
	var list []api.NetBackend
	for id, b := range v.backends {
		if b.Frontend != frontend {
			continue
		}
		sum, err := sumStats(v.maps, bpf.OrchMapBackendStats, id)
		if err != nil {
			return nil, err
		}
		var handshakes bpf.OrchHandshakeSum
		if err := v.maps[bpf.OrchMapHandshakeSums].Lookup(id, &handshakes); err != nil {
			return nil, fmt.Errorf("read handshake_sums: %w", err)
		}
		nb := api.NetBackend{
			Addr: addrOf(b.Addr), Port: be16(b.Port), Node: addrOf(v.endpoints[b.Addr].Node).String(),
			State: api.BackendActive, Flows: open[id], Share: shares[id],
			Packets: sum.Packets, Bytes: sum.Bytes, NewFlows: sum.Flows,
			Handshakes: handshakes.Count, HandshakeTime: time.Duration(handshakes.Micros) * time.Microsecond,
		}
		switch admitted := v.admitted(id); {
		case b.Flags&bpf.OrchBackendFlagsBACKEND_DRAINING != 0:
			nb.State = api.BackendDraining
		case !v.reachable(b.Addr):
			nb.State = api.BackendUnreachable
		case admitted == 0:
			nb.State = api.BackendAvoided
		case admitted < admitAll:
			nb.State = api.BackendWarming
		}
		list = append(list, nb)
	}
	slices.SortFunc(list, func(a, b api.NetBackend) int { return a.Addr.Compare(b.Addr) })
	return list, nil
}

// table returns the places of a frontend's Maglev table.
func (v *view) table(frontend uint32) ([]uint32, error) {
	if content := v.tables[frontend]; len(content) > 0 {
		return content[1:], nil
	}
	return readTable(v.maps[bpf.OrchMapTables], frontend)
}
