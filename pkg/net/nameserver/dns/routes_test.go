package dns_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	mdns "github.com/miekg/dns"
)

// officeServer starts a name server that knows two machines, and returns its address.
func officeServer(t *testing.T) string {
	t.Helper()
	conn, err := net.ListenPacket("udp", node+":0")
	if err != nil {
		t.Fatal(err)
	}
	started := make(chan struct{})
	server := &mdns.Server{PacketConn: conn, NotifyStartedFunc: func() { close(started) }}
	server.Handler = mdns.HandlerFunc(func(w mdns.ResponseWriter, query *mdns.Msg) {
		reply := new(mdns.Msg).SetRcode(query, mdns.RcodeNameError)
		if name := query.Question[0].Name; name == "nas.office.lan." || name == "wiki.office.lan." {
			reply.Rcode = mdns.RcodeSuccess
			reply.Answer = []mdns.RR{&mdns.A{Hdr: mdns.RR_Header{Name: name, Rrtype: mdns.TypeA, Class: mdns.ClassINET}, A: net.ParseIP("192.0.2.80")}}
		}
		_ = w.WriteMsg(reply)
	})
	go func() { _ = server.ActivateAndServe() }()
	<-started
	t.Cleanup(func() { _ = server.Shutdown() })
	return conn.LocalAddr().String()
}

func TestHostNamesOfRoutes(t *testing.T) {
	zone := blogZone()
	zone.Door = netip.MustParseAddr("192.0.2.1")
	zone.Routes = map[string]bool{"login.internal": true, "tasks.internal": true, "*.office.lan": true, "wiki.office.lan": true, "sso.internal": true}
	zone.Names[2]["sso.internal"] = zone.Names[2]["api"]
	_, office := start(t, zone, officeServer(t))
	_, alone := start(t, zone)
	door, unknown := result{"NOERROR", addrs("192.0.2.1")}, result{"NXDOMAIN", nil}
	for _, tt := range []struct {
		name        string
		server      listeners
		from, query string
		qtype       uint16
		want        result
	}{
		{"a host name", office, webTask, "Login.Internal.", mdns.TypeA, door},
		{"no IPv6", alone, webTask, "login.internal.", mdns.TypeAAAA, result{Code: "NOERROR"}},
		{"a name like that of tasks", office, webTask, "tasks.internal.", mdns.TypeA, door},
		{"a host name that the upstream knows", office, webTask, "wiki.office.lan.", mdns.TypeA, door},
		{"a wildcard", office, webTask, "shop.office.lan.", mdns.TypeA, door},
		{"a wildcard without upstreams", alone, webTask, "shop.office.lan.", mdns.TypeA, door},
		{"a machine below a wildcard", office, webTask, "nas.office.lan.", mdns.TypeA, result{"NOERROR", addrs("192.0.2.80")}},
		{"two levels below a wildcard", office, webTask, "a.shop.office.lan.", mdns.TypeA, unknown},
		{"an alias goes first", office, apiTask, "sso.internal.", mdns.TypeA, result{"NOERROR", addrs("10.128.0.3")}},
		{"from an internal network", office, inTask, "login.internal.", mdns.TypeA, unknown},
		{"a wildcard from an internal network", office, inTask, "shop.office.lan.", mdns.TypeA, unknown},
	} {
		if diff := cmp.Diff(tt.want, resultOf(query(t, "udp", tt.server, tt.from, tt.query, tt.qtype)), cmpResult); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}
