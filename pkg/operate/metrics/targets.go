package metrics

import (
	"encoding/json"
	"net/http"
	"net/netip"

	"github.com/orch-dev/orch/pkg/api"
)

// target is an entry of Prometheus' HTTP service discovery.
type target struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// serveTargets lists the nodes that serve metrics, also those that are down.
func (s Sources) serveTargets(w http.ResponseWriter, _ *http.Request) {
	known := s.labels()
	if known == nil {
		// Prometheus keeps its targets after an error, but would drop them after an empty list.
		http.Error(w, "this node has not heard from the managers yet: ask again, or ask another node", http.StatusServiceUnavailable)
		return
	}
	list := []target{}
	for _, n := range known.Nodes {
		addr, ok := s.scrapeAddr(n)
		if !ok {
			continue
		}
		// Prometheus merges the lists of several nodes only where the labels are equal, and keeps the last
		// list of a lost node. So what can change is a __meta label, which it drops before it compares.
		list = append(list, target{[]string{addr.String()}, map[string]string{
			"node": n.Hostname, "__meta_orch_node_id": string(n.ID), "__meta_orch_node_role": string(n.Role),
		}})
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(list) // fails only if the client has gone
}

// scrapeAddr returns where a client of this node finds the metrics of n.
func (s Sources) scrapeAddr(n namedNode) (addr netip.AddrPort, ok bool) {
	if n.MetricsAddr == "" { // not reported yet, as during the start of its daemon
		return netip.AddrPortFrom(n.Addr, api.MetricsPort), true
	}
	addr, err := netip.ParseAddrPort(n.MetricsAddr)
	switch {
	case err != nil: // api.NoMetrics
		return addr, false
	case addr.Addr().IsUnspecified():
		return netip.AddrPortFrom(n.Addr, addr.Port()), true
	case addr.Addr().IsLoopback():
		return addr, n.ID == s.Node
	}
	return addr, true
}
