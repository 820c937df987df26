package converge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/retry"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// AwaitRemoval waits until no reachable node has a matching task of a stack.
// An unreachable node removes its tasks when it returns.
func AwaitRemoval(cmd *cobra.Command, c *cli.Daemon, name, stack string, matches func(api.TaskEntry) bool) error {
	began := time.Now()
	return cli.Follow(cmd, func() (line string, done bool, err error) {
		left, err := cli.Tasks(cmd, c, &api.TasksRequest{Stack: stack})
		if err != nil && api.CodeOf(err) != api.CodeNotFound {
			return "", false, err
		}
		left = slices.DeleteFunc(left, func(t api.TaskEntry) bool { return !matches(t) })
		if !slices.ContainsFunc(left, IsOnNode) {
			WarnOrphans(cmd, left)
			return name + ": removed", true, nil
		}
		waited := time.Since(began)
		if waited < retry.Patience {
			return "", false, nil
		}
		if err := checkStillRemoved(cmd, c, name, stack, left); err != nil {
			return "", false, err
		}
		return removalProgress(name, left), false, nil
	})
}

// checkStillRemoved fails if one of the tasks has a service. Such a task never ends by itself.
func checkStillRemoved(cmd *cobra.Command, c *cli.Daemon, name, stack string, left []api.TaskEntry) error {
	list, err := cli.Call(cmd, c, api.CallServices, &api.ServicesRequest{Stack: stack})
	if api.CodeOf(err) == api.CodeNotFound {
		return nil
	}
	if err != nil {
		return err
	}
	for i := range list.Services {
		if slices.ContainsFunc(left, func(t api.TaskEntry) bool { return t.ServiceID == list.Services[i].ID }) {
			return fmt.Errorf("%s exists again, because a deploy or a restored state has brought it back: keep it, or remove it again", name)
		}
	}
	return nil
}

// removalProgress names the tasks that a slow removal waits for, with their nodes.
func removalProgress(name string, left []api.TaskEntry) string {
	var names []string
	for _, t := range left {
		if IsOnNode(t) {
			names = append(names, overview.TaskName(&t)+" on "+cmp.Or(t.NodeName, "no node"))
		}
	}
	return fmt.Sprintf("%s: waiting for the removal of %s", name, humanize.Some(lists.Union(names)))
}

// WarnOrphans names the lost nodes that have not confirmed the end of these tasks.
func WarnOrphans(cmd *cobra.Command, list []api.TaskEntry) {
	lost := map[string]bool{}
	for _, t := range list {
		if t.NodeDown && t.Status.State == api.TaskOrphaned && !t.Status.Removed && !t.Spec.Singleton {
			lost[t.NodeName] = true
		}
	}
	for _, node := range api.SortedKeys(lost) {
		cli.PrintWarnings(cmd, []string{"node " + node + " does not respond: if it is only cut off, its tasks run on until it returns"})
	}
}

// IsOnNode reports whether a reachable node still has a container or volume of the task. A singleton on a dead node
// counts until its fence has ended it.
func IsOnNode(t api.TaskEntry) bool {
	if t.Status.State == api.TaskOrphaned {
		return t.NodeBack
	}
	if t.NodeDown && !t.IsLive() {
		return false
	}
	return !t.Status.Removed || t.Status.Kept
}
