package dns_test

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	mdns "github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

func TestStats(t *testing.T) {
	public := upstream(t, func(w mdns.ResponseWriter, q *mdns.Msg) {
		codes := map[string]int{"good.test.": mdns.RcodeSuccess, "missing.test.": mdns.RcodeNameError, "broken.test.": mdns.RcodeServerFailure}
		if code, replies := codes[q.Question[0].Name]; replies {
			w.WriteMsg(new(mdns.Msg).SetRcode(q, code))
		}
	})
	zone := blogZone()
	change(zone, apiTask, func(c *api.NameClient) { c.Reach = &api.PlanReach{} })
	server, at := serve(t, dns.Config{Upstreams: servers(public), NoteLookup: func(api.SeenCall, []netip.Addr) error { return nil }}, zone)
	services := map[api.TaskID]string{webTask: "blog_web", apiTask: "shop_api"}
	for from, names := range map[string][]string{
		webTask: {"web.", "web.", "nothing.", "good.test.", "missing.test.", "broken.test.", "silent.test."},
		apiTask: {"web.", "good.test."}, inTask: {"web."}, stranger: {"web."},
	} {
		for _, name := range names {
			query(t, "udp", at, from, name, mdns.TypeA)
			server.Stats(services) // resets nothing
		}
	}
	type results = map[dns.Result]uint64
	want := dns.Stats{
		"blog_web": {Cluster: results{dns.Answered: 2, dns.NoSuchName: 1}, Forwarded: results{dns.Answered: 1, dns.NoSuchName: 1, dns.Failed: 1, dns.TimedOut: 1}},
		"shop_api": {Cluster: results{dns.NotInReach: 2}},
		"":         {Cluster: results{dns.Answered: 1, dns.Failed: 1}},
	}
	options := cmp.Options{cmpopts.EquateEmpty(), cmpopts.IgnoreFields(dns.Counts{}, "Durations", "Total")}
	got := server.Stats(services)
	if diff := cmp.Diff(want, got, options); diff != "" {
		t.Fatalf("(-want +got):\n%s", diff)
	}
	const second = 5 // of DurationLimits
	if web := got["blog_web"]; web.Total <= dns.DurationLimits[second] || web.Durations[second] > 3 || got["shop_api"].Total != 0 {
		t.Errorf("only the query without a reply must take long: %+v", web)
	}
	delete(want, "shop_api")
	if diff := cmp.Diff(want, server.Stats(map[api.TaskID]string{"successor": "blog_web"}), options); diff != "" {
		t.Errorf("after a task was replaced, and a service removed (-want +got):\n%s", diff)
	}
}
