package leader

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

func TestEveryCommitKeepsTheRulesOfVolumes(t *testing.T) {
	deletion := func(snap *api.Snapshot) []api.Change { return volume.BackupRecords.Delete(snap, "only") }
	call := func(snap *api.Snapshot) ([]api.Change, []*store.Receipt, error) { return deletion(snap), nil, nil }
	for name, commit := range map[string]func(context.Context, *Replica) (api.Index, error){
		"Commit":       func(ctx context.Context, r *Replica) (api.Index, error) { return r.Commit(ctx, deletion(r.Snapshot())) },
		"CommitCall":   func(ctx context.Context, r *Replica) (api.Index, error) { return r.CommitCall(ctx, call) },
		"CommitInTurn": func(ctx context.Context, r *Replica) (api.Index, error) { return r.CommitInTurn(ctx, call) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, _ := lead(t)
				_, err := r.CommitPlan(t.Context(), func(snap *api.Snapshot) ([]api.Change, error) {
					changes, err := volume.BackupRecords.Put(snap, "only", &api.VolumeBackup{ID: "only", Volume: "data"})
					if snap.Cluster == nil {
						changes = append(changes, api.Change{Cluster: &api.Cluster{ID: "c"}})
					}
					return changes, err
				})
				if err != nil {
					t.Fatal(err)
				}
				if _, err := commit(t.Context(), r); api.CodeOf(err) != api.CodeConflict {
					t.Errorf("without consent: %v", err)
				}
				if _, err := commit(volume.WithConsent(t.Context()), r); err != nil || len(r.Snapshot().Records) > 0 {
					t.Errorf("with consent: %v", err)
				}
			})
		})
	}
}
