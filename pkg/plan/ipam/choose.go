package ipam

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// otherPools are the address pools that `orch init` tries if the default is in use.
var otherPools = []string{
	"10.64.0.0/10",
	"100.64.0.0/10", // for carriers (RFC 6598)
	"198.18.0.0/15", // for benchmarks (RFC 2544)
}

// googleNetwork contains the default networks of Google Cloud. A machine there knows only its own
// address, not the networks of other regions.
var googleNetwork = netip.MustParsePrefix("10.128.0.0/9")

// ChoosePool returns a pool for a new cluster. It overlaps no used network, and if possible none of the
// machines. If that is not the default pool, why describes what overlaps the default.
func ChoosePool(used, machines []api.UsedNetwork) (pool, why string, err error) {
	if pool, why, err = freePool(slices.Concat(used, machines)); err != nil {
		return freePool(used)
	}
	return pool, why, nil
}

// freePool returns the first pool that overlaps no used network.
func freePool(used []api.UsedNetwork) (pool, why string, err error) {
	why = api.UserOf(googleNetwork, used)
	if why == "" {
		return api.DefaultPool, "", nil
	}
	for _, pool := range otherPools {
		if api.UserOf(netip.MustParsePrefix(pool), used) == "" {
			return pool, why, nil
		}
	}
	return "", "", api.Errorf(api.CodeConflict, "this node already uses parts of %s and of %s: choose an address pool with `orch init --pool`", api.DefaultPool, strings.Join(otherPools, ", "))
}
