package home

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// TestRetire of tests/e2e has data that holds its task.
func TestAnonymousFilesStopAnEvacuation(t *testing.T) {
	node := &api.Node{ID: "id", Hostname: "n1"}
	for _, tt := range []struct {
		mode      api.Mode
		status    api.TaskStatus
		isRefused bool
	}{
		{api.ModeReplicated, api.TaskStatus{State: api.TaskRunning, AnonymousVolumes: "/uploads"}, true},
		{api.ModeReplicated, api.TaskStatus{State: api.TaskRunning}, false},
		{api.ModeReplicated, api.TaskStatus{State: api.TaskFailed, AnonymousVolumes: "/uploads"}, false},
		{api.ModeGlobal, api.TaskStatus{State: api.TaskRunning, AnonymousVolumes: "/uploads"}, false},
	} {
		snap := new(api.Snapshot).With([]api.Change{
			{Cluster: &api.Cluster{}}, {Node: node},
			{Service: &api.Service{ID: "web", Spec: api.ServiceSpec{Name: "web", Mode: tt.mode, Replicas: 1}}},
			{Task: &api.Task{ID: "task", ServiceID: "web", Slot: 1, NodeID: node.ID, Status: tt.status}},
		})
		err := CheckEvacuation(snap, node)
		if (err != nil) != tt.isRefused || (err != nil && !strings.Contains(err.Error(), "service web has files in the anonymous volume /uploads")) {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
