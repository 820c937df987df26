package errorrate

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// timed returns n responses of one duration, some of them errors.
func timed(errors, n uint64, took time.Duration) outcome {
	return outcome{Responses: api.Responses{Times: map[api.TimeBucket]uint64{api.BucketOf(took): n}, Errors: errors}}
}

func got(errors, n uint64) outcome { return timed(errors, n, 10*time.Millisecond) }

func connected(failed, n uint64) outcome {
	return outcome{connections: api.Connections{New: n, Failed: failed}}
}

func times(n int, p period) []period { return slices.Repeat([]period{p}, n) }

func TestVerdict(t *testing.T) {
	before := times(10, period{old: got(0, 100)})
	after := func(periods ...[]period) []period { return slices.Concat(before, slices.Concat(periods...)) }
	fails := func(figures string) *api.Verdict {
		return &api.Verdict{Errors: true, Why: "the new tasks fail more clients: " + figures + " of the old tasks"}
	}
	unpaired := func(figures string) *api.Verdict {
		v := fails(figures)
		v.Unpaired = true
		return v
	}
	for name, c := range map[string]struct {
		periods []period
		want    *api.Verdict
	}{
		"no clients":         {},
		"as good":            {periods: after(times(5, period{got(0, 50), got(0, 50)}))},
		"beside old tasks":   {after(times(2, period{got(10, 10), got(0, 90)})), fails("5xx responses are 100% (20 of 20), against 0% (0 of 180)")},
		"without old tasks":  {after(times(2, period{new: got(10, 100)})), unpaired("5xx responses are 10% (20 of 200), against 0% (0 of 1000)")},
		"no minutes before":  {periods: times(5, period{new: got(100, 100)})},
		"too few requests":   {periods: after(times(9, period{new: got(1, 1)}))},
		"a few errors":       {periods: after(times(4, period{new: got(1, 10)}))},
		"a small rise":       {periods: after(times(9, period{got(100, 10000), got(0, 10000)}))},
		"both fail":          {periods: slices.Concat(times(9, period{old: got(90, 100)}), times(5, period{got(47, 50), got(45, 50)}), times(5, period{new: got(93, 100)}))},
		"an outage halfway":  {periods: after(times(9, period{got(0, 10), got(0, 90)}), times(5, period{got(90, 90), got(10, 10)}))},
		"an outage outlasts": {periods: after(times(2, period{got(50, 50), got(50, 50)}), times(60, period{new: got(100, 100)}))},
		"an outage before":   {periods: after(times(1, period{old: got(30, 30)}), times(5, period{new: got(100, 100)}))},
		"an outage that the last old task has met once": {
			periods: after(times(3, period{got(0, 6), got(0, 3)}), times(1, period{got(3, 6), got(1, 3)}), times(5, period{new: got(10, 10)})),
		},
		"a partial outage that the minutes before dilute": {
			periods: after(times(5, period{old: got(8, 20)}), times(1, period{old: got(2, 20)}), times(5, period{new: got(8, 20)})),
		},
		"the end of an outage": {periods: after(times(3, period{old: got(10, 10)}), times(1, period{got(3, 3), got(7, 7)}), times(5, period{got(0, 3), got(0, 7)}))},
		"old and new tasks in turns": {
			after(slices.Repeat([]period{{new: got(1, 1)}, {old: got(0, 2)}}, 12)), fails("5xx responses are 100% (12 of 12), against 0% (0 of 24)"),
		},
		"an outage long ago": {
			slices.Concat(times(1, period{old: got(100, 100)}), after(times(1, period{new: got(50, 50)}))),
			unpaired("5xx responses are 100% (50 of 50), against 9.1% (100 of 1100)"),
		},
		"an outage with few clients": {periods: after(slices.Repeat([]period{{new: got(1, 1)}, {old: got(1, 1)}}, 30))},
		"resets": {
			times(3, period{connected(10, 20), connected(0, 20)}), fails("refused or reset connections are 50% (30 of 60), against 0% (0 of 60)"),
		},
		"both reset": {periods: times(3, period{connected(20, 20), connected(20, 20)})},
		"another port": {
			after(times(10, period{outcome{Responses: api.Responses{Refused: 1}}, got(0, 100)})), fails("refused requests are 100% (10 of 10), against 0% (0 of 1000)"),
		},
		"slower": {
			after(times(4, period{new: timed(0, 5, 3*time.Second)})),
			&api.Verdict{Why: "the new tasks respond more slowly: median 3.2 s, p99 3.2 s (20 requests), against median 10 ms, p99 10 ms (1000 requests) of the old tasks"},
		},
		"a little slower": {periods: after(times(4, period{new: timed(0, 500, 80*time.Millisecond)}))},
		"both slower":     {periods: after(times(4, period{timed(0, 50, time.Second), timed(0, 50, time.Second)}))},
	} {
		if diff := cmp.Diff(c.want, verdict(c.periods)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
