package wait

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		start := time.Now()
		if !Sleep(ctx, time.Minute) || time.Since(start) != time.Minute {
			t.Errorf("the first sleep ended after %v", time.Since(start))
		}
		if Sleep(ctx, time.Minute) || time.Since(start) != 90*time.Second {
			t.Errorf("the second sleep ended after %v", time.Since(start))
		}
		if Sleep(ctx, 0) {
			t.Error("a context that has ended counts as alive")
		}
	})
}

func TestPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start, looks := time.Now(), 0
		third := func() bool {
			looks++
			return looks == 3
		}
		if !Poll(ctx, time.Second, third) || time.Since(start) != 2*time.Second {
			t.Errorf("%d looks in %v", looks, time.Since(start))
		}
		if Poll(ctx, time.Hour, third) || time.Since(start) != time.Minute {
			t.Errorf("a condition that never holds: %d looks in %v", looks, time.Since(start))
		}
		if !Poll(ctx, time.Hour, func() bool { return true }) {
			t.Error("no look after the end of the context")
		}
	})
}

func TestUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var signal Signal
		looks := 0
		changesMeanwhile := func() bool {
			looks++
			signal.Wake()
			return looks == 3
		}
		if !Until(ctx, signal.Changed, changesMeanwhile) {
			t.Error("a change during the look was missed")
		}
		looks = 0
		time.AfterFunc(time.Second, signal.Wake)
		never := func() bool {
			looks++
			return false
		}
		if Until(ctx, signal.Changed, never) || looks != 2 {
			t.Errorf("%d looks for one change", looks)
		}
	})
}

func TestBackoff(t *testing.T) {
	b := Backoff{First: time.Second, Last: time.Minute, Factor: 4}
	for failures, want := range map[int]time.Duration{0: time.Second, 1: time.Second, 2: 4 * time.Second, 3: 16 * time.Second, 4: time.Minute, math.MaxInt: time.Minute} {
		if got := b.After(failures); got != want {
			t.Errorf("after %d failures: %v, want %v", failures, got, want)
		}
	}
}

// Work may take many times the patience. Only a silence ends it, also if the question for a sign of life hangs.
func TestWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, silent := time.Now(), errors.New("silent")
		ctx, cancel := While(t.Context(), 10*time.Second, silent, func(ctx context.Context) bool {
			if time.Since(start) > time.Hour {
				<-ctx.Done()
			}
			return ctx.Err() == nil
		})
		defer cancel()
		<-ctx.Done()
		if time.Since(start) != time.Hour+10*time.Second || !errors.Is(context.Cause(ctx), silent) {
			t.Errorf("the context ended after %v: %v", time.Since(start), context.Cause(ctx))
		}
	})
}
