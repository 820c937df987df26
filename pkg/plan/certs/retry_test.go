package certs

import (
	"fmt"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// However long a name points elsewhere, the next check is near, and the authority is rarely asked.
func TestChecksHaveTheirOwnCount(t *testing.T) {
	s, asked := api.CertificateState{}, 0
	for at := now; at.Before(now.Add(day)); at = s.RetryAt {
		anyway := !MustCheck(&s)
		if anyway {
			asked++
		}
		s = Failed(s, "shop.dev", Failure{Elsewhere: true, Asked: anyway}, at)
		if wait := s.RetryAt.Sub(at); wait > 90*time.Second {
			t.Fatalf("after %v the next check is in %v", at.Sub(now), wait)
		}
	}
	if asked < 3 || asked > 6 {
		t.Errorf("the authority is asked %d times a day", asked)
	}
	for _, f := range []Failure{{Asked: true}, {}} {
		if wait := Failed(s, "shop.dev", f, now).RetryAt.Sub(now); wait > 90*time.Second {
			t.Errorf("the first %+v is followed by a pause of %v", f, wait)
		}
	}
}

// A name with other addresses at each look stays within the authority's limit of failed orders.
func TestChangingAddresses(t *testing.T) {
	s, orders := api.CertificateState{}, 0
	for at := now; at.Before(now.Add(time.Hour)); at = at.Add(time.Second) {
		if !s.CheckAt.IsZero() && !s.CheckAt.After(at) {
			s = Watched(s, fmt.Sprint("look ", at), at)
		}
		if !s.RetryAt.After(at) {
			orders++
			s = Failed(s, "shop.dev", Failure{Asked: true, Seen: fmt.Sprint("order ", at)}, at)
		}
	}
	if orders > 6 { // one more is free after 12 minutes
		t.Errorf("%d orders in the first hour", orders)
	}
}
