package api

import (
	"net/netip"
	"slices"
)

// A guard restricts who may reach a service, or what the service may call. This file says whether a spec has one.
// pkg/plan/change/guards.go has the table of all guards, and rollback_guards.go keeps them during a rollback.

// Restricts reports whether the sources leave out some clients. Users write 0.0.0.0/0 or ::/0 to admit everybody.
func (s Sources) Restricts() bool {
	return s != "" && !slices.ContainsFunc(s.Ranges(), func(r netip.Prefix) bool { return r.Bits() == 0 })
}

// Exposure says who can reach an address. A higher value stands for more clients.
type Exposure int

const (
	ExposedToNode Exposure = iota
	ExposedToPrivateNetwork
	ExposedToAll
)

// Exposure returns who can reach the port's address, whatever its allow.
func (p Port) Exposure() Exposure {
	carrierNAT := netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64, 0, 0}), 10) // Tailscale uses it
	switch addr := p.OnlyAt(); {
	case addr.IsLoopback():
		return ExposedToNode
	case addr.IsPrivate(), addr.IsLinkLocalUnicast(), carrierNAT.Contains(addr):
		return ExposedToPrivateNetwork
	}
	return ExposedToAll
}

// LosesAddress reports whether the port's next form answers at a less private address, without an allow in its place.
func (p Port) LosesAddress(next Port) bool {
	return next.Exposure() > p.Exposure() && !next.Allow.Restricts()
}

// PortsLike returns the spec's ports that stand for a port of another version of the spec. These are the ports at the
// same place, or else those with the same number, or else those with the same target.
func (s *ServiceSpec) PortsLike(p Port) []Port {
	sameNumber := func(o Port) bool { return p.Published != 0 && o.Published == p.Published }
	sameTarget := func(o Port) bool { return o.Target == p.Target }
	for _, isLike := range []func(Port) bool{p.SamePlace, sameNumber, sameTarget} {
		var found []Port
		for _, o := range s.Ports {
			if o.Protocol == p.Protocol && isLike(o) {
				found = append(found, o)
			}
		}
		if len(found) > 0 {
			return found
		}
	}
	return nil
}

// Restricts reports whether some calls are refused. The reach may be nil.
func (r *Reach) Restricts() bool { return r != nil && !r.Learn }

// NetworkOwner returns the spec whose networks and reach apply to the tasks of a spec. That is the spec itself, unless it
// is a sidecar's.
func (s *Snapshot) NetworkOwner(spec *ServiceSpec) *ServiceSpec {
	name := spec.Task.NetworkMode.Owner()
	if name == "" {
		return spec
	}
	if owner := s.ServiceByName(name); owner != nil {
		return &owner.Spec
	}
	return spec
}

// KeepsInside reports whether the networks of a service keep its tasks from calling addresses outside the cluster.
func (s *Snapshot) KeepsInside(spec *ServiceSpec) bool {
	spec = s.NetworkOwner(spec)
	isOpen := func(name string) bool {
		n := s.NetworkByName(name)
		return n == nil || !n.Internal
	}
	if len(spec.Networks) == 0 {
		return spec.Task.NetworkMode == NetworkNone
	}
	return !slices.ContainsFunc(spec.Networks, isOpen)
}

// LosesEncryption reports whether a service's next spec leaves its last encrypted network, and still has traffic.
func (s *Snapshot) LosesEncryption(old, next *ServiceSpec) bool {
	old, next = s.NetworkOwner(old), s.NetworkOwner(next)
	return old.EncryptedNetwork(s) != nil && next.EncryptedNetwork(s) == nil && next.Task.NetworkMode != NetworkNone
}
