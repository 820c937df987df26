package doctor

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestHostNames(t *testing.T) {
	facts := healthy()
	facts.HostNames = []api.HostNameFacts{
		{Host: "new", Problem: "it points elsewhere"},
		{Host: "failing", Certificate: valid(29), Problem: "too many orders"},
		{Host: "forgotten", Certificate: valid(20)},
		{Host: "expired", Certificate: valid(-1), Problem: "too many orders"},
		{Host: "own-expired", Secret: "pem", Certificate: valid(-1), Problem: "it has expired"},
		{Host: "own-missing", Secret: "pem", Problem: "no such secret"},
		{Host: "own-wrong", Secret: "pem", Certificate: valid(30), Problem: "it is for another name"},
		{Host: "own-soon", Secret: "pem", Certificate: valid(13)},
		{Host: "own-short-lived", Secret: "pem", Certificate: &api.Validity{Left: 20 * time.Hour, Life: 24 * time.Hour}},
	}
	var got []string
	for _, f := range faults(t, evaluate(facts)) {
		if f.Node != Cluster || f.Check != "host names" || f.See != seeHostName {
			t.Errorf("%+v", f)
		}
		got = append(got, fmt.Sprint(f.Level, " ", f.Found))
	}
	want := []string{
		"warn new has no certificate from its CA yet: it points elsewhere",
		"warn the certificate of failing is not renewed, and expires on 2027-01-29 at 12:00 UTC: too many orders",
		"warn the certificate of forgotten is not renewed, and expires on 2027-01-20 at 12:00 UTC: no order has been completed; that needs a leader and a running front door",
		"fail the certificate of expired expired on 2026-12-30 at 12:00 UTC: too many orders",
		"fail the certificate of own-expired in the secret pem expired on 2026-12-30 at 12:00 UTC",
		"fail own-missing has no valid certificate: no such secret",
		"fail own-wrong has no valid certificate: it is for another name",
		"warn the certificate of own-soon in the secret pem expires on 2027-01-13 at 12:00 UTC",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAccessFiles(t *testing.T) {
	const day = 24 * time.Hour
	end := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	var got []string
	for _, f := range accessFiles([]api.AccessFacts{
		{User: "ada", Ends: end, Left: -day, Renewed: true}, {User: "old", Ends: end, Left: -day},
		{User: "ci", Ends: end, Left: day, Renewed: true}, {User: "new", Ends: end, Left: 80 * day},
	}) {
		got = append(got, string(f.Level)+": "+f.Found)
	}
	want := []string{
		"warn: the access of user old expired on 2027-03-01 at 12:00 UTC",
		"warn: the access file of user ci expires on 2027-03-01 at 12:00 UTC; only a stored context that is in use renews itself",
		"ok: the access file of user new is valid until 2027-03-01 at 12:00 UTC",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
