package upgrade

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/cmd/orch/internal/packages"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// sideBySide is the number of machines that work at a time. By default, the sshd of a jump host drops logins beyond 10.
const sideBySide = 8

// Prepare looks at the cluster and its machines, and changes nothing. known has machines by their nodes' addresses. It
// is used for the nodes that are not among the given machines.
func (u *Upgrader) Prepare(ctx context.Context, source *packages.Source, given []Machine, known map[string]Machine) (*Plan, error) {
	nodes, err := u.nodes(ctx)
	if err != nil {
		return nil, err
	}
	targets := map[api.NodeID]Target{}
	if err := look(ctx, given, nodes, source, targets); err != nil {
		return nil, err
	}
	var rest []Machine
	for _, n := range nodes {
		if _, have := targets[n.ID]; !have && known[n.Addr.String()] != nil {
			rest = append(rest, known[n.Addr.String()])
		}
	}
	if err := look(ctx, rest, nodes, source, targets); err != nil {
		return nil, err
	}
	if len(targets) == 0 {
		return nil, errors.New("the context knows no node's ssh destination: name the machines, as in `orch cluster upgrade root@HOST...`")
	}
	// Look may have waited for the end of an earlier run's step.
	if nodes, err = u.nodes(ctx); err != nil {
		return nil, err
	}
	settings, err := rpc.Do(ctx, u.Client, api.CallClusterSettings, &api.Empty{})
	if err != nil {
		return nil, err
	}
	return NewPlan(nodes, settings.Lease, targets)
}

// look adds the machines to targets.
func look(ctx context.Context, machines []Machine, nodes []api.NodeEntry, source *packages.Source, targets map[api.NodeID]Target) error {
	facts := make([]*Facts, len(machines))
	failures := []error{each(len(machines), func(i int) (err error) {
		facts[i], err = machines[i].Look(ctx)
		return err
	})}
	for i, f := range facts {
		switch m := machines[i]; {
		case f == nil:
		case find(nodes, f.Node) == nil:
			failures = append(failures, fmt.Errorf("%s is no node of this cluster: see `orch node ls` and `orch context show`", m))
		case f.Format == "":
			failures = append(failures, fmt.Errorf("%s: %s is not from a package or from install.sh: upgrade this node by hand", m, f.Program))
		default:
			file, err := source.For(ctx, f.Format, f.Arch)
			if err != nil {
				failures = append(failures, fmt.Errorf("%s: %w", m, err))
			}
			targets[f.Node] = Target{m, f, file}
		}
	}
	return errors.Join(failures...)
}

// each calls do for 0 to n-1 side by side, and returns all errors.
func each(n int, do func(i int) error) error {
	failures := make([]error, n)
	var g errgroup.Group
	g.SetLimit(sideBySide)
	for i := range n {
		g.Go(func() error { failures[i] = do(i); return nil })
	}
	return errors.Join(g.Wait(), errors.Join(failures...))
}
