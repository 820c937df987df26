// Package converge waits until the services of a deploy or an update run. It shows the progress, and puts
// the leader's verdict into words. A command defines Flags, and calls Await with its Goal.
package converge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/cliflag"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// Flags holds the flags of commands that wait until services run.
type Flags struct {
	Detach  bool
	Timeout time.Duration
}

// Define adds --detach, --quiet and --timeout, with this default.
func (w *Flags) Define(cmd *cobra.Command, timeout time.Duration) {
	cliflag.Detach(cmd, &w.Detach)
	cmd.Flags().BoolP("quiet", "q", false, "show no progress")
	cmd.Flags().DurationVar(&w.Timeout, "timeout", timeout, "how long to wait until all tasks run; the default grows by the time in which old tasks stop; the wait fails earlier if tasks keep failing, or find no node for 10s")
}

// Goal is the change that a command waits for.
type Goal struct {
	api.Goal
	Stack string // empty unless the goal is a deploy
}

// GoalOf returns the goal of a command that asks the same of some services.
func GoalOf(index api.Index, aim api.Aim, services ...string) Goal {
	g := Goal{Goal: api.Goal{Index: index, Services: make(map[string]api.Aim)}}
	for _, name := range services {
		g.Services[name] = aim
	}
	return g
}

// GoalOfDeploy returns the goal of a deploy, or of a stack's rollback.
func GoalOfDeploy(stack string, res *api.DeployResponse) Goal {
	g := Goal{Stack: stack, Goal: api.Goal{Index: res.Index, Deploy: true, Services: make(map[string]api.Aim)}}
	for _, s := range res.Services {
		switch api.Action(s.Action) {
		case api.ActionRemoved:
		case api.ActionUnchanged:
			g.Services[s.Name] = api.AimUnchanged
		default:
			g.Services[s.Name] = api.AimChanged
		}
	}
	return g
}

// names returns the full names of the goal's services, sorted.
func (g Goal) names() []string { return api.SortedKeys(g.Services) }

func (g Goal) has(service string) bool { return g.Services[service] != "" }

func (g Goal) hasChanged(service string) bool { return g.Services[service] == api.AimChanged }

// hasChangedOthers reports whether the goal is a deploy that has changed a further service.
func (g Goal) hasChangedOthers(service string) bool {
	return g.Deploy && slices.ContainsFunc(g.names(), func(name string) bool { return name != service && g.hasChanged(name) })
}

func (g Goal) name() string {
	if g.Stack == "" {
		return strings.Join(g.names(), ", ")
	}
	return g.Stack
}

// hint is the command that shows the goal's tasks.
func (g Goal) hint() string {
	if g.Stack == "" {
		return "orch service ps " + shell.Word(g.names()[0])
	}
	return "orch stack ps " + shell.Word(g.Stack)
}

// Await shows progress until all services of the goal run. It fails as soon as further waiting
// is useless.
func (w *Flags) Await(cmd *cobra.Command, c *cli.Daemon, g Goal) error {
	if w.Detach {
		return nil
	}
	client, err := c.Client()
	if err != nil {
		return err
	}
	ctx, limit := w.startLimit(cmd, client, g)
	defer limit.stop()
	out, start := cli.ProgressOut(cmd), time.Now()
	screen := newDisplay(out, start, g)
	watch := &stackWatch{Goal: g, now: time.Now}
	watch.show = func(status *api.StackStatus) {
		limit.allowCanary(g.canaryWait(status))
		screen.show(status)
		if warnings := watch.newWarnings(status); len(warnings) > 0 {
			screen.interrupt(func() { cli.PrintWarnings(cmd, warnings) })
		}
	}
	watch.outage.Tell = func(line string) {
		screen.interrupt(func() { fmt.Fprintln(cmd.ErrOrStderr(), line) })
	}
	stopReminding := screen.remind(ctx)
	err = watch.run(ctx, client)
	stopReminding()
	switch {
	case err == nil:
		warnImageVolumes(cmd, c, g, watch.last.Services)
		watch.report(cmd, c, time.Since(start))
		return nil
	case errors.Is(context.Cause(ctx), context.DeadlineExceeded):
		return fmt.Errorf("not everything runs after %s; the cluster continues:\n%s%s", limit.length(), troubles(watch.last), achieved(watch.last))
	case ctx.Err() != nil:
		return fmt.Errorf("stopped waiting for %s; the cluster continues (see `%s`)", g.name(), g.hint())
	}
	return err
}
