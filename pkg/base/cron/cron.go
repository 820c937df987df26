// Package cron computes the times of a crontab expression in a time zone.
package cron

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // a manager may have no time zone files

	"github.com/hashicorp/cronexpr"
)

// Schedule is a parsed expression with its time zone.
type Schedule struct {
	expr      *cronexpr.Expression
	zone      *time.Location
	everyHour bool
}

// Zone returns the time zone with an IANA name; "" is UTC.
func Zone(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	if err != nil || strings.EqualFold(name, "local") || name == "localtime" { // managers may differ in their local zones
		return nil, fmt.Errorf("%q is not a time zone; write for example Europe/Paris or UTC", name)
	}
	return zone, nil
}

var shorthands = map[string]string{
	"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
	"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
}

// Parse parses the five fields of a crontab line, or a shorthand such as @daily.
func Parse(text string, zone *time.Location) (*Schedule, error) {
	line := strings.ToLower(strings.TrimSpace(text))
	if long, ok := shorthands[line]; ok {
		line = long
	}
	fields := strings.Fields(line)
	expr, err := parseFields(fields)
	if err != nil {
		return nil, fmt.Errorf(`%q is not a schedule: %w; write for example "30 3 * * *" or "@daily"`, text, err)
	}
	return &Schedule{expr, zone, slices.Contains([]string{"*", "*/1", "0-23"}, fields[1])}, nil
}

// ParseStored is Parse for a schedule in the cluster's state. Version 0.3 accepted fields after a shorthand, and ignored them.
func ParseStored(text string, zone *time.Location) (*Schedule, error) {
	if fields := strings.Fields(text); len(fields) == 5 && strings.HasPrefix(fields[0], "@") {
		text = fields[0]
	}
	return Parse(text, zone)
}

// weekday is the index of the field with the days of the week.
const weekday = 4

func parseFields(fields []string) (*cronexpr.Expression, error) {
	if len(fields) > 0 && strings.Contains(fields[0], "tz=") {
		return nil, errors.New("the time zone belongs in the key timezone")
	}
	if len(fields) != 5 {
		return nil, errors.New("it needs five fields: minute, hour, day of month, month and day of week")
	}
	for i, field := range fields {
		if strings.Contains(field, "@") { // cronexpr would expand it, and ignore the other fields
			return nil, errors.New("a shorthand such as @daily stands alone")
		}
		for item := range strings.SplitSeq(field, ",") {
			if first, last, _ := rangeOf(i, item); last >= 0 && first > last { // cronexpr would accept it as empty
				span, _, _ := strings.Cut(item, "/")
				return nil, fmt.Errorf("the range %s runs backwards", span)
			}
		}
	}
	if _, err := cronexpr.Parse(strings.Join(fields, " ")); err != nil {
		return nil, err
	}
	expr, err := cronexpr.Parse(strings.Join(fields[:weekday], " ") + " " + plainWeekdays(fields[weekday]))
	if err == nil && expr.Next(time.Unix(0, 0).UTC()).IsZero() {
		err = errors.New("there is no such day")
	}
	return expr, err
}

// rangeOf reads an item of a field, such as 1-5/2. last is -1 unless the item is a range. A final Sunday is 7.
func rangeOf(field int, item string) (first, last, step int) {
	span, every, _ := strings.Cut(item, "/")
	from, to, _ := strings.Cut(span, "-")
	first, last = number(from), number(to)
	if field == weekday && first > 0 && last == 0 {
		last = 7
	}
	return first, last, max(number(every), 1)
}

var leadingZero = regexp.MustCompile(`\b0(\d)`)

// plainWeekdays rewrites the valid weekdays that cronexpr misreads. It takes 01 to 06 for Sunday, and ends a range
// on Saturday if its last day is Sunday.
func plainWeekdays(field string) string {
	items := strings.Split(leadingZero.ReplaceAllString(field, "$1"), ",")
	for i, item := range items {
		switch first, last, step := rangeOf(weekday, item); {
		case first == last && last%7 == 0:
			items[i] = "0"
		case last == 7 && (last-first)%step == 0:
			items[i] += ",0"
		}
	}
	return strings.Join(items, ",")
}

// number returns the value of a number, or of the name of a day or month. It returns -1 for other text.
func number(text string) int {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	named := func(name string) bool { return len(text) >= 3 && strings.HasPrefix(strings.ToLower(name), text) }
	for n := range 12 {
		switch {
		case n < 7 && named(time.Weekday(n).String()):
			return n
		case named(time.Month(n + 1).String()):
			return n + 1
		}
	}
	return -1
}

// Next returns the first time after a given one, in UTC; zero if there is none.
//
// When summer time begins, the times in the gap become the first moment after the gap. When it ends, a repeated
// time counts only the first time. A schedule for every hour keeps its rhythm instead.
func (s *Schedule) Next(after time.Time) time.Time {
	for at := after; ; { // at is in a period with one offset from UTC
		start, end := at.In(s.zone).ZoneBounds()
		if !end.IsZero() && !end.After(at) { // ZoneBounds ends a leap year a day early
			end = end.Add(24 * time.Hour)
		}
		offset, from := s.offset(at), after
		if !start.IsZero() {
			resume := start.Add(-time.Second)
			if !s.everyHour { // continue at the time of day at which the previous period ended
				resume = resume.Add(s.offset(resume) - offset)
			}
			if after.Before(start) || after.Before(resume) {
				from = resume
			}
		}
		next := s.expr.Next(from.UTC().Add(offset))
		if next.IsZero() {
			return next
		}
		if next = next.Add(-offset); next.Before(start) {
			next = start.UTC()
		}
		if end.IsZero() || next.Before(end) {
			return next
		}
		at = end
	}
}

func (s *Schedule) offset(at time.Time) time.Duration {
	_, seconds := at.In(s.zone).Zone()
	return time.Duration(seconds) * time.Second
}

// Latest returns the last time that is after since and not after now; zero if there is none.
func (s *Schedule) Latest(since, now time.Time) (latest time.Time) {
	due := func(t time.Time) bool { return !t.IsZero() && !t.After(now) }
	for now.Sub(since) > time.Hour { // halve a long period: it may have millions of times
		middle := since.Add(now.Sub(since) / 2)
		if due(s.Next(middle)) {
			since = middle
		} else {
			now = middle
		}
	}
	for t := s.Next(since); due(t); t = s.Next(t) {
		latest = t
	}
	return latest
}
