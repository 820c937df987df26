package cron

import "time"

// Gaps returns the average and the longest time between two times of a schedule. It samples the times of a fixed year
// in UTC, and at least a week of them. Both are 0 if the schedule has fewer than two times.
func (s *Schedule) Gaps() (average, longest time.Duration) {
	const week, enough = 7 * 24 * time.Hour, 60
	utc := Schedule{s.expr, time.UTC, s.everyHour}
	first := utc.Next(time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC).Add(-time.Second))
	last, count := first, 0
	for !first.IsZero() && (count < enough || last.Sub(first) < week) {
		next := utc.Next(last)
		if next.IsZero() {
			break
		}
		longest, last, count = max(longest, next.Sub(last)), next, count+1
	}
	return last.Sub(first) / time.Duration(max(count, 1)), longest
}
