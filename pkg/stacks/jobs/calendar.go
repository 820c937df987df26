package jobs

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/cron"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

const (
	// missedAfter is the delay from which a time counts as missed. An election is much shorter.
	missedAfter = time.Minute
	// keptSpans limits Calendar.Fired. Each outage or jump of the clock begins a span.
	keptSpans = 8
)

// timetable has the parsed schedules of a job.
type timetable []*cron.Schedule

func parse(schedules []api.Schedule) (table timetable, _ error) {
	for _, s := range schedules {
		zone, err := cron.Zone(s.Timezone)
		if err != nil {
			return nil, err
		}
		parsed, err := cron.ParseStored(s.Cron, zone)
		if err != nil {
			return nil, err
		}
		table = append(table, parsed)
	}
	return table, nil
}

// next returns the first time of any schedule after a given time; zero if there is none.
func (t timetable) next(after time.Time) (first time.Time) {
	for _, s := range t {
		first = feature.Sooner(first, s.Next(after))
	}
	return first
}

// nextUnfired is next without the times that have fired, as they may have before the clock was set back.
func (t timetable) nextUnfired(after time.Time, fired []api.TimeSpan) time.Time {
	for {
		next := t.next(after)
		span := spanOf(fired, next)
		if next.IsZero() || span == nil {
			return next
		}
		after = span.To
	}
}

// fire is a scheduled time that has come.
type fire struct {
	due   time.Time // zero: none
	queue bool
}

// advance returns the calendar at now, and the time that fires. Of several due times only the latest fires.
// New schedules begin at now.
func advance(c api.Calendar, schedules []api.Schedule, now time.Time) (api.Calendar, fire) {
	changed := !slices.Equal(c.Schedules, schedules)
	if !changed && !now.Before(c.Since) && (c.Next.IsZero() || now.Before(c.Next)) {
		return c, fire{}
	}
	table, err := parse(schedules)
	if err != nil { // another manager has accepted a zone that is unknown here; problems reports it
		return c, fire{}
	}
	var f fire
	if !changed {
		f = dueAt(c, table, now)
	}
	if !f.due.IsZero() {
		c.Fired = withFired(c.Fired, table, f.due)
	}
	c.Schedules, c.Since, c.Next = schedules, now, table.nextUnfired(now, c.Fired)
	return c, f
}

func dueAt(c api.Calendar, table timetable, now time.Time) (f fire) {
	for i, s := range c.Schedules {
		due := table[i].Latest(c.Since, now)
		switch {
		case due.IsZero(), spanOf(c.Fired, due) != nil, s.SkipMissed && now.Sub(due) >= missedAfter:
		case due.After(f.due):
			f = fire{due, s.Queue}
		case due.Equal(f.due):
			f.queue = f.queue || s.Queue
		}
	}
	return f
}

// spanOf returns the span that contains a time, or nil.
func spanOf(spans []api.TimeSpan, t time.Time) *api.TimeSpan {
	if at := slices.IndexFunc(spans, func(s api.TimeSpan) bool { return !t.Before(s.From) && !t.After(s.To) }); at >= 0 {
		return &spans[at]
	}
	return nil
}

// withFired returns a copy of the spans that includes due.
func withFired(spans []api.TimeSpan, table timetable, due time.Time) []api.TimeSpan {
	spans = slices.Clone(spans)
	if last := len(spans) - 1; last >= 0 && table.next(spans[last].To).Equal(due) {
		spans[last].To = due
		return spans
	}
	spans = append(spans, api.TimeSpan{From: due, To: due})
	return spans[max(0, len(spans)-keptSpans):]
}
