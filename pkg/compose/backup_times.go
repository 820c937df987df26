package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/cron"
)

// backupTimes converts the keys at and timezone of a policy whose Every is set.
func (c *converter) backupTimes(at string, p *api.BackupPolicy, given map[string]any) {
	value, has := given["at"]
	_, hasEvery := given["every"]
	text := strings.TrimSpace(scalar(value))
	if p.Timezone = scalar(given["timezone"]); !has {
		if p.Timezone != "" {
			c.failAt(at+".timezone", "timezone says where at applies, but there is no at", `add for example at: "03:00", or remove timezone`)
		}
		return
	}
	if _, err := cron.Zone(p.Timezone); err != nil {
		c.failAt(at+".timezone", err.Error(), "")
	}
	if clock, err := time.Parse("15:04", text); err == nil {
		p.At = c.atTimeOfDay(at, clock, p.Every)
		return
	}
	schedule, err := cron.Parse(text, time.UTC)
	switch {
	case err != nil && len(strings.Fields(text)) < 5 && !strings.HasPrefix(text, "@"):
		c.failAt(at+".at", fmt.Sprintf("%q is neither a time of day nor a crontab expression", text), `write for example "03:00" or "0 3 * * 1-5"`)
	case err != nil:
		c.failAt(at+".at", err.Error(), "")
	case hasEvery:
		c.failAt(at+".every", "the crontab expression in at says how often backups are made", "remove every")
	default:
		p.At = text
		if _, p.Every = schedule.Gaps(); p.Every == 0 {
			c.failAt(at+".at", fmt.Sprintf("%q is never due", text), "")
		}
	}
}

// atTimeOfDay returns the crontab expression for backups at a time of day, and at an interval from there.
func (c *converter) atTimeOfDay(at string, clock time.Time, every time.Duration) string {
	const day = 24 * time.Hour
	step := 24
	switch {
	case every%day == 0:
	case every%time.Hour == 0 && day%every == 0:
		step = int(every / time.Hour)
	default:
		c.failAt(at+".every", fmt.Sprintf("backups every %s cannot keep a time of day", api.FormatPeriod(every)), "use whole days, or 1, 2, 3, 4, 6, 8 or 12 hours; or write a crontab expression in at")
	}
	var hours []string
	for hour := clock.Hour() % step; hour < 24; hour += step {
		hours = append(hours, strconv.Itoa(hour))
	}
	return fmt.Sprintf("%d %s * * *", clock.Minute(), strings.Join(hours, ","))
}

// thinning converts the key thin.
func (c *converter) thinning(at string, value any, keep time.Duration) (thin api.Thinning) {
	const example = "write for example thin: {hourly: 1d, daily: 7d, weekly: 8w}: the ages from which one backup an hour, a day and a week is kept"
	given, ok := value.(map[string]any)
	if !ok {
		c.failAt(at, "must be a mapping", example)
	}
	ages := map[string]*time.Duration{"hourly": &thin.Hourly, "daily": &thin.Daily, "weekly": &thin.Weekly}
	for _, key := range api.SortedKeys(ages) {
		if value, has := given[key]; has {
			if *ages[key], _ = api.ParsePeriod(scalar(value)); *ages[key] <= 0 {
				c.failAt(at+"."+key, fmt.Sprintf("%q is not an age", scalar(value)), example)
			} else if *ages[key] >= keep {
				c.warnAt(at+"."+key, "this has no effect, because keep is "+api.FormatPeriod(keep), "raise keep")
			}
		}
	}
	if !slices.IsSortedFunc(thin.Steps(), func(a, b api.ThinningStep) int { return cmp.Compare(a.After, b.After) }) {
		c.failAt(at, "the ages must rise from hourly to weekly", example)
	}
	return thin
}
