package httpproxy

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// exchangeOn sends a request, and returns the status and the body; 0 without an answer.
func exchangeOn(t *testing.T, conn net.Conn, request string) (int, string) {
	t.Helper()
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	io.WriteString(conn, request)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0, ""
	}
	return resp.StatusCode, bodyOf(t, resp)
}

func connect(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestProxyProtocolFromBalancers(t *testing.T) {
	log := &transcript{}
	f := prepare(t, Config{Log: slog.New(slog.NewTextHandler(log, nil))})
	f.run()
	backend := task(t, "t1", func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Header.Get("X-Forwarded-For")) })
	v2 := func(client, server string) string {
		return string(proxyHeader(netip.MustParseAddrPort(client), netip.MustParseAddrPort(server)))
	}
	long := v2("192.0.2.7:5000", "192.0.2.1:443") // with an extension of 600 bytes
	long = long[:14] + "\x02\x67" + long[16:] + "\x04\x02\x58" + strings.Repeat("\x00", 600)
	for _, trusted := range []string{"127.0.0.0/8", "198.51.100.0/24"} {
		plan := planFor(backend)
		plan.Routes[0].Plain, plan.TrustedProxies = true, []netip.Prefix{netip.MustParsePrefix(trusted)}
		f.apply(plan)
		connect(t, f.cfg.HTTP.Addr().String()) // a silent proxy delays nobody
		for name, tt := range map[string]struct{ header, more, want string }{
			"version 1":           {header: "PROXY TCP4 192.0.2.7 192.0.2.1 5000 443\r\n", want: "192.0.2.7"},
			"version 1, IPv6":     {header: "PROXY TCP6 2001:db8::7 2001:db8::1 5000 443\r\n", want: "2001:db8::7"},
			"version 1, unknown":  {header: "PROXY UNKNOWN\r\n", want: "127.0.0.1"},
			"version 2":           {header: v2("192.0.2.7:5000", "192.0.2.1:443"), want: "192.0.2.7"},
			"version 2, IPv6":     {header: v2("[2001:db8::7]:5000", "[2001:db8::1]:443"), want: "2001:db8::7"},
			"version 2, extended": {header: long, want: "192.0.2.7"},
			"version 2, local":    {header: "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00", want: "127.0.0.1"},
			"the client's claim":  {header: v2("192.0.2.7:5000", "192.0.2.1:443"), more: "X-Forwarded-For: 10.0.0.1\r\n", want: "192.0.2.7"},
			"two headers":         {header: v2("192.0.2.7:5000", "192.0.2.1:443") + "PROXY TCP4 10.0.0.1 192.0.2.1 5000 443\r\n"},
			"invalid":             {header: "PROXY TCP4 nobody\r\n"},
			"none":                {want: "127.0.0.1"},
		} {
			if trusted != "127.0.0.0/8" && tt.header != "" {
				tt.want = ""
			}
			for _, port := range []net.Listener{f.cfg.HTTP, f.cfg.HTTPS} {
				conn, request := connect(t, port.Addr().String()), "POST / HTTP/1.1\r\nHost: example.com\r\n"+tt.more+"\r\n"
				if port == f.cfg.HTTPS {
					io.WriteString(conn, tt.header)
					conn = tls.Client(conn, &tls.Config{RootCAs: f.roots, ServerName: "example.com"})
				} else {
					request = tt.header + request
				}
				if status, got := exchangeOn(t, conn, request); (status == 200) != (tt.want != "") || status == 200 && got != tt.want {
					t.Errorf("%s, trusting %s, TLS %v: %d %q, want %q", name, trusted, port == f.cfg.HTTPS, status, got, tt.want)
				}
			}
		}
	}
	log.await(t, "--trusted-proxies")
	log.await(t, "invalid header of the PROXY protocol")
}

func TestClientsWithoutServerName(t *testing.T) {
	f := start(t, task(t, "t1", named("site")))
	for request, want := range map[string]int{
		"GET / HTTP/1.1\r\nHost: example.com\r\n\r\n":         200,
		"GET / HTTP/1.1\r\nHost: unknown.example\r\n\r\n":     404,
		"OPTIONS " + api.DoorHealthPath + " HTTP/1.0\r\n\r\n": 200,
	} {
		conn := tls.Client(connect(t, f.cfg.HTTPS.Addr().String()), &tls.Config{InsecureSkipVerify: true})
		if status, body := exchangeOn(t, conn, request); status != want {
			t.Fatalf("%q: %d %s", request, status, body)
		}
		if names := conn.ConnectionState().PeerCertificates[0].DNSNames; names != nil {
			t.Errorf("the certificate reveals %v", names)
		}
	}
}

func TestHealthOfTheCalledNode(t *testing.T) {
	f := follow(t)
	drained, active := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	var viaDrained atomic.Value // the client that has called the drained node
	f.keeper.SetIngress(func(client, door netip.AddrPort) (netip.Addr, error) {
		if client.String() == viaDrained.Load() && door.String() == f.addr {
			return drained, nil
		}
		return active, nil
	})
	check := func(called netip.Addr, first string, want int) {
		t.Helper()
		conn := connect(t, f.addr)
		if called == drained {
			viaDrained.Store(conn.LocalAddr().String())
		}
		if status, body := exchangeOn(t, conn, first+"GET "+api.DoorHealthPath+" HTTP/1.0\r\n\r\n"); status != want {
			t.Errorf("at %s: %d %s, want %d", called, status, body, want)
		}
	}
	trusted := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	f.apply(t, &api.DoorPlan{TrustedProxies: trusted})
	check(drained, "", 200)
	f.apply(t, &api.DoorPlan{TrustedProxies: trusted, Drained: []netip.Addr{drained}})
	check(active, "", 200)
	check(drained, "", 503)
	check(drained, "PROXY TCP4 192.0.2.7 192.0.2.1 5000 80\r\n", 503)
	f.apply(t, &api.DoorPlan{TrustedProxies: trusted})
	check(drained, "", 200)
}

// A front door that replaces a killed one tells clients of HTTP/3 that their connections are gone.
func TestHTTP3AfterKill(t *testing.T) {
	backend, key := task(t, "t1", named("ok")), &api.DoorSecrets{Update: true, ResetKey: bytes.Repeat([]byte{7}, 32)}
	old := prepare(t, Config{}, backend)
	old.SetSecrets(key)
	old.run()
	client := &http.Client{Transport: old.http3(nil), Timeout: patience}
	get(t, client, "https://example.com/")

	old.cfg.QUIC.Close() // no packet says goodbye
	<-old.stopped
	old.stopped <- nil
	next := prepare(t, Config{}, backend)
	next.cfg.QUIC.Close()
	var err error
	if next.cfg.QUIC, err = net.ListenPacket("udp", old.cfg.QUIC.LocalAddr().String()); err != nil {
		t.Fatal(err)
	}
	next.SetSecrets(old.secrets.Load())
	next.run()

	if resp, err := client.Get("https://example.com/"); err == nil {
		resp.Body.Close()
	} else if !strings.Contains(err.Error(), "stateless reset") {
		t.Fatal(err)
	}
	if status, body := get(t, client, "https://example.com/"); status != 200 {
		t.Errorf("%d %s", status, body)
	}
}
