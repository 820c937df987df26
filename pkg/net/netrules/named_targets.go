package netrules

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// namedTargets has what the entries internet and list:NAME of a reach stand for. It reads each on first use.
type namedTargets struct {
	internet func() api.Internet
	lists    func() network.Lists
}

func newNamedTargets(snap *api.Snapshot) namedTargets {
	return namedTargets{
		internet: sync.OnceValue(func() api.Internet { return network.Internet(snap) }),
		lists:    sync.OnceValue(func() network.Lists { return new(network.ListReader).Of(snap) }),
	}
}

// allow reports whether such an entry has a remembered call's destination. The addresses of a name are not
// remembered, so every public name counts as the internet. A list lets no name resolve.
func (n namedTargets) allow(entry, call api.Target) bool {
	list, isList := entry.List()
	to, isAddr := call.Addresses()
	switch {
	case !entry.HasPorts(call.Ports):
		return false
	case entry.Internet && isAddr:
		return network.OnInternet(n.internet(), to.Addr())
	case entry.Internet:
		return !api.IsPrivateHost(call.Host)
	case isList && isAddr:
		return slices.ContainsFunc(n.lists().Ranges(list), func(r netip.Prefix) bool { return r.Contains(to.Addr()) })
	}
	return false
}
