package backups

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/oversize"
)

func TestEachFieldOfANodesBackupHasALimit(t *testing.T) {
	req := &api.TakeRequest{Volumes: []api.TakeVolume{{Name: "data"}}}
	for field, b := range oversize.Each[api.VolumeBackup]() {
		b.Volume, b.ID = "data", strings.Repeat("a", 64)
		if field != "Digest" {
			b.Digest = b.ID
		}
		recorded, err := asOrdered(req, []api.VolumeBackup{*b}, "n1", time.Now())
		if err != nil && field != "Digest" {
			t.Errorf("with an oversized %s: %v", field, err)
		}
		if excess := oversize.Find(recorded); excess != "" {
			t.Errorf("an oversized %s is stored in %s", field, excess)
		}
	}
}

// The leader keeps a node's result in its memory until the stream ends, so the result cannot grow with each message.
func TestResultOfANodeDoesNotGrow(t *testing.T) {
	t.Parallel()
	s := newLeader(t, "c")
	putStoreAt(t, s, "/disk")
	_, worker := addNodes(t, s)
	rpc.ServeStream(worker, api.CallTakeBackup, func(_ context.Context, _ *api.TakeRequest, send func(*api.BackupProgress) error) (err error) {
		result := &api.BackupProgress{Backups: []api.VolumeBackup{{ID: strings.Repeat("a", 64), Volume: "data"}}, Warnings: []string{"x"}}
		for i := 0; i < 100 && err == nil; i++ {
			err = send(result)
		}
		return err
	})
	made := checked(s.take(t.Context(), "", newCatalog(s.Replica.Snapshot()).copies["data"], "disk", nil))(t)
	if len(made.Warnings) != 1 {
		t.Errorf("the leader has kept %d warnings", len(made.Warnings))
	}
}
