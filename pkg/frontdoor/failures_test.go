package frontdoor

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestAddFailures(t *testing.T) {
	snap := (&api.Snapshot{}).With([]api.Change{{Service: &api.Service{ID: "s", Spec: spec("web"), UpdatedAt: t0}}})
	entries := []api.RouteEntry{
		{Service: "web", Host: "a.example"}, {Service: "web", Host: "a.example", Path: "/fine"},
		{Service: "web", Host: "b.example", Problem: "no certificate"}, {Service: "web", Host: "fixed.example"},
		{Service: "web", Host: "port.example", Port: 80},
	}
	failure := func(host string, after time.Duration, cause string) api.DoorFailure {
		return api.DoorFailure{Service: "web", Host: host, Time: t0.Add(after), Status: 502, Cause: cause}
	}
	addFailures(entries, []api.DoorFailure{
		failure("a.example", 20*time.Second, "last"), failure("a.example", 10*time.Second, "earlier"),
		failure("b.example", 25*time.Second, "EOF"), failure("fixed.example", -time.Second, "EOF"),
		failure("port.example", 25*time.Second, "connection refused"),
	}, snap, t0.Add(30*time.Second))
	var got []string
	for _, e := range entries {
		got = append(got, e.Problem)
	}
	want := []string{"a request failed 10 seconds ago (status 502): last", "", "no certificate; a request failed 5 seconds ago (status 502): EOF", "",
		"a request failed 5 seconds ago (status 502): connection refused; the program must listen on 0.0.0.0 and port 80: if it uses another port, give the route that one"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
