package setup

import (
	"cmp"
	"context"
	"maps"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/pkg/api"
)

// NewAddCommand returns `orch node add`.
func NewAddCommand(c *cli.Daemon, doctor Doctor) *cobra.Command {
	a := &addition{run: run{daemon: c}, doctor: doctor}
	cmd := a.define(&cobra.Command{
		Use:     "add MACHINE...",
		Short:   "Set up machines over ssh, and add them to the cluster",
		Long:    "Set up machines over ssh, and add them to the cluster. A cluster with fewer than three managers\ngets three as soon as it has three nodes.\n\n" + machinesHelp,
		Example: "  orch node add root@192.0.2.4",
	}, a.add)
	cmd.Flags().BoolVar(&a.worker, "worker", false, "add workers only, even if the cluster has fewer than three managers")
	return cmd
}

type addition struct {
	run
	doctor Doctor
	worker bool
}

func (a *addition) add(ctx context.Context, destinations []string) error {
	// Only an admin may read the tokens. Other users must learn that before any change.
	if _, err := cli.Call(a.cmd, a.daemon, api.CallJoinTokens, &api.Empty{}); err != nil {
		return err
	}
	given, err := a.lookAt(ctx, destinations)
	if err != nil {
		return err
	}
	s, err := a.existing(given)
	if err != nil {
		return err
	}
	s.noPromotion = a.worker
	a.lookAtNodes(ctx, s.machines, a.knownDestinations())
	p, err := a.decide(ctx, s)
	if err != nil {
		return err
	}
	if apply, err := a.confirm(ctx, p); !apply {
		return err
	}
	if err := a.prepare(ctx, p); err != nil {
		return err
	}
	if err := a.remember(p); err != nil {
		return err
	}
	if err := a.grow(ctx, p); err != nil {
		return err
	}
	a.progress("all nodes", "orch doctor")
	return a.doctor(a.cmd, a.daemon, hostnames(given))
}

// existing returns the situation of the daemon's cluster with the given machines.
func (r *run) existing(given []*machine) (*situation, error) {
	info, err := cli.Call(r.cmd, r.daemon, api.CallInfo, &api.Empty{})
	if err != nil {
		return nil, err
	}
	list, err := cli.Call(r.cmd, r.daemon, api.CallNodes, &api.NodesRequest{})
	if err != nil {
		return nil, err
	}
	s := &situation{cluster: info.ClusterID, machines: arrange(info.ClusterID, list.Nodes, given)}
	s.pool, _ = netip.ParsePrefix(info.Pool) // the daemon has checked it
	settings, err := cli.Call(r.cmd, r.daemon, api.CallClusterSettings, &api.Empty{})
	if err != nil {
		return nil, err
	}
	s.vxlanPort, s.encryption = cmp.Or(settings.VXLANPort, api.OverlayPort), settings.Encryption
	return s, nil
}

// knownDestinations returns the ssh destinations of the stored context in use. Other contexts have none.
func (r *run) knownDestinations() map[string]string {
	name, _, _ := r.daemon.ContextUser()
	if store, err := contexts.Home(); err == nil {
		if access, err := store.Load(name); err == nil {
			return access.SSH
		}
	}
	return nil
}

// remember stores the machines' destinations in the context, if the context goes through ssh.
func (r *run) remember(p *plan) error {
	if len(r.knownDestinations()) == 0 {
		return nil
	}
	store, err := contexts.Home()
	if err != nil {
		return err
	}
	name, _, _ := r.daemon.ContextUser()
	return store.Update(name, func(a *contexts.Access) { maps.Copy(a.SSH, p.destinations()) })
}
