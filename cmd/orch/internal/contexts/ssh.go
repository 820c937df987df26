package contexts

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/cmd/orch/internal/remote"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// UseSSH makes all connections go through these machines. It fails unless ssh can log in to each, and a manager
// responds through one. It needs no root.
func (r *Access) UseSSH(ctx context.Context, hosts []*remote.Host) error {
	trial := *r
	trial.SSH, trial.LastSSH = map[string]string{}, ""
	addrs := map[*remote.Host][]netip.Addr{}
	for _, h := range hosts {
		var err error
		if addrs[h], err = h.Addresses(ctx); err != nil {
			return err
		}
		trial.SSH[h.String()] = h.String()
	}
	nodes, err := trial.nodeAddresses(ctx)
	if err != nil {
		return fmt.Errorf("reach the cluster through ssh: %w", err)
	}
	r.SSH, r.LastSSH = map[string]string{}, ""
	for _, h := range hosts {
		key := h.String()
		if at := slices.IndexFunc(nodes, func(addr netip.Addr) bool { return slices.Contains(addrs[h], addr) }); at >= 0 {
			key = nodes[at].String()
		}
		r.SSH[key] = h.String()
	}
	return nil
}

// nodeAddresses asks a manager for the nodes' addresses. A deployer may not list nodes, and gets the managers'.
func (r *Access) nodeAddresses(ctx context.Context) (addrs []netip.Addr, _ error) {
	o, err := r.open("")
	if err != nil {
		return nil, err
	}
	defer o.Client.Close()
	list, err := rpc.Do(rpc.WithRead(ctx, api.ReadStale), o.Client.Client, api.CallNodes, &api.NodesRequest{})
	switch {
	case err == nil:
		for _, n := range list.Nodes {
			addrs = append(addrs, n.Addr)
		}
	case r.User.Role == api.UserDeployer && api.CodeOf(err) == api.CodeDenied:
		for _, manager := range r.Managers {
			if addr, err := netip.ParseAddrPort(manager); err == nil {
				addrs = append(addrs, addr.Addr())
			}
		}
	default:
		return nil, err
	}
	return addrs, nil
}

// Destinations returns the ssh destinations, sorted.
func (r *Access) Destinations() []string {
	var list []string
	for _, destination := range r.SSH {
		list = append(list, destination)
	}
	slices.Sort(list)
	return slices.Compact(list)
}
