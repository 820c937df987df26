package clustercmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/doctorcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// joinHelp takes a role and a token.
const joinHelp = "To add a %s, start `orch daemon` on it, then run there:\n\n    orch join %s\n\n"

// besideSwarm tells the user the ports of a node whose engine is in a Swarm.
func besideSwarm(p *api.NodePorts) string {
	return fmt.Sprintf("This machine is in a Docker Swarm, so orch uses other ports, also after the Swarm is gone.\n"+
		"Open between the nodes: TCP %d (API), TCP and UDP %d (gossip), UDP %d (VXLAN).\n", p.API, p.Gossip, p.VXLAN)
}

// advertiseFlag adds --advertise-addr. route names the route that supplies the default.
func advertiseFlag(cmd *cobra.Command, addr *string, route string) {
	cmd.Flags().StringVar(addr, "advertise-addr", "", "`address` at which other nodes reach this one (default: the daemon's, or that of "+route+")")
}

func NewJoinCommand(c *cli.Daemon) *cobra.Command {
	req := &api.JoinRequest{}
	cmd := &cobra.Command{
		Use:   "join TOKEN@HOST:PORT",
		Short: "Join a cluster as a worker or manager",
		Long:  "Join a cluster as a worker or manager, depending on the token. To get a token, run\norch join-token on a manager. With - instead of the token, it is read from standard input, and does\nnot show in the process list.",
		Args:  cli.ExactArgs(1, "a join token, which `orch join-token worker` prints on a manager"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if req.Token = args[0]; req.Token == "-" {
				token, err := cli.ReadInput(cmd.InOrStdin(), "-", input.MaxText)
				if err != nil {
					return err
				}
				req.Token = string(token)
			}
			res, err := cli.Call(cmd, c, api.CallJoin, req)
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "This node (%s) joined the cluster as a %s.\n", humanize.ShortID(res.NodeID), res.Role)
			if res.BesideSwarm != nil {
				fmt.Fprint(cmd.OutOrStdout(), "\n", besideSwarm(res.BesideSwarm))
			}
			doctorcmd.PrintBlocked(cmd.ErrOrStderr(), res.Blocked)
			doctorcmd.PrintPool(cmd.ErrOrStderr(), doctor.Pool(res.InPool))
			return nil
		},
	}
	advertiseFlag(cmd, &req.AdvertiseAddr, "the route to the manager")
	return cmd
}

func NewJoinTokenCommand(c *cli.Daemon) *cobra.Command {
	var quiet, rotate bool
	cmd := &cobra.Command{
		Use:   "join-token worker|manager",
		Short: "Print the command that joins a node to this cluster",
		Long: `Print the command that joins a node to this cluster. Anyone with the token can add a machine with
that role: keep it like a password, and rotate it if others may have seen it.`,
		ValidArgs: []string{"worker", "manager"},
		Args:      cli.ExactArgs(1, "the role of the new node: worker or manager"),
		RunE: func(cmd *cobra.Command, args []string) error {
			role := api.Role(args[0])
			if role != api.RoleWorker && role != api.RoleManager {
				return fmt.Errorf("unknown role %q: give worker or manager", args[0])
			}
			tokens, err := joinTokens(cmd, c, role, rotate)
			if err != nil {
				return err
			}
			token := tokens.Worker
			if role == api.RoleManager {
				token = tokens.Manager
			}
			if quiet {
				fmt.Fprintln(cmd.OutOrStdout(), token)
				return nil
			}
			fmt.Fprintf(cmd.OutOrStdout(), joinHelp, role, shell.Word(token))
			return nil
		},
	}
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "only print the token")
	cmd.Flags().BoolVar(&rotate, "rotate", false, "replace the token; nodes that joined with the old one stay")
	return cmd
}

func joinTokens(cmd *cobra.Command, c *cli.Daemon, role api.Role, rotate bool) (*api.JoinTokens, error) {
	if rotate {
		return cli.Call(cmd, c, api.CallRotateToken, &api.RotateTokenRequest{Role: role})
	}
	return cli.Call(cmd, c, api.CallJoinTokens, &api.Empty{})
}
