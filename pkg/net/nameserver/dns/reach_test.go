package dns_test

import (
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	mdns "github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

// A task with a reach resolves only its list, and no other name leaves the node.
func TestReach(t *testing.T) {
	var mu sync.Mutex
	var events []string
	tell := func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		events = append(events, fmt.Sprintf(format, args...))
	}
	packets, err := net.ListenPacket("udp", node+":0")
	if err != nil {
		t.Fatal(err)
	}
	upstream := &mdns.Server{PacketConn: packets, Handler: mdns.HandlerFunc(func(w mdns.ResponseWriter, q *mdns.Msg) {
		tell("forwarded %s", q.Question[0].Name)
		reply := new(mdns.Msg).SetReply(q)
		for _, text := range []string{" 60 CNAME cdn.example.net.", " 60 A 192.0.2.1", " 60 A 10.128.0.2"} {
			record, _ := mdns.NewRR(q.Question[0].Name + text)
			reply.Answer = append(reply.Answer, record)
		}
		w.WriteMsg(reply)
	})}
	started := make(chan struct{})
	upstream.NotifyStartedFunc = func() { close(started) }
	go upstream.ActivateAndServe()
	<-started
	defer upstream.Shutdown()

	zone := blogZone()
	change(zone, webTask, func(c *api.NameClient) {
		c.Search, c.Reach = []string{"lan"}, &api.PlanReach{
			Names:  []api.Target{{Host: "*.example.com"}, {Host: "nas.lan"}},
			Ranges: map[netip.Prefix][]api.PortRange{netip.MustParsePrefix("10.128.0.1/32"): {{}}},
		}
	})
	change(zone, apiTask, func(c *api.NameClient) { c.Reach = &api.PlanReach{Learn: true} })
	_, at := serve(t, dns.Config{Upstreams: servers(packets.LocalAddr().String()), NoteLookup: func(c api.SeenCall, addrs []netip.Addr) error {
		if c.Name == "" {
			c.Name = c.To.String()
		}
		tell("noted %s %v %s", c.Name, addrs, c.Refused)
		return nil
	}}, zone)

	for _, test := range []struct {
		from, name string
		qtype      uint16
		want       []string
	}{
		{webTask, "A.example.com.", mdns.TypeA, []string{"forwarded A.example.com.", "noted a.example.com [192.0.2.1] ", "NOERROR"}},
		{webTask, "example.com.", mdns.TypeA, []string{"noted example.com [] not-in-reach", "NXDOMAIN"}},
		{webTask, "secret.evil.test.", mdns.TypeTXT, []string{"noted secret.evil.test [] not-in-reach", "NXDOMAIN"}},
		{webTask, "1.2.0.192.in-addr.arpa.", mdns.TypePTR, []string{"NXDOMAIN"}},
		{webTask, "nas.", mdns.TypeA, []string{"forwarded nas.lan.", "noted nas.lan [192.0.2.1] ", "NOERROR"}},
		{webTask, "printer.", mdns.TypeA, []string{"noted printer.lan [] not-in-reach", "NXDOMAIN"}},
		{webTask, "web.", mdns.TypeA, []string{"noted 10.128.0.1 [] ", "NOERROR"}},
		{webTask, "shop_web.", mdns.TypeA, []string{"noted 10.128.0.2 [] not-in-reach", "NXDOMAIN"}},
		{apiTask, "example.org.", mdns.TypeA, []string{"forwarded example.org.", "noted example.org [192.0.2.1] ", "NOERROR"}},
		{apiTask, "api.", mdns.TypeA, []string{"noted 10.128.0.3 [] ", "NOERROR"}},
	} {
		tell("%s", resultOf(query(t, "udp", at, test.from, test.name, test.qtype)).Code)
		mu.Lock()
		if diff := cmp.Diff(test.want, events); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.name, diff)
		}
		events = nil
		mu.Unlock()
	}
}

// Another stack can neither take over nor hide a listed name.
func TestReachAndNamesOfOtherStacks(t *testing.T) {
	public := upstream(t, func(w mdns.ResponseWriter, q *mdns.Msg) {
		reply := new(mdns.Msg).SetRcode(q, mdns.RcodeNameError)
		if name := q.Question[0].Name; name != "mail.shop.test." {
			reply.Rcode, reply.Answer = mdns.RcodeSuccess, []mdns.RR{record(t, name+" 60 A 192.0.2.1")}
		}
		w.WriteMsg(reply)
	})
	zone := blogZone()
	host := func(stack, addr string) *api.Named { return &api.Named{Stack: stack, Addrs: addrs(addr)} }
	zone.Hosts[1] = map[string][]*api.Named{
		"api.example.com": {host("shop", "10.128.0.30")}, "mail.shop.test": {host("shop", "10.128.0.30")}, "other.test": {host("shop", "10.128.0.30")},
		"own.example.com": {host("blog", "10.128.0.12")}, "shop-db-1": {host("shop", "10.128.0.31"), host("third", "10.128.0.40")},
	}
	zone.Names[1]["idle.example.com"] = []*api.Named{{Service: "5", Name: "shop_idle", Stack: "shop"}}
	zone.Routes, zone.Door = map[string]bool{"wiki": true}, netip.MustParseAddr("192.0.2.30")
	change(zone, webTask, func(c *api.NameClient) {
		c.Stack, c.Reach = "blog", &api.PlanReach{
			Names:  []api.Target{{Host: "*.example.com"}, {Host: "mail.shop.test"}, {Host: "wiki"}},
			Ranges: map[netip.Prefix][]api.PortRange{netip.MustParsePrefix("10.128.0.31/32"): {{}}, netip.MustParsePrefix("10.128.0.11/32"): {{}}},
		}
	})
	noted := make(chan string, 10)
	_, at := serve(t, dns.Config{Upstreams: servers(public), NoteLookup: func(c api.SeenCall, addrs []netip.Addr) error {
		if c.Name == "" {
			c.Name = c.To.String()
		}
		noted <- fmt.Sprintf("noted %s %v %s", c.Name, addrs, c.Refused)
		return nil
	}}, zone)
	for name, want := range map[string][]string{
		"api.example.com.":  {"{NOERROR [192.0.2.1]}", "noted api.example.com [192.0.2.1] "},
		"idle.example.com.": {"{NOERROR [192.0.2.1]}", "noted idle.example.com [192.0.2.1] "},
		"mail.shop.test.":   {"{NXDOMAIN []}", "noted 10.128.0.30 [] not-in-reach"},
		"other.test.":       {"{NXDOMAIN []}", "noted 10.128.0.30 [] not-in-reach"},
		"own.example.com.":  {"{NXDOMAIN []}", "noted 10.128.0.12 [] not-in-reach"},
		"Shop-DB-1.":        {"{NOERROR [10.128.0.31]}", "noted 10.128.0.31 [] "},
		"tasks.web.":        {"{NOERROR [10.128.0.11]}", "noted 10.128.0.11 [] "},
		"wiki.":             {"{NOERROR [192.0.2.30]}", "noted wiki [192.0.2.30] "},
	} {
		got := []string{show(resultOf(query(t, "udp", at, webTask, name, mdns.TypeA)))}
		for len(noted) > 0 {
			got = append(got, <-noted)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// With internet, every name outside the cluster resolves, also if another stack has it. No service does.
func TestReachWithInternet(t *testing.T) {
	public := upstream(t, func(w mdns.ResponseWriter, q *mdns.Msg) {
		reply := new(mdns.Msg).SetReply(q)
		reply.Answer = []mdns.RR{record(t, q.Question[0].Name+" 60 A 192.0.2.1")}
		w.WriteMsg(reply)
	})
	zone := blogZone()
	zone.Hosts[1] = map[string][]*api.Named{"api.example.com": {{Stack: "shop", Addrs: addrs("10.128.0.30")}}}
	change(zone, webTask, func(c *api.NameClient) { c.Stack, c.Reach = "blog", &api.PlanReach{Internet: []api.PortRange{{}}} })
	_, at := serve(t, dns.Config{Upstreams: servers(public), NoteLookup: func(api.SeenCall, []netip.Addr) error { return nil }}, zone)
	for name, want := range map[string]string{
		"example.org.": "{NOERROR [192.0.2.1]}", "api.example.com.": "{NOERROR [192.0.2.1]}", "shop_web.": "{NXDOMAIN []}",
	} {
		if got := show(resultOf(query(t, "udp", at, webTask, name, mdns.TypeA))); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

// A renewal gets the addresses that the task would get, and is not remembered as a call.
func TestLookUpAgain(t *testing.T) {
	public := upstream(t, func(w mdns.ResponseWriter, q *mdns.Msg) {
		reply, name := new(mdns.Msg).SetReply(q), q.Question[0].Name
		reply.Answer = []mdns.RR{record(t, name+" 60 A 192.0.2.1"), record(t, name+" 60 A 10.128.0.2")}
		if q.Question[0].Qtype == mdns.TypeAAAA {
			reply.Answer = []mdns.RR{record(t, name+" 60 AAAA 2001:db8::1")}
		}
		w.WriteMsg(reply)
	})
	zone := blogZone()
	zone.Routes, zone.Door = map[string]bool{"wiki": true}, netip.MustParseAddr("192.0.2.30")
	change(zone, webTask, func(c *api.NameClient) { c.Reach = &api.PlanReach{Names: []api.Target{{Host: "*"}}} })
	server, _ := serve(t, dns.Config{Upstreams: servers(public), NoteLookup: func(c api.SeenCall, _ []netip.Addr) error {
		t.Errorf("%s is noted", c.Name)
		return nil
	}}, zone)
	for _, test := range []struct {
		task, name string
		ipv6       bool
		want       string
	}{
		{webTask, "example.org", false, "[192.0.2.1]"}, {webTask, "example.org", true, "[2001:db8::1]"},
		{webTask, "wiki", false, "[192.0.2.30]"}, {"10.128.9.9", "example.org", false, "[]"},
	} {
		if got := server.LookUpAgain(t.Context(), netip.MustParseAddr(test.task), test.name, test.ipv6, nil); fmt.Sprint(got) != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func show(r result) string { return fmt.Sprintf("{%s %v}", r.Code, r.Addrs) }
