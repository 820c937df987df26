package backups

import (
	"regexp"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/cron"
)

// timetable has the times of a policy's backups.
type timetable struct {
	every time.Duration
	at    *cron.Schedule // nil: the leader spreads the backups over the interval
	skip  time.Duration  // after a backup, the times of at are left out for so long
}

var onceADay = regexp.MustCompile(`^\d+ \d+ \* \* \*$`)

func timetableOf(p *api.BackupPolicy) (timetable, error) {
	t := timetable{every: p.Every}
	if p.At == "" {
		return t, nil
	}
	zone, err := cron.Zone(p.Timezone)
	if err != nil {
		return t, err
	}
	if onceADay.MatchString(p.At) {
		t.skip = max(p.Every-24*time.Hour, 0)
	}
	t.at, err = cron.ParseStored(p.At, zone)
	return t, err
}

// interval returns the average time between two backups.
func (t timetable) interval() time.Duration {
	if t.at == nil {
		return t.every
	}
	average, _ := t.at.Gaps()
	return max(average+t.skip, time.Minute)
}

// due reports whether a backup should start. The first one starts at once, and so does one whose time was missed.
func (t timetable) due(name string, a attempts, now time.Time) bool {
	if t.at == nil || a.Failures > 0 || a.Succeeded.IsZero() || a.Succeeded.After(now) {
		return a.due(name, t.every, now)
	}
	next := t.at.Next(a.Succeeded.Add(t.skip))
	return !next.IsZero() && !next.After(now)
}
