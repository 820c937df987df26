package resume

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

var (
	t0      = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	errGone = api.Errorf(api.CodeUnavailable, "the manager is gone")
)

func chunk(task api.TaskID, second float64, text string) api.LogChunk {
	return api.LogChunk{TaskID: task, At: t0.Add(time.Duration(second * float64(time.Second))), Data: []byte(text)}
}

// written has equal times, equal lines, a long line in parts, standard error out of order, and a node whose clock
// is behind.
func written() []api.LogChunk {
	const behind = 3600 // seconds
	stderr := func(c api.LogChunk) api.LogChunk { c.Stderr = true; return c }
	return []api.LogChunk{
		chunk("a", -behind, "first\n"), chunk("a", 1, "x\n"), chunk("a", 1, "x\n"), chunk("a", 1, "y\n"), chunk("b", 2-behind, "late\n"),
		chunk("a", 3, "out\n"), stderr(chunk("a", 2.9, "err\n")), chunk("b", 4-behind, "long "), stderr(chunk("b", 7-behind, "err\n")),
		chunk("b", 4-behind, "line\n"), chunk("c", 5, "started meanwhile\n"), chunk("a", 60, "x\n"), chunk("c", 59, "last\n"),
	}
}

// A log that breaks after any chunk, also while it repeats earlier ones, has every chunk once.
func TestLogsContinue(t *testing.T) {
	all := written()
	for breakAt := range all {
		t.Run(fmt.Sprint(breakAt), func(t *testing.T) {
			for again := range all {
				synctest.Test(t, func(t *testing.T) {
					limits := []int{breakAt, again, len(all)}
					open := func(_ context.Context, options api.LogOptions, each func(*api.LogChunk) error) error {
						if !options.Batches {
							t.Error("an attempt asks for a message for each line")
						}
						left := limits[0]
						limits = limits[1:]
						for _, c := range all {
							since := options.Since
							if r := options.Resume; r != nil {
								since = later(r.Since, r.Tasks[c.TaskID])
							}
							if c.At.Before(since) {
								continue
							}
							if left--; left < 0 {
								return errGone
							}
							_ = each(&c)
						}
						return nil
					}
					var got []api.LogChunk
					err := Logs(t.Context(), api.LogOptions{Follow: true}, nil, open, func(c *api.LogChunk) error { got = append(got, *c); return nil })
					if diff := cmp.Diff(all, got); diff != "" || err != nil {
						t.Errorf("second break at %d: %v (-want +got):\n%s", again, err, diff)
					}
				})
			}
		})
	}
}

// --tail has left out the first of several lines with one time. They do not appear later.
func TestTailWithinEqualTimes(t *testing.T) {
	all := []api.LogChunk{chunk("a", 1, "1\n"), chunk("a", 1, "2\n"), chunk("a", 1, "3\n"), chunk("a", 1, "4\n")}
	var p Position
	p.Advance(&all[2])
	if from := p.Rewind(); !from.Equal(all[2].At) {
		t.Errorf("continues at %v", from)
	}
	fresh := slices.DeleteFunc(slices.Clone(all), func(c api.LogChunk) bool { return !p.Advance(&c) })
	if diff := cmp.Diff(all[3:], fresh); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A later attempt repeats no notice. It may reach a leader of 0.6.0, whose unfiltered lines must not pass.
func TestLogsAfterAChangeOfLeader(t *testing.T) {
	attempts, passed := 0, 0
	open := func(_ context.Context, _ api.LogOptions, each func(*api.LogChunk) error) error {
		_ = each(&api.LogChunk{Notice: true, Data: []byte("a node is down")}) // never fails
		attempts++
		if attempts == 1 {
			return api.Errorf(api.CodeUnavailable, "no leader")
		}
		return each(&api.LogChunk{TaskID: "t", Data: []byte("any line")})
	}
	err := Logs(t.Context(), api.LogOptions{Grep: "error"}, nil, open, func(*api.LogChunk) error { passed++; return nil })
	if api.CodeOf(err) != api.CodeConflict || passed != 1 {
		t.Errorf("%d chunks have passed: %v", passed, err)
	}
}
