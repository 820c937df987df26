package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/plan/ipam"
)

// choosePool returns a pool for a new cluster that neither this node nor its Docker Engine uses, nor if
// possible the machines that the node talks to.
func (n *node) choosePool(ctx context.Context) (pool, why string, err error) {
	used, err := netdev.UsedNetworks()
	if err != nil {
		return "", "", err
	}
	ctx, cancel := context.WithTimeout(ctx, enginePatience)
	defer cancel()
	engines, err := docker.UsedNetworks(ctx, n.DockerHost)
	if err != nil {
		n.log.Warn("cannot compare the cluster's address pool with the Docker Engine's networks", "err", err)
	}
	e := n.evidence()
	return ipam.ChoosePool(append(used, engines...), slices.Concat(e.Machines, e.Peers))
}

// resolvedConf has the name servers behind systemd-resolved.
const resolvedConf = "/run/systemd/resolve/resolv.conf"

// evidence collects the addresses that other machines use, as far as it can. Errors are only logged.
func (b *base) evidence() ipam.Evidence {
	networks, networksErr := netdev.UsedNetworks()
	machines, gatewaysErr := netdev.Gateways()
	peers, peersErr := netdev.Peers()
	if err := errors.Join(networksErr, gatewaysErr, peersErr); err != nil {
		b.log.Warn("cannot compare the cluster's address pool with all other machines", "err", err)
	}
	for _, file := range []string{b.ResolvConf, resolvedConf} {
		servers, _ := dns.NewResolvConf(file).Servers() // the file may be missing
		for _, server := range servers {
			if at, err := netip.ParseAddrPort(server); err == nil {
				machines = append(machines, api.UsedAddr("the name server", at.Addr()))
			}
		}
	}
	return ipam.Evidence{Networks: networks, Machines: machines, Peers: peers}
}

// inPool looks for other machines with addresses of the cluster's pool.
func (m *member) inPool() *api.PoolFacts {
	e := m.evidence()
	var err error
	if e.Drops, err = m.network.Dataplane.Drops(); err != nil {
		m.log.Warn("cannot compare the cluster's address pool with dropped packets", "err", err)
	}
	facts := e.Examine(netip.MustParsePrefix(m.self.Pool), m.view()) // openLinks has parsed the pool
	facts.Zone = m.network.links.PoolZone()
	return facts
}

// checkPool returns an error if the pool is invalid or overlaps a network of this node.
func checkPool(text string) error {
	pool, err := netip.ParsePrefix(text)
	if err != nil || !pool.Addr().Is4() || pool.Bits() > 24 || pool != pool.Masked() {
		return api.Errorf(api.CodeInvalid, "pool %q: give an IPv4 network of at least 256 addresses, such as %s", text, api.DefaultPool)
	}
	used, err := netdev.UsedNetworks()
	if err != nil {
		return fmt.Errorf("compare the pool %s with this node's networks: %w", pool, err)
	}
	return api.PoolConflict(pool, used)
}
