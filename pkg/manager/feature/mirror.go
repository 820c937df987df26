package feature

import (
	"cmp"
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// EndMirror has a mirrored volume made plain (api.MirrorUnfold) or deleted (api.MirrorDelete), and waits for that.
// A call that is repeated after the end succeeds.
func (m *Manager) EndMirror(ctx context.Context, name string, ending api.MirrorOrder) error {
	_, err := m.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		if volume.Read(snap).Mirror(name) == nil {
			return nil, nil
		}
		return volume.PlanEnding(snap, name, ending)
	})
	if err != nil {
		return err
	}
	return m.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) {
		mirror, err := api.Mirrors.Get(snap, name)
		if mirror != nil && mirror.Ending == "" {
			err = api.Errorf(api.CodeConflict, "volume %s stays mirrored: %s. See `orch doctor`", name,
				cmp.Or(mirror.Faults[mirror.Primary.Node].Why, mirror.Faults[mirror.Second.Node].Why, "its node is down"))
		}
		return mirror == nil, err
	})
}
