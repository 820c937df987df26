package dataplane

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

// Ingress returns the address of the node at which a TCP connection entered the cluster. The arguments are
// the two ends as a task on this node sees them.
func (d *Dataplane) Ingress(client, task netip.AddrPort) (netip.Addr, error) {
	if !client.IsValid() || !task.IsValid() {
		return netip.Addr{}, fmt.Errorf("no connection from %s to %s", client, task)
	}
	return inspect(d, func(v *view) (netip.Addr, error) {
		key := bpf.OrchSessionKey{
			Client: v.short(client.Addr()), ClientPort: be16(client.Port()),
			Backend: v.short(task.Addr()), BackendPort: be16(task.Port()), Proto: unix.IPPROTO_TCP,
		}
		if client.Addr().Unmap().Is4() {
			s, err := findSession[bpf.OrchSession](v.maps[briefMaps.sessions], v.maps[lastingMaps.sessions], key)
			return addrOf(s.Via), err
		}
		s, err := findSession[bpf.OrchSession6](v.maps[briefMaps.sessions6], v.maps[lastingMaps.sessions6], bpf.OrchSession6Key{K: key, Client: addr6(client.Addr())})
		return addrOf(s.S.Via), err
	})
}

// findSession looks among the new sessions first, because a session moves from there to the established ones.
func findSession[V, K any](brief, lasting *ebpf.Map, key K) (session V, err error) {
	if err = brief.Lookup(&key, &session); errors.Is(err, ebpf.ErrKeyNotExist) {
		err = lasting.Lookup(&key, &session)
	}
	if err != nil {
		err = fmt.Errorf("look up a session: %w", err)
	}
	return session, err
}
