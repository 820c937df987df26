package httpproxy

import (
	"crypto/tls"
	"net/http"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestIdentify(t *testing.T) {
	table := &table{trusted: sourcesOf("10.0.0.0/8")}
	header := func(client, proto, host string) http.Header {
		return http.Header{"X-Forwarded-For": {client}, "X-Real-Ip": {client}, "X-Forwarded-Proto": {proto}, "X-Forwarded-Host": {host}}
	}
	for _, test := range []struct {
		name, peer string
		tls        bool
		sent       http.Header
		want       http.Header
	}{
		{"client", "192.0.2.1:5", false, http.Header{}, header("192.0.2.1", "http", "a.example")},
		{"TLS", "[::ffff:192.0.2.1]:5", true, http.Header{}, header("192.0.2.1", "https", "a.example")},
		{"forged", "192.0.2.1:5", false, http.Header{
			"X-Forwarded-For": {"1.1.1.1"}, "X-Forwarded-Proto": {"https"}, "X-Forwarded-Host": {"b.example"}, "X-Real-Ip": {"1.1.1.1"}, "Forwarded": {"for=1.1.1.1"},
			"X_forwarded_for": {"1.1.1.1"}, "X-Forwarded-Prefix": {"/x"},
		}, header("192.0.2.1", "http", "a.example")},
		{"trusted proxy", "10.0.0.1:5", false, http.Header{"X-Forwarded-For": {"1.1.1.1, 2001:db8::1", "10.0.0.2"}, "X-Forwarded-Proto": {"https"}, "X-Forwarded-Host": {"b.example"}},
			header("2001:db8::1", "https", "b.example")},
		{"trusted proxies with ports", "10.0.0.1:5", false, http.Header{"X-Forwarded-For": {"1.1.1.1, 203.0.113.7:51234, 10.0.0.2:80"}}, header("203.0.113.7", "http", "a.example")},
		{"trusted proxy with IPv6 and a port", "10.0.0.1:5", false, http.Header{"X-Forwarded-For": {"[2001:db8::1]:443"}}, header("2001:db8::1", "http", "a.example")},
		{"trusted proxy with a wrong port", "10.0.0.1:5", false, http.Header{"X-Forwarded-For": {"1.1.1.1, 203.0.113.7:x"}}, header("10.0.0.1", "http", "a.example")},
		{"trusted proxy without headers", "10.0.0.1:5", true, http.Header{}, header("10.0.0.1", "https", "a.example")},
		{"trusted proxy with nonsense", "10.0.0.1:5", true, http.Header{"X-Forwarded-For": {"1.1.1.1, unknown, 10.0.0.2"}, "X-Forwarded-Proto": {"gopher"}}, header("10.0.0.2", "https", "a.example")},
	} {
		r := &http.Request{Host: "a.example", RemoteAddr: test.peer, Header: test.sent}
		if test.tls {
			r.TLS = &tls.ConnectionState{}
		}
		table.identify(r)
		if diff := cmp.Diff(test.want, r.Header); diff != "" {
			t.Errorf("%s: wrong headers (-want +got):\n%s", test.name, diff)
		}
		if addr, err := netip.ParseAddrPort(r.RemoteAddr); err != nil || addr.Addr().Unmap().String() != r.Header.Get("X-Real-Ip") {
			t.Errorf("%s: RemoteAddr is %s", test.name, r.RemoteAddr)
		}
	}
}
