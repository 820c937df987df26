package addresshooks

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// The node labels that say where clients reach a node. Their value is an address, or noAddress.
const (
	labelIPv4 = "orch.public-ipv4"
	labelIPv6 = "orch.public-ipv6"
	noAddress = "none"
)

// The variables of a hook's task.
const (
	varAddresses = "ORCH_ADDRESSES"
	varEntrances = "ORCH_ENTRANCES"
	varIPv4      = "ORCH_ENTRANCES_IPV4"
	varIPv6      = "ORCH_ENTRANCES_IPV6"
)

// addressJSON is an element of varAddresses.
type addressJSON struct {
	Address netip.Addr  `json:"address"`
	Routed  bool        `json:"routed"`
	Holder  *holderJSON `json:"holder"`
}

type holderJSON struct {
	Name    string            `json:"name"`
	Address netip.Addr        `json:"address"`
	Labels  map[string]string `json:"labels,omitempty"`
}

// parseLabel returns the address in a value of labelIPv4 or labelIPv6. It is unset for noAddress.
func parseLabel(label, value string) (_ netip.Addr, valid bool) {
	addr, err := netip.ParseAddr(value)
	if err != nil || addr.Is4() != (label == labelIPv4) || addr.Is4In6() || addr.Zone() != "" || !addr.IsGlobalUnicast() {
		return netip.Addr{}, value == noAddress
	}
	return addr, true
}

// publicAddrs returns where clients reach a node. Either address may be unset.
func publicAddrs(n *api.Node) (ipv4, ipv6 netip.Addr) {
	ipv4 = n.Addr
	if value, given := n.Labels[labelIPv4]; given {
		ipv4, _ = parseLabel(labelIPv4, value)
	}
	ipv6, _ = parseLabel(labelIPv6, n.Labels[labelIPv6])
	return ipv4, ipv6
}

// entrances returns the nodes that clients should be sent to. It goes by leases: DNS is too slow to follow
// gossip's suspicions.
func entrances(snap *api.Snapshot) []*api.Node {
	chosen := network.Entrances(snap)
	return slices.DeleteFunc(api.Sorted(snap.Nodes), func(n *api.Node) bool {
		ipv4, ipv6 := publicAddrs(n)
		return !chosen.Matches(n) || n.State != api.NodeReady || n.Availability == api.AvailabilityDrain || !ipv4.IsValid() && !ipv6.IsValid()
	})
}

// input returns the variables for the hooks, and the nodes that these name. Both are nil without an entrance.
func input(snap *api.Snapshot, addresses []api.FloatingAddress, holders map[netip.Addr]api.NodeID) (env []string, nodes []api.NodeID, _ error) {
	var names, ipv4s, ipv6s []string
	for _, n := range entrances(snap) {
		names, nodes = append(names, n.Hostname), append(nodes, n.ID)
		ipv4, ipv6 := publicAddrs(n)
		if ipv4.IsValid() {
			ipv4s = append(ipv4s, ipv4.String())
		}
		if ipv6.IsValid() {
			ipv6s = append(ipv6s, ipv6.String())
		}
	}
	if len(names) == 0 {
		return nil, nil, nil
	}
	list := []addressJSON{}
	for _, a := range addresses {
		entry := addressJSON{Address: a.Addr, Routed: a.Routed}
		if n := snap.Nodes[holders[a.Addr]]; n != nil {
			entry.Holder, nodes = &holderJSON{n.Hostname, n.Addr, n.Labels}, append(nodes, n.ID)
		}
		list = append(list, entry)
	}
	encoded, err := json.Marshal(list)
	if err != nil {
		return nil, nil, fmt.Errorf("encode %s: %w", varAddresses, err)
	}
	// Two braces occur only inside strings. The node would take them for a placeholder.
	text := strings.ReplaceAll(string(encoded), "{{", `{\u007b`)
	words := func(list []string) string { return strings.Join(set(list), " ") }
	return []string{varAddresses + "=" + text, varEntrances + "=" + words(names), varIPv4 + "=" + words(ipv4s), varIPv6 + "=" + words(ipv6s)}, set(nodes), nil
}

// set returns the sorted values without duplicates; nil if there are none.
func set[T ~string](values []T) []T { return slices.Compact(slices.Sorted(slices.Values(values))) }
