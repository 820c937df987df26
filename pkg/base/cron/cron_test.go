package cron

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const layout = "2006-01-02 15:04 -0700"

func mustParse(t *testing.T, text, zoneName, at string) (*Schedule, time.Time) {
	t.Helper()
	zone, err := Zone(zoneName)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Parse(text, zone)
	if err != nil {
		t.Fatal(err)
	}
	when, err := time.Parse(layout, at)
	if err != nil {
		t.Fatal(err)
	}
	return s, when
}

func TestNext(t *testing.T) {
	const paris = "Europe/Paris"
	for name, tc := range map[string]struct {
		cron, zone, after string
		want              []string
	}{
		"a time in the gap":      {"30 2 * * *", paris, "2027-03-27 03:00 +0100", []string{"2027-03-28 03:00 +0200", "2027-03-29 02:30 +0200"}},
		"times in and after it":  {"0,30 2,3 * * *", paris, "2027-03-28 01:00 +0100", []string{"2027-03-28 03:00 +0200", "2027-03-28 03:30 +0200", "2027-03-29 02:00 +0200"}},
		"a repeated time":        {"30 2 * * *", paris, "2027-10-30 03:00 +0200", []string{"2027-10-31 02:30 +0200", "2027-11-01 02:30 +0100"}},
		"from the repeated hour": {"30 2 * * *", paris, "2027-10-31 02:10 +0100", []string{"2027-11-01 02:30 +0100"}},
		"every hour in spring":   {"*/30 * * * *", paris, "2027-03-28 01:00 +0100", []string{"2027-03-28 01:30 +0100", "2027-03-28 03:00 +0200", "2027-03-28 03:30 +0200"}},
		"every hour in autumn":   {"*/30 * * * *", paris, "2027-10-31 02:00 +0200", []string{"2027-10-31 02:30 +0200", "2027-10-31 02:00 +0100", "2027-10-31 02:30 +0100", "2027-10-31 03:00 +0100"}},
		"no midnight":            {"@daily", "America/Santiago", "2027-09-04 12:00 -0400", []string{"2027-09-05 01:00 -0300", "2027-09-06 00:00 -0300"}},
		"half an hour":           {"45 1 * * *", "Australia/Lord_Howe", "2027-04-04 00:00 +1100", []string{"2027-04-04 01:45 +1100", "2027-04-05 01:45 +1030"}},
		"the end of a leap year": {"0 12 * * *", paris, "2040-12-30 13:00 +0100", []string{"2040-12-31 12:00 +0100", "2041-01-01 12:00 +0100"}},
		"a leap day":             {"0 0 29 feb *", paris, "2027-01-01 00:00 +0100", []string{"2028-02-29 00:00 +0100", "2032-02-29 00:00 +0100"}},
		"up to Sunday":           {"0 0 * * SAT-SUN", "", "2027-01-01 00:00 +0000", []string{"2027-01-02 00:00 +0000", "2027-01-03 00:00 +0000", "2027-01-09 00:00 +0000"}},
		"up to 7":                {"0 0 * * 6-7", "", "2027-01-02 00:00 +0000", []string{"2027-01-03 00:00 +0000", "2027-01-09 00:00 +0000"}},
		"leading zeros":          {"0 0 * * 02-03,05", "", "2027-01-01 00:00 +0000", []string{"2027-01-05 00:00 +0000", "2027-01-06 00:00 +0000", "2027-01-08 00:00 +0000"}},
		"Sunday to Sunday":       {"0 0 * * sun-sun,7-7", "", "2027-01-01 00:00 +0000", []string{"2027-01-03 00:00 +0000", "2027-01-10 00:00 +0000"}},
		"day or weekday":         {"0 0 5 * mon", "", "2027-01-01 00:00 +0000", []string{"2027-01-04 00:00 +0000", "2027-01-05 00:00 +0000"}},
		"the last day":           {"0 0 L * *", "", "2027-02-01 00:00 +0000", []string{"2027-02-28 00:00 +0000"}},
	} {
		s, at := mustParse(t, tc.cron, tc.zone, tc.after)
		var got []string
		for range tc.want {
			at = s.Next(at)
			got = append(got, at.In(s.zone).Format(layout))
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestLatest(t *testing.T) {
	for text, want := range map[string]string{"* * * * *": "2037-01-01 10:07", "30 2 * * *": "2037-01-01 02:30", "0 0 29 2 *": "2036-02-29 00:00"} {
		s, since := mustParse(t, text, "", "2027-01-01 10:07 +0000")
		if got := s.Latest(since, since.AddDate(10, 0, 0)).Format(layout); got != want+" +0000" {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestStoredShorthandWithFields(t *testing.T) {
	schedule, err := ParseStored("@daily 3 * * *", time.UTC)
	if err != nil {
		t.Fatal(err)
	}
	noon := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	if next := schedule.Next(noon); !next.Equal(noon.Add(12 * time.Hour)) {
		t.Errorf("the next time is %v, want midnight", next)
	}
}

func TestRefusals(t *testing.T) {
	for text, want := range map[string]string{
		"CRON_TZ=Asia/Tokyo 0 9 * * *": "key timezone", "@daily 3 * * *": "stands alone",

		"": "five fields", "0 0 3 * * *": "five fields", "@reboot": "five fields", "61 * * * *": "minute", "*/0 * * * *": "interval", ", * * * *": "minute",
		"0 22-2 * * *": "backwards", "0 0 * nov-feb *": "backwards", "0 0 * * fri-mon": "backwards", "0 0 30 2 *": "no such day",
	} {
		if _, err := Parse(text, time.UTC); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	for _, name := range []string{"Local", "Europe/Pariss", "../etc/passwd"} {
		if _, err := Zone(name); err == nil {
			t.Errorf("the zone %q is accepted", name)
		}
	}
}
