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
	o, err := trial.open("")
	if err != nil {
		return err
	}
	defer o.Client.Close()
	list, err := rpc.Do(rpc.WithRead(ctx, api.ReadStale), o.Client.Client, api.CallNodes, &api.NodesRequest{})
	if err != nil {
		return fmt.Errorf("reach the cluster through ssh: %w", err)
	}
	r.SSH, r.LastSSH = map[string]string{}, ""
	for _, h := range hosts {
		key := h.String()
		if at := slices.IndexFunc(list.Nodes, func(n api.NodeEntry) bool { return slices.Contains(addrs[h], n.Addr) }); at >= 0 {
			key = list.Nodes[at].Addr.String()
		}
		r.SSH[key] = h.String()
	}
	return nil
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
