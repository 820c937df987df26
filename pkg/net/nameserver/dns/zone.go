// Package dns is a node's name server for its tasks. It resolves the names of services and tasks on
// the networks that the client shares with them.
//
// These names are in an api.Zone, which the node's agent replaces as a whole. Queries for other names
// are forwarded to the node's own name servers.
package dns

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// tasksPrefix before a service's name stands for the addresses of its tasks.
const tasksPrefix = "tasks."

// lookup returns the addresses of a name, or of NAME.NETWORK, for a client with the address self.
func lookup(z *api.Zone, c *api.NameClient, self netip.Addr, name string) (addrs []netip.Addr, found bool) {
	if addrs, found = lookupOn(z, c, self, c.Networks, name); found {
		return addrs, true
	}
	for i := len(name) - 1; i > 0; i-- { // both names may have dots
		if name[i] != '.' {
			continue
		}
		if number := z.Networks[name[i+1:]]; slices.Contains(c.Networks, number) {
			if addrs, found = lookupOn(z, c, self, []uint32{number}, name[:i]); found {
				return addrs, true
			}
		}
	}
	return nil, false
}

// lookupOn returns the addresses of a name on these networks.
func lookupOn(z *api.Zone, c *api.NameClient, self netip.Addr, networks []uint32, name string) (addrs []netip.Addr, found bool) {
	if service, ok := strings.CutPrefix(name, tasksPrefix); ok {
		if owners := ownersOf(z.Names, nil, c, networks, service); len(owners) > 0 {
			return join(owners, func(n *api.Named) []netip.Addr { return n.Tasks }), true
		}
	}
	owners := ownersOf(z.Names, z.Hosts, c, networks, name)
	if len(owners) == 1 && c.Alone != "" && owners[0].Service == c.Alone {
		return []netip.Addr{self}, true
	}
	return join(owners, func(n *api.Named) []netip.Addr { return n.Addrs }), len(owners) > 0
}

// ownersOf returns what a name stands for, on the first network that has it. The client's links take
// precedence on all networks, then the names of its own stack, then the full names of services. Others may
// share a name.
func ownersOf(names, hosts map[uint32]map[string][]*api.Named, c *api.NameClient, networks []uint32, name string) []*api.Named {
	if service, linked := c.Links[name]; linked {
		name = service
	}
	for _, precedes := range []func(*api.Named) bool{
		func(n *api.Named) bool { return n.Stack == c.Stack },
		func(n *api.Named) bool { return n.Name == name },
		func(*api.Named) bool { return true },
	} {
		for _, all := range []map[uint32]map[string][]*api.Named{names, hosts} {
			for _, network := range networks {
				var owners []*api.Named
				for _, n := range all[network][name] {
					if precedes(n) {
						owners = append(owners, n)
					}
				}
				if len(owners) > 0 {
					return owners
				}
			}
		}
	}
	return nil
}

// join returns the addresses of all owners of a name.
func join(owners []*api.Named, addrs func(*api.Named) []netip.Addr) []netip.Addr {
	var all []netip.Addr
	for _, n := range owners {
		all = append(all, addrs(n)...)
	}
	return all
}

// ours reports whether a name can only be the cluster's: a single label, or one after "tasks.". Queries
// for such names are never forwarded.
func ours(name string) bool {
	return name != "" && !strings.Contains(strings.TrimPrefix(name, tasksPrefix), ".")
}
