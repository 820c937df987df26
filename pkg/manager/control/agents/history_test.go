package agents

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A node sees all its own ended tasks. It sees another node's ended task only if that task is needed to count failures.
func TestEndedTasksInViews(t *testing.T) {
	snap := &api.Snapshot{Cluster: &api.Cluster{}, Tasks: map[api.TaskID]*api.Task{}}
	var started, ended []api.Change
	for age, task := range []struct {
		id      api.TaskID
		service api.ServiceID
		node    api.NodeID
		end     api.TaskState
	}{
		{"own", "web", "a", api.TaskShutdown},
		{"replaced", "web", "b", api.TaskShutdown},
		{"lost", "web", "b", api.TaskOrphaned},
		{"before the failure", "db", "b", api.TaskShutdown},
		{"failed", "db", "b", api.TaskFailed},
		{"after the failure", "db", "b", api.TaskShutdown},
		{"complete", "job", "b", api.TaskComplete},
	} {
		running := api.Task{Meta: api.Meta{Created: api.Index(age + 1)}, ID: task.id, ServiceID: task.service, NodeID: task.node, Desired: api.DesiredRun}
		over := running
		over.Desired, over.Status.State, over.Endpoint.State = api.DesiredRemove, task.end, api.EndpointGone
		started, ended = append(started, api.Change{Task: &running}), append(ended, api.Change{Task: &over})
	}
	before, after := snap.With(started), snap.With(ended)
	entry := must(encodeChanges(8, ended, newHistory(func() *api.Snapshot { return after })))
	for how, view := range map[string]*api.Snapshot{
		"the whole state": new(api.Snapshot).With(decoded(must(View("a", after))).Changes),
		"a log entry":     new(api.Snapshot).With(decoded(must(View("a", before))).Changes).With(decoded(must(encodeStateUpdate("a", api.StateUpdate{}, entry))).Changes),
	} {
		if diff := cmp.Diff([]api.TaskID{"after the failure", "complete", "failed", "own"}, api.SortedKeys(view.Tasks)); diff != "" {
			t.Errorf("tasks after %s (-want +got):\n%s", how, diff)
		}
	}
}
