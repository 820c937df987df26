package metrics

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/plan/network"
)

// onlyForKnownClients refuses strangers. It ignores X-Forwarded-For, which any client can send.
func (s Sources) onlyForKnownClients(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peer, _ := netip.ParseAddrPort(r.RemoteAddr) // no range has the zero address
		client := peer.Addr().Unmap().WithZone("")
		if s.knows(client) {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Connection", "close") // frees one of maxConnections
		http.Error(w, fmt.Sprintf("%s may not read the metrics: add it to `orch cluster update --metrics-allow`", client), http.StatusForbidden)
	})
}

// knows reports whether a client may read the metrics.
func (s Sources) knows(client netip.Addr) bool {
	if network.IsPrivateClient(client) {
		return true
	}
	known := s.labels()
	return known != nil && slices.ContainsFunc(known.Clients, func(r netip.Prefix) bool { return r.Contains(client) })
}
