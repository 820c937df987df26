package cron

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// crontab is a plain reference for Schedule: the values of minute, hour, day, month and weekday.
type crontab struct {
	values [5][60]bool
	every  [5]bool // the field is a wildcard
}

var (
	crontabRanges = [5]struct{ low, high int }{{0, 59}, {0, 23}, {1, 31}, {1, 12}, {0, 6}}
	crontabItem   = regexp.MustCompile(`^(?:[*?]|(?:\*|(\d\d?|[a-z]+)(?:-(\d\d?|[a-z]+))?)(?:/(\d\d?))?)$`)
	// beyondCrontab matches what the library also accepts: L, W and #, empty items, and any items after a wildcard.
	beyondCrontab = regexp.MustCompile(`(\b|\d|sun|mon|tue|wed|thu|fri|sat|day)(l|w|lw)\b|#|(^|[\s,*?]),|,(\s|$)`)
)

func readCrontab(fields []string) (c crontab, valid bool) {
	if len(fields) != len(c.values) {
		return c, false
	}
	for field, text := range fields {
		for item := range strings.SplitSeq(text, ",") {
			if !c.add(field, item) {
				return c, false
			}
		}
	}
	return c, true
}

func (c *crontab) add(field int, item string) (valid bool) {
	parts := crontabItem.FindStringSubmatch(item)
	if parts == nil {
		return false
	}
	from, to, stepped := parts[1], parts[2], parts[3] != ""
	low, high := crontabRanges[field].low, crontabRanges[field].high
	step, _ := strconv.Atoi(cmp.Or(parts[3], "1"))
	first, last := low, high
	switch {
	case from == "":
		c.every[field] = c.every[field] || !stepped
	case to == "" && stepped:
		first = crontabValue(field, from)
	default:
		first, last = crontabValue(field, from), crontabValue(field, cmp.Or(to, from))
	}
	top, period := high, len(c.values[field])
	if field == 4 { // Sunday is 0 or 7
		top, period = 7, 7
		if to != "" && first > 0 && last == 0 {
			last = 7
		} else if to == "" && stepped && first == 7 {
			first = 0
		}
	}
	if first < low || first > last || last > top || step < 1 || step > high {
		return false
	}
	for n := first; n <= last; n += step {
		c.values[field][n%period] = true
	}
	return true
}

// crontabValue returns -1 unless text is a number, or a name that the field has.
func crontabValue(field int, text string) int {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	names := map[int]string{
		3: "--- january february march april may june july august september october november december",
		4: "sunday monday tuesday wednesday thursday friday saturday",
	}
	return slices.IndexFunc(strings.Fields(names[field]), func(name string) bool { return text == name || text == name[:3] })
}

func (c *crontab) hasDay(at time.Time) bool {
	day, weekday := c.values[2][at.Day()], c.values[4][at.Weekday()]
	if c.every[2] || c.every[4] {
		return c.values[3][at.Month()] && day && weekday
	}
	return c.values[3][at.Month()] && (day || weekday)
}

func (c *crontab) has(at time.Time) bool {
	return c.values[0][at.Minute()] && c.values[1][at.Hour()] && c.hasDay(at)
}

// firstDay returns the first day with a time, from a midnight in UTC on. It returns zero if ten years have none.
func (c *crontab) firstDay(from time.Time) time.Time {
	for days := range 3653 {
		if day := from.AddDate(0, 0, days); c.hasDay(day) {
			return day
		}
	}
	return time.Time{}
}

// times watches a wall clock minute by minute. It returns the times after since and not after until.
func (c *crontab) times(s *Schedule, since, until time.Time) (times []time.Time) {
	wall := func(at time.Time) time.Time { return at.Add(s.offset(at)) }
	at := since.Truncate(time.Minute).Add(-3 * time.Hour) // the clock may have been set back just before
	for reached := wall(at); !at.After(until); at = at.Add(time.Minute) {
		shown := wall(at)
		if s.everyHour {
			reached = shown.Add(-time.Minute)
		}
		due := false
		for reached.Before(shown) {
			reached = reached.Add(time.Minute)
			due = due || c.has(reached)
		}
		if due && at.After(since) {
			times = append(times, at)
		}
	}
	return times
}

// fieldsOf returns the fields of a schedule or of its shorthand.
func fieldsOf(text string) []string {
	line := strings.ToLower(strings.TrimSpace(text))
	return strings.Fields(cmp.Or(shorthands[line], line))
}

// FuzzParse compares with the reference which lines are accepted, and the days on which they are due.
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		"@weekly", "*/15 8-18 * * mon-fri", "0 0 29 feb *", "0 0 30 2 *", "0 0 5,20-31/3 1/2 SAT-SUN", "5/10 ? ? * 1-7/2",
		"0 0 L * *", "0 0 15W * 5#3,friL", "0 22-2 * * *", "0 0 0 * * *", "*,x 1,,2 * * 0-7",
		"0 0 * * 05", "0 0 * * 01-05", "0 0 * * sun-sun", "0 0 * * 7-7", "@daily 3 * * *",
	} {
		f.Add(text, uint16(20000))
	}
	f.Fuzz(func(t *testing.T, text string, days uint16) {
		fields, day := fieldsOf(text), time.Unix(0, 0).UTC().AddDate(0, 0, int(days%30000))
		want, valid := readCrontab(fields)
		s, err := Parse(text, time.UTC)
		switch {
		case err != nil && valid && !want.firstDay(day).IsZero():
			t.Fatalf("refused: %v", err)
		case err != nil:
			return
		case !valid && !beyondCrontab.MatchString(strings.Join(fields, " ")):
			t.Fatalf("%q is accepted", text)
		}
		if average, longest := s.Gaps(); average > longest || longest < time.Minute {
			t.Errorf("%q: the average gap is %v, and the longest %v", text, average, longest)
		}
		for i := 0; valid && i < 8; i++ {
			got := s.Next(day.Add(-time.Second))
			if day = want.firstDay(day); !got.Truncate(24*time.Hour).Equal(day) || !want.has(got) {
				t.Fatalf("%q is due at %v, want a time on %v", text, got, day)
			}
			day = day.AddDate(0, 0, 1)
		}
	})
}

// FuzzTimes compares Next and Latest with the reference, in the days around a change of a zone's offset.
func FuzzTimes(f *testing.F) {
	zones := []string{"Europe/Paris", "America/Santiago", "Australia/Lord_Howe", "Pacific/Apia", "Antarctica/Troll", "Africa/Casablanca", "Asia/Kathmandu"}
	for zone := range uint8(len(zones)) {
		for _, text := range []string{"30 2 * * *", "*/20 * * * *", "@daily", "15,45 0-3,23 * * sat-sun"} {
			f.Add(text, zone, uint16(8000), uint32(7200)) // Apia then skips a day
			f.Add(text, zone, uint16(13500), uint32(100_000))
		}
	}
	f.Fuzz(func(t *testing.T, text string, zoneNumber uint8, days uint16, secondsBefore uint32) {
		zone, err := Zone(zones[int(zoneNumber)%len(zones)])
		if err != nil {
			t.Fatal(err)
		}
		reference, valid := readCrontab(fieldsOf(text))
		s, err := Parse(text, zone)
		if err != nil || !valid {
			return
		}
		change := time.Date(1990, 1, 1+int(days%36000), 0, 0, 0, 0, zone)
		if _, end := change.ZoneBounds(); !end.IsZero() {
			change = end
		}
		since := change.UTC().Add(3*time.Hour - time.Duration(secondsBefore%150_000)*time.Second)
		until := since.Add(48 * time.Hour)
		var last time.Time
		next := s.Next(since)
		for _, want := range reference.times(s, since, until) {
			if !next.Equal(want) {
				t.Fatalf("%q in %s, after %v: got %v, want %v", text, zone, cmp.Or(last, since), next, want)
			}
			last, next = next, s.Next(next)
		}
		if !next.IsZero() && !next.After(until) {
			t.Errorf("%q in %s is also due at %v", text, zone, next)
		}
		if got := s.Latest(since, until); !got.Equal(last) {
			t.Errorf("%q in %s: the latest time from %v to %v is %v, want %v", text, zone, since, until, got, last)
		}
	})
}
