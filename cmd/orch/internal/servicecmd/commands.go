// Package servicecmd is `orch service`, `orch restart` and `orch rebalance`.
package servicecmd

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/converge"
	"github.com/orch-dev/orch/cmd/orch/internal/inspect"
	"github.com/orch-dev/orch/pkg/api"
)

func NewCommand(c *cli.Daemon) *cobra.Command {
	return cli.NewGroup("service", "Manage services", "",
		newCreateCommand(c), newListCommand(c),
		inspect.NewCommand(Kind(c)),
		newTasksCommand(c), newLogsCommand(c), newScaleCommand(c), newUpdateCommand(c),
		newSteerCommand(c, api.SteerRollback, "Revert the last update of a service, or a later change of its ports"),
		newSteerCommand(c, api.SteerPause, "Pause the update of a service"),
		newSteerCommand(c, api.SteerResume, "Resume the paused update of a service"),
		newSteerCommand(c, api.SteerPromote, "Accept the canary of a service, and update its other tasks"),
		newRemoveCommand(c))
}

func newRemoveCommand(c *cli.Daemon) *cobra.Command {
	var detach bool
	cmd := &cobra.Command{
		Use:   "rm SERVICE...",
		Short: "Remove one or more services",
		Long: `Remove one or more services, and wait until their tasks have stopped. Nothing is removed if one
of the services does not exist. Named volumes stay; anonymous volumes are removed after three
days. Deploying the compose file again creates the service again.`,
		Args: cli.SomeArgs("names or IDs of services"),
		RunE: func(cmd *cobra.Command, args []string) error {
			res, err := cli.Call(cmd, c, api.CallRemoveServices, &api.RemoveServicesRequest{Services: args})
			if err != nil {
				return err
			}
			cli.PrintWarnings(cmd, res.Warnings)
			for _, s := range res.Services {
				fmt.Fprintln(cmd.OutOrStdout(), s.Name+": removing")
			}
			if detach {
				return nil
			}
			for _, s := range res.Services {
				if err := converge.AwaitRemoval(cmd, c, s.Name, s.Stack, func(t api.TaskEntry) bool { return t.ServiceID == s.ID }); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cli.DefineWait(cmd, &detach)
	return cli.WithAccept(cmd)
}

func newScaleCommand(c *cli.Daemon) *cobra.Command {
	var w converge.Flags
	cmd := &cobra.Command{
		Use:     "scale SERVICE=REPLICAS...",
		Short:   "Scale one or more replicated services",
		Long:    "Scale one or more replicated services, and wait until their tasks run.",
		Example: "  orch service scale blog_web=6 blog_worker=2",
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := parseScale(args)
			if err != nil {
				return err
			}
			res, err := cli.Call(cmd, c, api.CallScale, req)
			if err != nil {
				return err
			}
			cli.PrintWarnings(cmd, res.Warnings)
			return w.Await(cmd, c, converge.GoalOf(res.Index, api.AimScaled, res.Services...))
		},
	}
	w.Define(cmd, 5*time.Minute)
	return cli.WithAccept(cmd)
}

func parseScale(args []string) (*api.ScaleRequest, error) {
	if len(args) == 0 {
		return nil, fmt.Errorf("give SERVICE=REPLICAS, for example blog_web=6")
	}
	req := &api.ScaleRequest{Replicas: make(map[string]int)}
	for _, arg := range args {
		name, count, ok := strings.Cut(arg, "=")
		n, err := strconv.Atoi(count)
		if !ok || name == "" || err != nil || n < 0 {
			return nil, fmt.Errorf("%q: give SERVICE=REPLICAS, for example blog_web=6", arg)
		}
		if _, twice := req.Replicas[name]; twice {
			return nil, fmt.Errorf("%s is given twice", name)
		}
		req.Replicas[name] = n
	}
	return req, nil
}
