package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/packages"
	"github.com/orch-dev/orch/cmd/orch/internal/remote"
	"github.com/orch-dev/orch/pkg/api"
)

// Doctor checks the cluster, prints the faults, and returns an error if one concerns the nodes with these hostnames.
type Doctor func(cmd *cobra.Command, c *cli.Daemon, added []string) error

// hostnames returns the names that machines have in the cluster.
func hostnames(machines []*machine) (names []string) {
	for _, m := range machines {
		names = append(names, m.hostname())
	}
	return names
}

// run is one execution of either command.
type run struct {
	cmd    *cobra.Command
	daemon *cli.Daemon
	out    io.Writer

	location, network string // values of the flags
	planned           cli.Plan

	hosts    []*remote.Host // to close
	source   *packages.Source
	began    time.Time
	printing sync.Mutex
}

const machinesHelp = `A MACHINE is HOST, USER@HOST or ssh://USER@HOST:PORT. Your own ssh program reaches it, with its
configuration, and the user is root or may use sudo.

The command looks at all machines, shows what it will change, and asks. It installs the
distribution's Docker Engine if there is none, and orch. It opens each machine's firewall for the
other nodes only. If it is interrupted, run it again: it continues where it was.`

// define adds the common flags to cmd, and makes it run do.
func (r *run) define(cmd *cobra.Command, do func(ctx context.Context, destinations []string) error) *cobra.Command {
	f := cmd.Flags()
	f.StringVar(&r.location, "package", "", packages.FlagUsage)
	f.StringVar(&r.network, "network", "", "network between the nodes, `CIDR` (default: one that all share, private if possible)")
	cmd.Args = cli.SomeArgs("machines, such as root@192.0.2.1")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.cmd, r.out = cmd, cmd.OutOrStdout()
		err := do(cmd.Context(), args)
		for _, host := range r.hosts {
			host.Close()
		}
		return r.explain(err)
	}
	r.planned.Define(cmd)
	cli.DefineYes(cmd)
	return cli.WithTimeout(cmd)
}

// explain adds to an error in which state it leaves the machines.
func (r *run) explain(err error) error {
	if _, reported := errors.AsType[cli.ExitError](err); err == nil || reported {
		return err
	}
	if r.cmd.Context().Err() != nil {
		err = errors.New("interrupted")
	}
	if r.began.IsZero() {
		return fmt.Errorf("%w\nNothing was changed.", err) //nolint:staticcheck // a sentence of its own
	}
	return fmt.Errorf("%w\nA step that has begun runs to its end on the machine. To continue, run the same command again.", err) //nolint:staticcheck // as above
}

// decide completes a situation with the flags, the packages and the probes, and returns its plan.
func (r *run) decide(ctx context.Context, s *situation) (_ *plan, err error) {
	if r.network != "" {
		if s.network, err = netip.ParsePrefix(r.network); err != nil || !s.network.Addr().Is4() {
			return nil, fmt.Errorf("--network %q: give an IPv4 network, such as 10.0.0.0/24", r.network)
		}
	}
	if s.refusals() == nil && slices.ContainsFunc(s.machines, func(m *machine) bool { return m.node == nil }) {
		version := r.cmd.Root().Version
		if first := s.machines[0].node; first != nil {
			version = first.Info.OrchVersion
		}
		if r.source, err = packages.Open(ctx, r.location, version, r.out); err != nil {
			return nil, err
		}
		s.offered = r.source.Files()
		if r.network == "" && len(s.machines) > 1 {
			probe := func(m *machine, limit time.Duration) error { return m.probe(ctx, s.machines, limit) }
			if err := probeAll(s.machines, probe); err != nil {
				return nil, err
			}
		}
	}
	return s.plan()
}

// confirm shows a plan and asks. It reports whether to apply the plan, whose packages it has then fetched.
func (r *run) confirm(ctx context.Context, p *plan) (bool, error) {
	if p.empty() {
		fmt.Fprintln(r.out, "The machines are set up already.")
	} else {
		fmt.Fprintln(r.out)
		p.print(r.out)
		if r.source != nil {
			fmt.Fprintf(r.out, "\nThe packages of orch come from %s.\n", r.source)
		}
	}
	for _, c := range p.changes {
		for _, title := range c.titles() {
			r.planned.Add("machine", c.name, api.ActionUpdated, api.FieldChange{Field: "step", To: title})
		}
	}
	if r.planned.Only {
		return false, nil
	}
	if !p.empty() {
		if err := cli.Confirm(r.cmd, r.cmd.ErrOrStderr(), "Continue?"); err != nil {
			fmt.Fprintln(r.cmd.ErrOrStderr(), "orch:", err)
			return false, cli.ExitError(1)
		}
	}
	if err := r.fetch(ctx, p); err != nil {
		return false, err
	}
	r.began = time.Now()
	return true, nil
}

// destinations returns the ssh destinations of a plan's machines, by their addresses in the cluster.
func (p *plan) destinations() map[string]string {
	byAddr := map[string]string{}
	for _, c := range p.changes {
		if c.host != nil {
			byAddr[c.addr.String()] = c.host.String()
		}
	}
	return byAddr
}
