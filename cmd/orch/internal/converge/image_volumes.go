package converge

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/database"
)

// warnImageVolumes warns about the volumes that the images of a goal's new tasks declare. The leader cannot
// foresee them: a node knows them only when it has the image.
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
// Mounts of the spec are left out, because the leader has warned about them.
func imageVolumeWarnings(list []api.TaskEntry, version api.Index) (warnings []string) {
	for i := range list {
		next := &list[i].Task
		if next.SpecVersion != version || next.Status.State != api.TaskRunning {
			continue
		}
		var had, hadData []string
		if before := predecessor(list, next); before != nil {
			had = imageVolumes(before, next)
			hadData = slices.DeleteFunc(slices.Clone(had), before.Status.Files.Empty.Has)
		}
		has := imageVolumes(next, next)
		for _, target := range lists.Without(hadData, has) {
			warnings = append(warnings, fmt.Sprintf("service %[1]s has started without its data in %[2]s: the new image has no volume there. "+
				"The data is still on its node, and `orch service rollback %[1]s` returns to it", next.ServiceName, target))
		}
		if misplaced := database.MisplacedIn(next); misplaced != nil {
			problem := misplaced.Problem(next.ServiceName)
			warnings = append(warnings, fmt.Sprintf("service %s: %s. To mend that, %s", problem.Name, problem.Why, problem.Do))
			continue
		}
		for _, target := range lists.Without(has, had) {
			if _, isServer := database.Find(&next.Spec); isServer && next.Status.Files.Empty.Has(target) {
				continue // a ready server has made its files. Another program may only begin to write later
			}
			warnings = append(warnings, fmt.Sprintf("service %s: its image keeps %s in an anonymous volume, which is removed after the service, and does not move with it. "+
				"For data that you need, mount a named volume at exactly this path", next.ServiceName, target))
		}
	}
	return lists.Union(warnings)
}

// predecessor returns the newest task of an earlier version that has served in a task's slot, or nil.
func predecessor(list []api.TaskEntry, t *api.Task) (newest *api.Task) {
	for i := range list {
		o := &list[i].Task
		earlier := o.ServiceID == t.ServiceID && o.SlotKey() == t.SlotKey() && o.SpecVersion < t.SpecVersion
		if earlier && !o.ReadySince.IsZero() && (newest == nil || o.CompareAge(newest) > 0) {
			newest = o
		}
	}
	return newest
}

// imageVolumes returns the mount points of a task's anonymous volumes at which the spec of next has no mount.
func imageVolumes(t, next *api.Task) []string {
	return slices.DeleteFunc(strings.Split(t.Status.AnonymousVolumes, ", "), func(target string) bool {
		return target == "" || slices.ContainsFunc(next.Spec.Mounts, func(m api.Mount) bool { return path.Clean(m.Target) == target })
	})
}
