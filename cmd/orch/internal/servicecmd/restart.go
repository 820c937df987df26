package servicecmd

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/cliflag"
	"github.com/orch-dev/orch/cmd/orch/internal/converge"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func NewRestartCommand(c *cli.Daemon) *cobra.Command {
	var w converge.Flags
	var noDeps bool
	cmd := &cobra.Command{
		Use:   "restart SERVICE|TASK...",
		Short: "Restart services or single tasks",
		Long: `Replace all tasks of services, or single tasks, by new ones with the same image and settings, and
wait until they run. For a newer image, use orch deploy. The services' rules for updates apply: how
many tasks at a time, and whether the new task starts before the old one stops. Connections are
drained first.`,
		Example: `  orch restart blog_web blog_worker
  orch restart blog_web.2                     # one task; see orch service ps`,
		Args: cli.SomeArgs("names or IDs of services or tasks"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return Restart(cmd, c, &w, &api.RestartRequest{Names: args, NoDeps: noDeps})
		},
	}
	cliflag.NoDeps(cmd, &noDeps)
	w.Define(cmd, 15*time.Minute)
	return cli.WithAccept(cmd)
}

func Restart(cmd *cobra.Command, c *cli.Daemon, w *converge.Flags, req *api.RestartRequest) error {
	res, err := cli.Call(cmd, c, api.CallRestart, req)
	if err != nil {
		return err
	}
	cli.PrintWarnings(cmd, res.Warnings)
	g := converge.GoalOf(res.Index, api.AimChanged)
	for _, s := range res.Services {
		g.Services[s.Name] = api.AimChanged
		if len(s.Tasks) > 0 {
			g.Services[s.Name] = api.AimScaled
		}
		fmt.Fprintln(cmd.OutOrStdout(), overview.Restarting(s))
	}
	if err := w.Await(cmd, c, g); err != nil || w.Detach {
		return err
	}
	for _, s := range res.Services {
		if err := checkReplaced(cmd, c, s, res.Index); err != nil {
			return err
		}
	}
	return nil
}

// checkReplaced fails if a restarted task still runs. The cluster keeps it if its replacement ends before it is ready.
func checkReplaced(cmd *cobra.Command, c *cli.Daemon, s api.RestartedService, restarted api.Index) error {
	if len(s.Tasks) == 0 {
		return nil
	}
	all, err := cli.Tasks(cmd, c, &api.TasksRequest{Service: s.Name})
	if err != nil {
		return err
	}
	for _, old := range all {
		name := old.Name()
		if old.Slot == 0 {
			name = old.ServiceName + "." + old.NodeName
		}
		if !slices.Contains(s.Tasks, name) || old.Meta.Created >= restarted || !old.IsLive() {
			continue
		}
		for _, next := range all {
			isReplacement := next.SlotKey() == old.SlotKey() && next.CompareAge(&old.Task) > 0
			if isReplacement && next.Meta.Modified > restarted && !next.IsLive() {
				return fmt.Errorf("%s was not restarted, and keeps running: its replacement has ended: %s", name, cmp.Or(next.Status.Message, string(next.Status.State)))
			}
		}
	}
	return nil
}
