package mirrors

import (
	"context"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

const (
	// guardPause separates two looks at the mounts.
	guardPause = time.Second
	// guardAgain is how soon a guard returns that has been stopped, or could not be started.
	guardAgain = 30 * time.Second
	// guardTimeout limits a call of the engine.
	guardTimeout = time.Minute
)

// NewGuards returns the feature that keeps `docker volume rm` and `docker volume prune` away from a node's mounted
// mirrors. The engine would delete the files of both copies. guard protects the named volumes, and no others.
func NewGuards(k *Keeper, guard func(ctx context.Context, names []string) error) feature.Feature {
	return feature.Feature{Name: "guards of mirrors", RunNode: func(ctx context.Context) error {
		k.runGuards(ctx, guard)
		return nil
	}}
}

// runGuards works until ctx ends. The view changes with each mount and unmount.
func (k *Keeper) runGuards(ctx context.Context, guard func(context.Context, []string) error) {
	var guarded []string
	var again <-chan time.Time // nil: the node has no guards
	var logged string          // the last error
	isDue := true              // an earlier daemon may have left guards
	for wait.Sleep(ctx, guardPause) {
		changed := k.ViewChanged()
		mounted := slices.DeleteFunc(k.Machine.Names(), func(name string) bool { return !k.IsMounted(name) })
		if isDue || !slices.Equal(mounted, guarded) {
			calling, cancel := context.WithTimeout(ctx, guardTimeout)
			err := guard(calling, mounted)
			cancel()
			if err != nil && len(mounted) > 0 && err.Error() != logged && ctx.Err() == nil {
				logged = err.Error()
				k.Log.Warn("mirrors are not guarded against `docker volume rm`", "err", err)
			}
			guarded, again, isDue = mounted, nil, false
			if err != nil || len(mounted) > 0 {
				again = time.After(guardAgain)
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
			isDue = true
		}
	}
}
