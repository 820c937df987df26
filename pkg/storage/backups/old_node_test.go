package backups

import (
	"context"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A node of 0.6.0 does not ask Redis to save. Its backup stays, and says what it may lack.
func TestBackupOfRedisOnAnOldNode(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		speaks  api.ProtocolNumber
		command string
		warns   bool
	}{
		{api.OldestProtocol, "", true},
		{api.OldestProtocol, "--appendonly yes", false},
		{api.ThisProtocol, "", false},
	} {
		s := newLeader(t, "c")
		putStoreAt(t, s, "/disk")
		_, worker := addNodes(t, s)
		rpc.ServeStream(worker, api.CallTakeBackup, func(_ context.Context, _ *api.TakeRequest, send func(*api.BackupProgress) error) error {
			return send(&api.BackupProgress{Backups: []api.VolumeBackup{{ID: strings.Repeat("a", 64), Volume: "data"}}})
		})
		node := *s.Replica.Snapshot().Nodes["n2"]
		node.Info.Protocol = tt.speaks
		spec := api.TaskSpec{Image: "redis:7", Command: strings.Fields(tt.command), Mounts: []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}}}
		task := &api.Task{ID: "t", ServiceName: "db", Slot: 1, NodeID: node.ID, Spec: spec, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}}
		checked(s.Replica.Commit(t.Context(), []api.Change{{Node: &node}, {Task: task}}))(t)
		made := checked(s.take(t.Context(), "", newCatalog(s.Replica.Snapshot()).copies["data"], "disk", nil))(t)
		if warning := made.Backups[0].Warning; strings.Contains(warning, "may lack the last writes of db") != tt.warns {
			t.Errorf("%+v: the backup has the warning %q", tt, warning)
		}
	}
}
