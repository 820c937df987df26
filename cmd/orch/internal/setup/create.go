package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/pki"
)

// NewCreateCommand returns `orch cluster create`.
func NewCreateCommand(c *cli.Daemon, doctor Doctor) *cobra.Command {
	n := &creation{run: run{daemon: c}, doctor: doctor}
	cmd := n.define(&cobra.Command{
		Use:   "create MACHINE...",
		Short: "Set up machines over ssh, and create a new cluster",
		Long: `Set up machines over ssh, and create a new cluster. The first three become managers; with fewer
machines, only the first. This computer gets a context for the cluster, which goes through ssh.

` + machinesHelp,
		Example: "  orch cluster create root@192.0.2.1 root@192.0.2.2 root@192.0.2.3\n  orch cluster create --name staging --package ./dist --yes admin@staging",
	}, n.create)
	cmd.Flags().StringVar(&n.name, "name", "", "`name` of the cluster and of its context (default: the context "+defaultContext+", and a cluster without a name)")
	cmd.Flags().StringVar(&n.pool, "pool", "", "address pool, `CIDR`, of tasks and virtual IPs, as in orch init")
	cmd.Flags().Uint16Var(&n.vxlanPort, "vxlan-port", 0, "UDP `port` of VXLAN between nodes, as in orch init")
	cmd.Flags().StringVar((*string)(&n.encryption), "encryption", string(api.EncryptionAuto), "encrypt all traffic between the tasks of two nodes, as in orch cluster update")
	return cmd
}

type creation struct {
	run
	doctor     Doctor
	name, pool string
	vxlanPort  uint16
	encryption api.EncryptionMode

	store *contexts.Store
	// stored: the context exists, from an earlier run.
	stored bool
}

func (n *creation) create(ctx context.Context, destinations []string) (err error) {
	if err := n.checkFlags(); err != nil {
		return err
	}
	given, err := n.lookAt(ctx, destinations)
	if err != nil {
		return err
	}
	s, err := n.situation(given)
	if err != nil {
		return err
	}
	s.createsCluster = true
	if !n.stored || n.setsEncryption() {
		s.encryption = n.encryption
	}
	p, err := n.decide(ctx, s)
	if err != nil {
		return err
	}
	if apply, err := n.confirm(ctx, p); !apply {
		return err
	}
	if err := n.prepare(ctx, p); err != nil {
		return err
	}
	if err := n.found(ctx, p); err != nil {
		return err
	}
	if n.setsEncryption() { // before the first join, which follows the mode
		if _, err := cli.Call(n.cmd, n.daemon, api.CallUpdateCluster, &api.UpdateClusterRequest{Encryption: &n.encryption}); err != nil {
			return err
		}
	}
	if err := n.nameCluster(ctx); err != nil {
		return err
	}
	if err := n.grow(ctx, p); err != nil {
		return err
	}
	if err := n.store.Use(n.name); err != nil {
		return err
	}
	n.progress("all nodes", "orch doctor")
	if err := n.doctor(n.cmd, n.daemon, hostnames(given)); err != nil {
		return err
	}
	fmt.Fprintf(n.out, "The cluster is ready, and %s is the current context. Next: orch deploy\n", n.name)
	return nil
}

// nameCluster gives the cluster the name of --name, unless it has one. A cluster of 0.6.0 stores no name.
func (n *creation) nameCluster(ctx context.Context) error {
	if !n.cmd.Flags().Changed("name") {
		return nil
	}
	req := &api.UpdateClusterRequest{Name: &n.name}
	if err := cli.CheckCluster(ctx, n.daemon, req); api.CodeOf(err) == api.CodeConflict {
		cli.PrintWarnings(n.cmd, []string{"only the context gets the name: after an upgrade, run `orch cluster update --name " + shell.Word(n.name) + "`"})
		return nil
	}
	info, err := cli.AskInfo(n.cmd, n.daemon)
	if err == nil && info.ClusterName == "" {
		_, err = cli.Call(n.cmd, n.daemon, api.CallUpdateCluster, req)
	}
	return err
}

func (n *creation) setsEncryption() bool { return n.cmd.Flags().Changed("encryption") }

func (n *creation) checkFlags() (err error) {
	if err := n.encryption.Validate(); err != nil {
		return err
	}
	if n.cmd.Flags().Changed("host") || n.cmd.Flags().Changed("context") {
		return errors.New("a new cluster gets a new context: leave out --host and --context, and name the context with --name")
	}
	if n.store, err = contexts.Home(); err != nil {
		return err
	}
	if err := n.store.Check(cmp.Or(n.name, defaultContext)); err != nil {
		return err
	}
	if pool, err := netip.ParsePrefix(cmp.Or(n.pool, api.DefaultPool)); err != nil || !pool.Addr().Is4() || pool.Bits() > 24 || pool != pool.Masked() {
		return fmt.Errorf("--pool %q: give an IPv4 network of at least 256 addresses, such as %s", n.pool, api.DefaultPool)
	}
	return (&api.Cluster{VXLANPort: n.vxlanPort, LeaseTimeout: api.DefaultLease, CertificateLife: pki.DefaultLife}).ValidateSettings()
}

// situation chooses the context's name, and finds out whether the run continues an earlier one. It does so only if
// the first machine's cluster has no other nodes than the given machines, and has a context here or awaits one.
func (n *creation) situation(given []*machine) (_ *situation, err error) {
	first := given[0].facts
	if n.vxlanPort == 0 && slices.ContainsFunc(given, (*machine).joinsBesideSwarm) { // the first machine may be in no Swarm
		n.vxlanPort = api.OverlayPortBesideSwarm
	}
	if n.name, n.stored, err = chooseContext(n.store, n.name, first.Cluster); err != nil {
		return nil, err
	}
	// The daemon's client is made at the first call, from this flag.
	if err := n.cmd.Flags().Set("context", n.name); err != nil {
		return nil, err
	}
	switch {
	case n.stored:
		s, err := n.existing(given)
		if err != nil {
			return nil, err
		}
		if at := slices.IndexFunc(s.machines, func(m *machine) bool { return m.host == nil }); at >= 0 {
			return nil, fmt.Errorf("%s: it is already in a cluster, with the node %s: to add machines to that cluster, run `orch --context %s node add`",
				given[0].name, s.machines[at].name, shell.Word(n.name))
		}
		return s, nil
	case first.Unfinished && first.Cluster != "" && first.Daemon != nil && first.Daemon.Nodes == 1:
		return &situation{cluster: first.Cluster, machines: arrange(first.Cluster, []api.NodeEntry{{Node: first.Daemon.Node}}, given), vxlanPort: n.vxlanPort}, nil
	}
	pool, _ := netip.ParsePrefix(n.pool) // invalid without the flag
	return &situation{machines: given, vxlanPort: n.vxlanPort, pool: pool}, nil
}

// found creates the cluster and its context, unless an earlier run has.
func (n *creation) found(ctx context.Context, p *plan) error {
	first := p.changes[0]
	if first.creates {
		n.progress(first.name, "create the cluster")
		err := first.host.RunToEnd(ctx, fmt.Sprintf("touch %s\n%s init --advertise-addr %s --pool=%s --vxlan-port %d >/dev/null || { rm %[1]s; exit 1; }",
			unfinishedFile, localOrch, shell.Word(first.addr.String()), shell.Quote(p.pool), n.vxlanPort))
		if err != nil {
			return err
		}
	}
	if n.stored {
		if err := n.remember(p); err != nil {
			return err
		}
	} else {
		n.progress("this computer", "store the context "+n.name)
		access, err := requestAdmin(ctx, first.host)
		if err != nil {
			return err
		}
		access.SSH = p.destinations()
		if err := n.store.Save(n.name, access); err != nil {
			return err
		}
	}
	return sideBySide(p.changes, func(c *change) (err error) {
		if c.creates || c.facts.Unfinished {
			_, err = c.host.Run(ctx, "rm -f "+unfinishedFile, nil)
		}
		return err
	})
}
