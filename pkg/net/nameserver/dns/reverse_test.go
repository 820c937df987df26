package dns_test

import (
	"encoding/json"
	"testing"

	mdns "github.com/miekg/dns"
)

// Addresses of the cluster have names on the client's networks, and no others. Names of other addresses
// come from outside.
func TestReverse(t *testing.T) {
	outside := upstream(t, func(w mdns.ResponseWriter, q *mdns.Msg) {
		reply := new(mdns.Msg).SetReply(q)
		reply.Answer = append(reply.Answer, record(t, q.Question[0].Name+" 300 IN PTR outside.example."))
		_ = w.WriteMsg(reply)
	})
	_, at := start(t, blogZone(), outside)
	six := func(addr string) string {
		name, _ := mdns.ReverseAddr(addr)
		return name
	}
	for _, tt := range []struct{ from, name, want string }{
		{webTask, "1.0.128.10.in-addr.arpa.", "blog_web."},
		{webTask, "2.0.128.10.IN-ADDR.arpa.", "shop_web."},
		{webTask, "11.0.128.10.in-addr.arpa.", "web-1."},
		{webTask, "13.0.128.10.in-addr.arpa.", "ei2bo29b4pbf."}, // its hostname leads to a service
		{apiTask, "13.0.128.10.in-addr.arpa.", "NXDOMAIN"},
		{webTask, six("fd00::a80:b"), "web-1."},
		{webTask, six("fd00::a80:1"), "blog_web."},
		{apiTask, six("fd00::a80:b"), "NXDOMAIN"},
		{webTask, six("2001:db8::a80:b"), "outside.example."},
		{webTask, "0.0.d.f.ip6.arpa.", "outside.example."},
		{webTask, "12.0.128.10.in-addr.arpa.", "tasks.blog_web."},
		{apiTask, "12.0.128.10.in-addr.arpa.", "NXDOMAIN"}, // shares no network with it
		{webTask, "99.0.128.10.in-addr.arpa.", "NXDOMAIN"},
		{webTask, "7.2.0.192.in-addr.arpa.", "outside.example."},
		{webTask, "128.10.in-addr.arpa.", "outside.example."},
		{inTask, "7.2.0.192.in-addr.arpa.", "NXDOMAIN"},
	} {
		reply := query(t, "udp", at, tt.from, tt.name, mdns.TypePTR)
		got := mdns.RcodeToString[reply.Rcode]
		if len(reply.Answer) > 0 {
			got = reply.Answer[0].(*mdns.PTR).Ptr
		}
		if got != tt.want {
			t.Errorf("%s from %s: %s, want %s", tt.name, tt.from, got, tt.want)
		}
	}
	if reply := query(t, "udp", at, webTask, "1.0.128.10.in-addr.arpa.", mdns.TypeA); reply.Rcode != mdns.RcodeSuccess || len(reply.Answer) > 0 {
		t.Errorf("a reverse name with an address: %v", reply)
	}
}

// After an upgrade, the name server reads the files of 0.6.0 until its daemon has reached a manager.
func TestReverseInAZoneOf06(t *testing.T) {
	zone := blogZone()
	zone.Pointers = nil
	if err := json.Unmarshal([]byte(`{"Reverse": {"10.128.0.11": ["web-1"]}}`), &zone); err != nil {
		t.Fatal(err)
	}
	_, at := start(t, zone, upstream(t, func(mdns.ResponseWriter, *mdns.Msg) {}))
	reply := query(t, "udp", at, webTask, "11.0.128.10.in-addr.arpa.", mdns.TypePTR)
	if len(reply.Answer) != 1 || reply.Answer[0].(*mdns.PTR).Ptr != "web-1." {
		t.Errorf("got %v, want web-1.", reply.Answer)
	}
}
