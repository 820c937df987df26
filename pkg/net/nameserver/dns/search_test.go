package dns_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	mdns "github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

// TestSearch has names that exist in search domains: of the node, and of a task.
func TestSearch(t *testing.T) {
	known := map[string]string{
		"db.corp.example.":  "db.corp.example. 300 IN A 192.0.2.1",
		"web.corp.example.": "web.corp.example. 300 IN A 192.0.2.2", // a service has this name
		"db.own.example.":   "db.own.example. 300 IN A 192.0.2.3",
	}
	outside := upstream(t, func(w mdns.ResponseWriter, q *mdns.Msg) {
		reply := new(mdns.Msg).SetRcode(q, mdns.RcodeNameError)
		name := q.Question[0].Name
		if known[name] != "" {
			reply.Rcode = mdns.RcodeSuccess
			if q.Question[0].Qtype == mdns.TypeA {
				reply.Answer = []mdns.RR{record(t, known[name])}
			}
		}
		if name == "broken.corp.example." {
			reply.Rcode = mdns.RcodeServerFailure
		}
		_ = w.WriteMsg(reply)
	})
	zone := blogZone()
	change(zone, apiTask, func(c *api.NameClient) { c.Search = []string{".", "own.example"} })
	_, at := serve(t, dns.Config{Upstreams: servers(outside),
		Search: func() []string { return []string{"example", "corp.example"} }}, zone)
	for _, test := range []struct {
		from, name string
		qtype      uint16
		want       result
	}{
		{webTask, "db.", mdns.TypeA, result{"NOERROR", addrs("192.0.2.1")}},
		{webTask, "db.", mdns.TypeAAAA, result{"NOERROR", nil}},
		{webTask, "web.", mdns.TypeA, result{"NOERROR", addrs("10.128.0.1")}},
		{webTask, "nobody.", mdns.TypeA, result{"NXDOMAIN", nil}},
		{webTask, "tasks.db.", mdns.TypeA, result{"NXDOMAIN", nil}},
		{webTask, "broken.", mdns.TypeA, result{"SERVFAIL", nil}},
		{apiTask, "db.", mdns.TypeA, result{"NOERROR", addrs("192.0.2.3")}},
		{inTask, "db.", mdns.TypeA, result{"NXDOMAIN", nil}},
	} {
		reply := query(t, "udp", at, test.from, test.name, test.qtype)
		if diff := cmp.Diff(test.want, resultOf(reply), cmpResult); diff != "" {
			t.Errorf("%s from %s (-want +got):\n%s", test.name, test.from, diff)
		}
		if len(reply.Answer) > 0 && reply.Answer[0].Header().Name != test.name {
			t.Errorf("the first record is %v, want one of %s", reply.Answer[0], test.name)
		}
	}
}
