package images

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// pullOf returns a pull that advances after each of some pauses.
func pullOf(pauses ...time.Duration) func(context.Context, func()) error {
	return func(ctx context.Context, advance func()) error {
		for _, pause := range pauses {
			if !wait.Sleep(ctx, pause) {
				return ctx.Err()
			}
			advance()
		}
		return nil
	}
}

func TestStalledPullEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const s = time.Second
		var p pulls
		if err := p.watch(t.Context(), "slow@d", pullOf(20*s, 20*s, 20*s)); err != nil {
			t.Errorf("a slow pull: %v", err)
		}
		go p.watch(t.Context(), "first@d", pullOf(20*s, 20*s, 20*s))
		if err := p.watch(t.Context(), "queued@d", pullOf(70*s)); err != nil {
			t.Errorf("a pull behind another: %v", err)
		}
		for attempt, stalls := range []bool{true, true, false, true} {
			if err := p.watch(t.Context(), "cached@d", pullOf(100*s)); errors.Is(err, api.ErrPullStalled) != stalls || !stalls && err != nil {
				t.Errorf("attempt %d through a silent proxy: %v", attempt+1, err)
			}
		}
	})
}
