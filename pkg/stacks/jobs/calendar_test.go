package jobs

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// The zero time stands for "never", also if a stored span contains it.
func TestAdvanceWithoutSchedules(t *testing.T) {
	now := time.Date(2027, 1, 1, 10, 0, 0, 0, time.UTC)
	fired := []api.TimeSpan{{}}
	got, f := advance(api.Calendar{Schedules: []api.Schedule{{Cron: "@hourly"}}, Fired: fired}, nil, now)
	if diff := cmp.Diff(api.Calendar{Since: now, Fired: fired}, got); diff != "" || !f.due.IsZero() {
		t.Errorf("%v fires; the calendar (-want +got):\n%s", f.due, diff)
	}
}

// TestAdvance shows the calendar a series of clock readings, and compares the times that fire.
func TestAdvance(t *testing.T) {
	const layout = "02 15:04:05"
	hourly, skipping := api.Schedule{Cron: "@hourly"}, api.Schedule{Cron: "@hourly", SkipMissed: true}
	for name, tc := range map[string]struct {
		schedules   []api.Schedule
		clock, want []string
	}{
		"a new job waits":         {[]api.Schedule{hourly}, []string{"01 10:00:00", "01 10:59:59", "01 11:00:00", "01 11:00:01"}, []string{"01 11:00:00"}},
		"a leader that is behind": {[]api.Schedule{hourly}, []string{"01 10:30:00", "01 11:00:00", "01 10:59:50", "01 11:00:00", "01 12:00:00"}, []string{"01 11:00:00", "01 12:00:00"}},
		"one run catches up":      {[]api.Schedule{hourly}, []string{"01 10:30:00", "09 15:20:00", "09 15:21:00"}, []string{"09 15:00:00"}},
		"missed times skipped":    {[]api.Schedule{skipping}, []string{"01 10:30:00", "01 15:20:00", "01 16:00:20"}, []string{"01 16:00:00"}},
		"set back by hours": {[]api.Schedule{hourly}, []string{"01 10:30:00", "01 11:00:00", "01 12:00:00", "01 10:40:00", "01 11:00:00", "01 12:00:00", "01 13:00:00"},
			[]string{"01 11:00:00", "01 12:00:00", "01 13:00:00"}},
		"far ahead and back": {[]api.Schedule{hourly}, []string{"01 10:30:00", "20 10:30:00", "01 10:40:00", "01 11:00:00", "20 09:00:00", "20 10:00:00", "20 11:00:00"},
			[]string{"20 10:00:00", "01 11:00:00", "20 09:00:00", "20 11:00:00"}},
		"two schedules, one time": {[]api.Schedule{hourly, {Cron: "0,30 11 * * *"}}, []string{"01 10:30:00", "01 11:00:00", "01 11:00:01", "01 11:30:00"}, []string{"01 11:00:00", "01 11:30:00"}},
	} {
		var calendar api.Calendar
		var got []string
		for _, reading := range tc.clock {
			now, err := time.Parse("2006-01-"+layout, "2027-01-"+reading)
			if err != nil {
				t.Fatal(err)
			}
			var f fire
			if calendar, f = advance(calendar, tc.schedules, now); !f.due.IsZero() {
				got = append(got, f.due.Format(layout))
			}
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
