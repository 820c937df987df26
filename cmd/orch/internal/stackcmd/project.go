package stackcmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/stackfiles"
	"github.com/orch-dev/orch/cmd/orch/internal/taskcmd"
	"github.com/orch-dev/orch/pkg/api"
)

// NewProjectLogsCommand returns `orch logs`, which is `orch stack logs` for the compose file's stack.
func NewProjectLogsCommand(c *cli.Daemon) *cobra.Command {
	cmd := newLogsCommand(c)
	cmd.Use, cmd.Short = "logs [SERVICE...]", "Fetch the logs of this directory's stack"
	cmd.Example = "  orch logs --follow --tail 20\n  orch logs --since 1h web db"
	ofStack := cmd.RunE
	return forProject(cmd, c, func(stack string, services []string) error {
		return ofStack(cmd, append([]string{stack}, services...))
	})
}

// NewProjectTasksCommand returns `orch ps`, which is `orch stack ps` for the compose file's stack.
func NewProjectTasksCommand(c *cli.Daemon) *cobra.Command {
	var project string
	cmd := taskcmd.NewCurrentListCommand(c, "ps [SERVICE...]", "List the tasks of this directory's stack", func(service string) *api.TasksRequest {
		return &api.TasksRequest{Stack: project, Service: service}
	})
	cmd.Example = "  orch ps\n  orch ps --all web"
	list := cmd.RunE
	return forProject(cmd, c, func(stack string, services []string) error {
		project = stack
		if len(services) == 0 {
			return list(cmd, []string{""})
		}
		return list(cmd, lists.Map(services, func(name *string) string { return stack + "_" + strings.TrimPrefix(*name, stack+"_") }))
	})
}

// forProject makes a command find its stack as a deploy does. `orch stack` has a command of the same name.
func forProject(cmd *cobra.Command, c *cli.Daemon, run func(stack string, services []string) error) *cobra.Command {
	files := stackfiles.Flags{Daemon: c}
	files.DefineForStack(cmd)
	other := "orch stack " + cmd.Name() + " STACK"
	cmd.Long = cmd.Short + ", or of some of its services, as docker compose " + cmd.Name() + " does.\nFor another stack, use " + other + ".\n\n" + stackfiles.Help
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		stack, err := files.Stack(cmd)
		if err == nil {
			err = run(stack, services)
		}
		if errors.Is(err, stackfiles.ErrNoFile) || api.CodeOf(err) == api.CodeNotFound {
			return fmt.Errorf("%w\nFor any stack or service, use `%s` or `orch service %s SERVICE`", err, other, cmd.Name())
		}
		return err
	}
	return cmd
}
