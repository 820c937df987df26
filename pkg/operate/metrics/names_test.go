package metrics

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

func TestNames(t *testing.T) {
	src := sources()
	src.Names = func(serviceOf map[api.TaskID]string) (dns.Stats, error) {
		if diff := cmp.Diff(map[api.TaskID]string{"t": "blog_web"}, serviceOf); diff != "" {
			t.Errorf("the node's tasks (-want +got):\n%s", diff)
		}
		return dns.Stats{"blog_web": {
			Cluster: map[dns.Result]uint64{dns.Answered: 7, dns.NotInReach: 1}, Forwarded: map[dns.Result]uint64{dns.Answered: 3, dns.TimedOut: 1},
			Durations: [...]uint64{1, 2, 3, 3, 3, 3, 3}, Total: 4 * time.Second,
		}}, nil
	}
	families := scrape(t, src)
	got := slices.Concat(lines(families["orch_dns_queries_total"]), lines(families["orch_dns_forward_seconds"]))
	want := []string{
		`orch_dns_queries_total{result="answered",service="blog_web",source="cluster"} 7`,
		`orch_dns_queries_total{result="answered",service="blog_web",source="forwarded"} 3`,
		`orch_dns_queries_total{result="not-in-reach",service="blog_web",source="cluster"} 1`,
		`orch_dns_queries_total{result="timed-out",service="blog_web",source="forwarded"} 1`,
		`orch_dns_forward_seconds{service="blog_web"} 4 in 4 s: 1 up to 1ms, 2 up to 5ms, 3 up to 2.5s`,
	}
	if diff := cmp.Diff(want, slices.DeleteFunc(got, func(line string) bool { return strings.Contains(line, "} 0") })); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	src.Names = func(map[api.TaskID]string) (dns.Stats, error) { return nil, errors.New("it hangs") }
	if families := scrape(t, src); families["orch_dns_queries_total"] != nil || families["orch_tasks"] == nil {
		t.Error("without the name server, a scrape must have only the other metrics")
	}
}

func TestNamesBeforeTheFirstQuery(t *testing.T) {
	src := sources()
	src.Names = func(map[api.TaskID]string) (dns.Stats, error) { return nil, nil }
	const want = `orch_dns_queries_total{result="timed-out",service="blog_web",source="forwarded"} 0`
	if got := lines(scrape(t, src)["orch_dns_queries_total"]); !slices.Contains(got, want) {
		t.Errorf("got %q", got)
	}
}
