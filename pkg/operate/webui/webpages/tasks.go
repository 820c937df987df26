package webpages

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// taskRow is a task with its state and load.
type taskRow struct {
	*api.TaskEntry
	Label  string // its name
	State  string
	Health health
	Note   string
	Load   *api.Usage // nil: unknown
}

// taskTables has the tasks that have not ended, and the latest of the others.
type taskTables struct {
	Tasks table[*taskRow]
	Ended []*taskRow
}

func (v *visit) taskRows(req *api.TasksRequest) ([]*taskRow, error) {
	list, err := ask(v, api.CallTasks, req)
	if err != nil {
		return nil, err
	}
	usage, _ := lately(v, api.CallUsage, &api.UsageRequest{Tasks: true}, usageAge)
	loads := make(map[api.TaskID]*api.Usage, len(usage.Tasks))
	for i := range usage.Tasks {
		loads[usage.Tasks[i].ID] = &usage.Tasks[i].Usage
	}
	rows := make([]*taskRow, len(list.Tasks))
	for i := range list.Tasks {
		t := &list.Tasks[i]
		rows[i] = &taskRow{
			TaskEntry: t, Label: overview.TaskName(t), State: string(t.Status.State),
			Health: taskHealth(t), Note: overview.FirstLine(overview.TaskNote(t)), Load: loads[t.ID],
		}
		if !t.IsWanted() && t.IsRunning() {
			rows[i].Note = "about to stop: " + t.Reason
		}
		if !v.HasLeader() && t.IsRunning() && loads[t.ID] == nil {
			rows[i].doubt(find(usage.Nodes, func(n *api.NodeUsage) bool { return n.ID == t.NodeID }))
		}
	}
	return rows, nil
}

// doubt marks a task that runs only according to a state without a leader.
func (r *taskRow) doubt(node *api.NodeUsage) {
	r.Health, r.State, r.Note = bad, "unknown", "there is no leader, and no answer from its node"
	if node != nil && node.Error == "" {
		r.State, r.Note = "stopped", "there is no leader, and its container does not run"
	}
}

func taskHealth(t *api.TaskEntry) health {
	switch state := t.Status.State; {
	case state == api.TaskComplete || state == api.TaskShutdown:
		return idle
	case state.Terminal():
		return bad
	case state == api.TaskRunning && t.IsWanted():
		return good
	}
	return busy
}

func (v *visit) taskTables(req *api.TasksRequest) (taskTables, error) {
	rows, err := v.taskRows(req)
	var active, ended []*taskRow
	for _, row := range rows {
		if !row.IsLive() {
			ended = append(ended, row)
		} else {
			active = append(active, row)
		}
	}
	slices.SortStableFunc(ended, func(a, b *taskRow) int { return b.EndedAt.Compare(a.EndedAt) })
	return taskTables{
		Tasks: newTable(v.address, active, "name", maxRows, func(r *taskRow) *api.Usage { return r.Load }),
		Ended: ended[:min(len(ended), ownEnded)],
	}, err
}

// taskView shows a task's history, as `orch why` does. The name is a task's ID or a slot's name.
func taskView(v *visit) (string, any, error) {
	why, err := ask(v, api.CallWhy, &api.WhyRequest{Name: v.name})
	if api.CodeOf(err) == api.CodeNotFound || err == nil && why.Kind != api.KindTask {
		err = api.Errorf(api.CodeNotFound, "no task is called %q: the cluster keeps only the latest tasks of each replica", v.name)
	}
	if err != nil {
		return "", nil, err
	}
	data := struct {
		*api.Why
		Task   *taskRow   // nil: its service was removed
		Others []*taskRow // of the same slot
	}{Why: why}
	for i := range v.Services {
		if s := &v.Services[i]; strings.HasPrefix(why.Name, s.Spec.Name+".") { // names may have dots, so several may fit
			rows, err := v.taskRows(&api.TasksRequest{Service: string(s.ID)})
			if err != nil {
				return "", nil, err
			}
			for _, row := range rows {
				if string(row.ID) == why.ID {
					data.Task = row
				} else if row.Label == why.Name {
					data.Others = append(data.Others, row)
				}
			}
		}
	}
	return why.Name, data, nil
}
