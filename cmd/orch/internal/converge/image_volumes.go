package converge

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/progress"
)

// warnImageVolumes warns about the volumes that the images of a goal's new tasks declare.
func warnImageVolumes(cmd *cobra.Command, c *cli.Daemon, g Goal, services []api.ServiceStatus) {
	if !slices.ContainsFunc(services, func(s api.ServiceStatus) bool { return s.SpecVersion == g.Index }) {
		return
	}
	req := &api.TasksRequest{Stack: g.Stack}
	if g.Stack == "" && len(g.Services) == 1 {
		req.Service = g.names()[0]
	}
	list, err := cli.Call(cmd, c, api.CallTasks, req)
	if err != nil {
		cli.PrintWarnings(cmd, []string{"cannot check the volumes of the new tasks: " + err.Error()})
	}
	cli.PrintWarnings(cmd, imageVolumeWarnings(list.Tasks, g.Index))
}

// imageVolumeWarnings compares the anonymous volumes of the tasks of a version with those of the tasks before them.
func imageVolumeWarnings(list []api.TaskEntry, version api.Index) (warnings []string) {
	tasks := make([]*api.Task, len(list))
	for i := range list {
		tasks[i] = &list[i].Task
	}
	for _, next := range tasks {
		if next.SpecVersion != version || !next.IsRunning() {
			continue
		}
		if misplaced := database.MisplacedIn(next); misplaced != nil {
			problem := misplaced.Problem(next.ServiceName)
			warnings = append(warnings, fmt.Sprintf("service %s: %s. To fix that, %s", problem.Name, problem.Why, problem.Do))
			continue
		}
		for _, target := range progress.AddedVolumes(next, tasks) {
			if database.Recognize(&next.Spec).IsMounted() && next.Status.Files.Empty.Has(target) {
				continue // a ready server has made its files. Another program may only begin to write later
			}
			warnings = append(warnings, fmt.Sprintf("service %s: its image keeps %s in an anonymous volume, which is removed after the service, and does not move with it. "+
				"For data that you need, mount a named volume at exactly this path", next.ServiceName, target))
		}
	}
	return lists.Union(warnings)
}
