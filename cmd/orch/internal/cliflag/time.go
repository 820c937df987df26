package cliflag

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// timeForms are the forms of a time besides a duration before now and seconds since 1970. Without a
// zone, a time is local.
var timeForms = []string{time.RFC3339Nano, "2006-01-02T15:04Z07:00", "2006-01-02Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateTime, time.DateOnly}

// ParseTime reads the value of a flag such as --since, in any form that docker accepts. A time of day
// is the last such local time. An empty value is the zero time.
func ParseTime(flag, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if before, err := time.ParseDuration(text); err == nil {
		return now.Add(-before), nil
	}
	if at, ok := unixTime(text); ok {
		return at, nil
	}
	for _, form := range timeForms {
		if at, err := time.ParseInLocation(form, text, now.Location()); err == nil {
			return at, nil
		}
	}
	for _, form := range []string{time.DateTime, "2006-01-02 15:04"} {
		if at, err := time.ParseInLocation(form, now.Format(time.DateOnly)+" "+text, now.Location()); err == nil {
			if at.After(now) {
				at = at.AddDate(0, 0, -1)
			}
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("--%s %q: give a duration before now such as 10m, or a time such as 15:04 or 2026-01-31T15:04:05", flag, text)
}

// unixTime reads seconds since 1970 with up to nine decimals.
func unixTime(text string) (time.Time, bool) {
	whole, part, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(whole, 10, 64)
	if err != nil || len(part) > 9 {
		return time.Time{}, false
	}
	nanoseconds, err := strconv.ParseUint(part+strings.Repeat("0", 9-len(part)), 10, 32)
	return time.Unix(seconds, int64(nanoseconds)), err == nil
}
