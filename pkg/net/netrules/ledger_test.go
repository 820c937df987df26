package netrules

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

var ip = netip.MustParseAddr

func blog() *api.Snapshot {
	web := api.TaskSpec{Container: &api.ContainerOptions{ExtraHosts: []api.HostEntry{{Name: "host.docker.internal"}}}}
	return cluster().With([]api.Change{
		{Service: &api.Service{ID: "web", Stack: "blog", Spec: service("web")}},
		{Service: &api.Service{ID: "db", Stack: "blog", Spec: service("db"), VIP: ip("10.128.0.2"), Ports: []api.Port{{Published: 3306, Protocol: api.TCP}}}},
		{Task: &api.Task{ID: "w", ServiceID: "web", ServiceName: "blog_web", NodeID: "n1", Spec: web, Endpoint: api.Endpoint{Addr: ip("10.128.0.11"), State: api.EndpointGone}}},
		{Task: &api.Task{ID: "d", ServiceID: "db", ServiceName: "blog_db", Endpoint: api.Endpoint{Addr: ip("10.128.0.12")}}},
	})
}

func tcp(port int) api.PortRange {
	return api.PortRange{First: uint16(port), Last: uint16(port), Protocol: api.TCP}
}

func TestLedger(t *testing.T) {
	web, view, now := ip("10.128.0.11"), blog(), t0
	lookup := api.PortRange{Protocol: api.Lookup}
	seen := map[api.SeenCall]api.Refusals{
		{From: web, To: ip("10.128.0.2"), Ports: tcp(3306)}:                      {},
		{From: web, To: ip("10.128.0.12"), Ports: tcp(3306)}:                     {},
		{From: web, To: ip("192.0.2.1"), Ports: tcp(25)}:                         {},
		{From: web, To: ip("2001:db8::1"), Ports: tcp(443)}:                      {},
		{From: web, To: ip("203.0.113.1"), Name: "example.com", Ports: tcp(443)}: {},
		{From: web, To: ip("203.0.113.2"), Name: "example.com", Ports: tcp(443)}: {},
		{From: web, Name: "evil.test", Ports: lookup, Refused: api.RuleReach}:    {Count: 2},
		{From: web, Name: "*.\\034.test", Ports: lookup, Refused: api.RuleReach}: {Count: 1},
		{From: ip("10.128.0.99"), To: ip("203.0.113.1"), Ports: tcp(80)}:         {},
		{To: ip("192.0.2.1"), Ports: tcp(3306), Refused: api.RuleAllow}:          {Count: 3, Client: ip("198.51.100.7")},
	}
	ledger := &Ledger{
		Take: func() (map[api.SeenCall]api.Refusals, error) { return seen, nil },
		View: func() *api.Snapshot { return view }, Now: func() time.Time { return now },
	}
	texts := func() (list []string) {
		for _, c := range must(ledger.Calls()) {
			if c.Refused != "" {
				list = append(list, fmt.Sprint(c.Count, " ", c.Why()))
			} else {
				list = append(list, c.From+" "+c.Destination())
			}
		}
		return list
	}
	texts()
	want := []string{
		"6 198.51.100.7 -> blog_db:3306: the port's x-orch.allow does not list the address",
		"2 blog_web -> other destinations: the caller's x-orch.reach does not list it",
		"blog_web [2001:db8::1]:443", "blog_web blog_db:3306",
		"4 blog_web -> evil.test:lookup: the caller's x-orch.reach does not list it",
		"blog_web example.com:443", "blog_web host.docker.internal:25",
	}
	if diff := cmp.Diff(want, texts()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	now, seen = now.Add(memory), make(map[api.SeenCall]api.Refusals)
	for port := range 5000 {
		seen[api.SeenCall{From: web, To: ip("203.0.113.1"), Ports: tcp(port + 1), Refused: api.RuleReach}] = api.Refusals{Count: 1}
	}
	if got := texts(); len(got) != mostRefused+1 || got[0] != "4900 blog_web -> other destinations: the caller's x-orch.reach does not list it" {
		t.Errorf("a week later, after a scan: %d calls, first %q", len(got), got[0])
	}
	if seen, view = nil, cluster(); len(texts()) > 0 {
		t.Errorf("after the removal of the services: %q", texts())
	}
}

// A known call is written only every few hours, and a refused one never.
func TestRefusalsEndWithTheirDestination(t *testing.T) {
	view := blog()
	seen := map[api.SeenCall]api.Refusals{{From: ip("10.128.0.11"), To: ip("10.128.0.2"), Ports: tcp(3306), Refused: api.RuleReach}: {Count: 1}}
	ledger := &Ledger{
		Take: func() (map[api.SeenCall]api.Refusals, error) { return seen, nil },
		View: func() *api.Snapshot { return view }, Now: func() time.Time { return t0 },
	}
	if calls := must(ledger.Calls()); len(calls) != 1 {
		t.Fatalf("got %+v", calls)
	}
	seen = nil
	view = view.With([]api.Change{{Service: view.Services["db"], Delete: true}, api.DeleteTask(view.Tasks["d"])})
	if calls := must(ledger.Calls()); len(calls) > 0 {
		t.Errorf("after the removal of the destination: %+v", calls)
	}
}

func TestLearnedCallsAreStored(t *testing.T) {
	snap := blog()
	store := func(calls ...api.NetCall) int {
		all := make(callSet)
		for _, c := range calls {
			all.add(c)
		}
		changes := must(planLearned(snap, all))
		snap = snap.With(changes)
		return len(changes)
	}
	call := func(after time.Duration, refused api.NetRule) api.NetCall {
		return api.NetCall{From: "blog_web", To: api.Target{Host: "blog_db", Ports: tcp(3306)}, Last: t0.Add(after), Refused: refused}
	}
	got := []int{store(call(0, api.RuleReach)), store(call(0, "")), store(call(time.Minute, "")), store(call(precision, "")), store()}
	if diff := cmp.Diff([]int{0, 1, 0, 1, 1}, got); diff != "" || len(snap.Records) > 0 {
		t.Errorf("%d records; writes (-want +got):\n%s", len(snap.Records), diff)
	}
}

// A task of another node leaves the view when it is stopped. A call just before that is still one to its service.
func TestCallOfATaskThatWasStopped(t *testing.T) {
	view := blog()
	var seen map[api.SeenCall]api.Refusals
	ledger := &Ledger{
		Take: func() (map[api.SeenCall]api.Refusals, error) { return seen, nil },
		View: func() *api.Snapshot { return view }, Now: func() time.Time { return t0 },
	}
	must(ledger.Calls())
	seen = map[api.SeenCall]api.Refusals{{From: ip("10.128.0.11"), To: ip("10.128.0.12"), Ports: tcp(3306)}: {}}
	view = view.With([]api.Change{api.DeleteTask(view.Tasks["d"])})
	if calls := must(ledger.Calls()); len(calls) != 1 || calls[0].Destination() != "blog_db:3306" {
		t.Errorf("the calls are %+v, want one to blog_db:3306", calls)
	}
}
