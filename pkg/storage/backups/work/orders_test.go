package work

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// hourLong is a job that counts its starts.
type hourLong struct{ starts, cancels atomic.Int32 }

func (j *hourLong) do(ctx context.Context, send func(*api.BackupProgress) error) error {
	j.starts.Add(1)
	_ = send(&api.BackupProgress{Progress: api.Progress{Step: "working"}})
	select {
	case <-ctx.Done():
		j.cancels.Add(1)
		return ctx.Err()
	case <-time.After(time.Hour):
		return send(&api.BackupProgress{Progress: api.Progress{Step: "done"}})
	}
}

// attend follows an order as a leader whose term lasts this long, and returns the steps that it has seen.
func (j *hourLong) attend(t *testing.T, all *orders, what Order, term time.Duration) (steps []string, _ error) {
	ctx, cancel := context.WithTimeout(t.Context(), term)
	defer cancel()
	err := all.run(ctx, what, j.do, func(p *api.BackupProgress) error {
		steps = append(steps, p.Step)
		return nil
	})
	return steps, err
}

func TestOrderOutlivesLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, job, what := &orders{}, &hourLong{}, Order{ID: "a", Stores: []string{"offsite"}}
		for range 5 {
			if steps, err := job.attend(t, all, what, 10*time.Minute); !errors.Is(err, context.DeadlineExceeded) || !cmp.Equal(steps, []string{"working"}) {
				t.Fatalf("a leader has seen %v, %v", steps, err)
			}
			time.Sleep(Abandoned - time.Second)
		}
		if got := all.onStore("offsite"); !cmp.Equal(got, []OrderRef{{"a"}}) {
			t.Errorf("the store is used by %v", got)
		}
		for _, want := range [][]string{{"working", "done"}, {"done"}} {
			if steps, err := job.attend(t, all, what, time.Hour); err != nil || !cmp.Equal(steps, want) {
				t.Errorf("got %v, %v; want %v", steps, err, want)
			}
		}
		if job.starts.Load() != 1 || len(all.onStore("offsite")) > 0 {
			t.Errorf("%d starts; the store is used by %v", job.starts.Load(), all.onStore("offsite"))
		}
	})
}

func TestOrderEnds(t *testing.T) {
	for name, end := range map[string]func(*orders){
		"without a leader":       func(*orders) { time.Sleep(Abandoned + time.Second) },
		"with its volume":        func(all *orders) { all.endOn("other", "data") },
		"at the leader's demand": func(all *orders) { all.endWithPrefix("call/") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all, job := &orders{}, &hourLong{}
				_, _ = job.attend(t, all, Order{ID: "call/a", Volumes: []string{"data"}, keep: keptScratch}, time.Second)
				end(all)
				if err := all.run(t.Context(), Order{ID: "call/a"}, nil, nil); !errors.Is(err, ErrNoOrder) || job.cancels.Load() != 1 {
					t.Errorf("got %v after %d cancels", err, job.cancels.Load())
				}
			})
		})
	}
}

// The second volume of a restore may take hours, and the first one is not restored again meanwhile.
func TestResultInScratchVolumeStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, job, what := &orders{}, &hourLong{}, Order{ID: "a", keep: keptScratch}
		for range 2 {
			if _, err := job.attend(t, all, what, 2*time.Hour); err != nil || job.starts.Load() != 1 {
				t.Errorf("%v, after %d starts", err, job.starts.Load())
			}
			time.Sleep(keptScratch / 2)
		}
	})
}
