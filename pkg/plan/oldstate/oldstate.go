// Package oldstate turns the state of an earlier release into today's, so that planners know one shape.
//
// It must not run while a state is loaded: managers of two releases apply one log, and would then hold different
// objects. Each leader commits its result before anything else, and so do a restore and a recovery. The release before
// this one must be able to read that result.
package oldstate

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/news"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// Plan returns the changes that convert a state, and none for a state of today. Any prefix can be committed without
// the rest.
func Plan(snap *api.Snapshot, now time.Time) (changes []api.Change) {
	if snap.Cluster == nil {
		return nil
	}
	add := func(more []api.Change) {
		snap, changes = snap.With(more), api.Merge(changes, more)
	}
	add(volume.Migrate(snap))
	add(home.Step(snap)) // 0.6 has recorded only those of databases, and earlier versions none
	add(certs.Migrate(snap, now))
	add(reboot.Migrate(snap))
	add(news.Migrate(snap))
	return changes
}
