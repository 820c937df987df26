package routing

import (
	"net/netip"
	"net/url"
	"slices"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

func asksService(spec *api.ServiceSpec) bool {
	return slices.ContainsFunc(spec.HTTP, func(r api.HTTPRoute) bool { return r.ForwardAuth != nil })
}

// authServers returns a function that indexes the view's services at its first call. Most clusters need no index.
func authServers(view *api.Snapshot) func() network.AuthServers {
	return sync.OnceValue(func() network.AuthServers { return network.NewAuthServers(api.Sorted(view.Services)) })
}

// authAddr returns the virtual IP of the service that the URL names by its full name, if there is one.
func authAddr(view *api.Snapshot, auth *api.ForwardAuth) netip.Addr {
	if auth != nil {
		if at, err := url.Parse(auth.URL); err == nil {
			if svc := view.ServiceByName(at.Hostname()); svc != nil {
				return svc.VIP
			}
		}
	}
	return netip.Addr{}
}
