package leader

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The store keeps changes for 70 to 80 s. A node has a minute to receive its view and then needs
// the changes since; a watch that continues at another manager needs less.
const (
	forgetInterval = 10 * time.Second
	keptIntervals  = 8
)

// ForgetHistory makes the store forget old changes, until ctx ends. Only then is the memory of
// removed objects free.
func (r *Replica) ForgetHistory(ctx context.Context) error {
	ticker := time.NewTicker(forgetInterval)
	defer ticker.Stop()
	indexes := make([]api.Index, keptIntervals) // at the last ticks
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			indexes = append(indexes[1:], r.Index())
			r.Forget(indexes[0])
		}
	}
}
