package services

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// The running task of a slot comes before newer tasks that failed, as after a rollback.
func TestRunningTasksComeFirst(t *testing.T) {
	task := func(id api.TaskID, slot int, created api.Index, state api.TaskState) api.TaskEntry {
		return api.TaskEntry{Task: api.Task{
			ID: id, ServiceName: "web", Slot: slot, Meta: api.Meta{Created: created}, Status: api.TaskStatus{State: state},
		}}
	}
	tasks := []api.TaskEntry{
		task("old", 1, 1, api.TaskShutdown),
		task("other", 2, 1, api.TaskRunning),
		task("serves", 1, 2, api.TaskRunning),
		task("failed", 1, 3, api.TaskFailed),
	}
	slices.SortFunc(tasks, compareTasks)
	var got []api.TaskID
	for _, t := range tasks {
		got = append(got, t.ID)
	}
	if diff := cmp.Diff([]api.TaskID{"serves", "failed", "old", "other"}, got); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
}
