package clustercmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cacmd"
	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/doctorcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

func NewInitCommand(c *cli.Daemon) *cobra.Command {
	req, external, client := &api.InitRequest{}, &cacmd.ExternalCA{}, &cacmd.ClientCert{}
	cmd := &cobra.Command{
		Use:     "init",
		Short:   "Initialize a cluster, with this node as its first manager",
		Example: "  orch init\n  orch init --advertise-addr 10.0.0.1 --autolock",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if req.Authority, err = external.Authority(); err != nil {
				return err
			}
			if req.CACredentials, err = client.Read(); err != nil {
				return err
			}
			if req.Authority == nil && req.ClientCert != nil {
				return errors.New("--ca-client-cert is for an external certificate authority: name it with --external-ca")
			}
			res, err := cli.Call(cmd, c, api.CallInit, req)
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			fmt.Fprintf(out, "This node (%s) is now the manager of a new cluster.\n\n", humanize.ShortID(res.NodeID))
			if res.BesideSwarm != nil {
				fmt.Fprintln(out, besideSwarm(res.BesideSwarm))
			}
			if res.WhyPool != "" {
				fmt.Fprintf(out, "Tasks get addresses from %s, because the default %s may overlap with %s.\n\n", res.Pool, api.DefaultPool, res.WhyPool)
			}
			fmt.Fprintf(out, joinHelp, api.RoleWorker, shell.Word(res.Tokens.Worker))
			fmt.Fprintln(out, "To add a manager, run `orch join-token manager` here and follow its instructions.")
			if res.UnlockKey != "" {
				fmt.Fprintln(out)
				printUnlockKey(out, res.UnlockKey)
			}
			doctorcmd.PrintBlocked(cmd.ErrOrStderr(), res.Blocked)
			doctorcmd.PrintPool(cmd.ErrOrStderr(), doctor.NewPool(res.InPool))
			return nil
		},
	}
	advertiseFlag(cmd, &req.AdvertiseAddr, "the default route")
	cmd.Flags().BoolVar(&req.Autolock, "autolock", false, "require an unlock key, which is printed, after a manager restarts")
	external.Define(cmd)
	client.Define(cmd)
	cmd.Flags().StringVar((*string)(&req.Return), "return", "", "return path of published ports: tunnel (default) or dsr, see orch cluster update")
	cmd.Flags().StringVar(&req.Pool, "pool", "", "address pool, `CIDR`, of tasks and virtual IPs (default "+api.DefaultPool+", or another if this node already uses part of it)")
	cmd.Flags().Uint16Var(&req.VXLANPort, "vxlan-port", 0, "UDP `port` of VXLAN between nodes (default 4789, or 4799 beside a Docker Swarm); use another if it is blocked, or if VMware cards compute wrong checksums")
	return cmd
}
