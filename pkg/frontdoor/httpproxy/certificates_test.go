package httpproxy

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestCertificates(t *testing.T) {
	f := start(t)
	plan := planFor(task(t, "t1", echo))
	for _, r := range []api.HTTPRoute{{Host: "*.example.com"}, {Host: "sub.example.com"}, {Host: "own.example", Certificate: "mine", Redirect: []string{"www.own.example"}}, {Host: "new.example"}} {
		r.Port = 80
		plan.Routes = append(plan.Routes, api.DoorRoute{HTTPRoute: r, Service: "web"})
	}
	f.apply(plan)
	f.SetSecrets(&api.DoorSecrets{Update: true, OwnCertificates: map[string][]byte{"mine": f.certificate("own.example", "www.own.example")}})

	served := func(name string) (string, error) {
		conn, err := tls.Dial("tcp", f.cfg.HTTPS.Addr().String(), &tls.Config{ServerName: name, RootCAs: f.roots})
		if err != nil {
			return "", err
		}
		defer conn.Close()
		return strings.Join(conn.ConnectionState().PeerCertificates[0].DNSNames, " "), nil
	}
	for name, want := range map[string]string{
		"example.com": "example.com sub.example.com", "a.example.com": "*.example.com", "EXAMPLE.com": "example.com sub.example.com",
		"own.example": "own.example www.own.example", "www.own.example": "own.example www.own.example",
	} {
		if got, err := served(name); err != nil || got != want {
			t.Errorf("%s: %q, %v, want %q", name, got, err, want)
		}
	}
	for _, name := range []string{"new.example", "a.b.example.com", ""} {
		if _, err := served(name); name != "" && (err == nil || !strings.Contains(err.Error(), "unrecognized name")) {
			t.Errorf("%s: %v", name, err)
		}
	}

	// Interim certificates are served only where no other one fits.
	f.SetSecrets(&api.DoorSecrets{Update: true, Interim: map[string][]byte{
		"new.example": f.certificate("new.example", "interim.example"), "a.example.com": f.certificate("a.example.com"),
	}})
	for name, want := range map[string]string{"new.example": "new.example interim.example", "a.example.com": "*.example.com"} {
		if got, err := served(name); err != nil || got != want {
			t.Errorf("%s: %q, %v, want %q", name, got, err, want)
		}
	}

	// A new certificate is served at once, and open connections stay.
	client := f.client()
	get(t, client, "https://example.com/")
	open := f.connections.Load()
	f.SetSecrets(&api.DoorSecrets{Update: true, Certificates: map[string][]byte{"new.example": f.certificate("new.example")}})
	if got, err := served("new.example"); err != nil || got != "new.example" {
		t.Errorf("the new certificate: %q, %v", got, err)
	}
	get(t, client, "https://example.com/")
	if now := f.connections.Load(); now > open+1 {
		t.Errorf("%d connections after a change of certificates, %d before", now, open)
	}
}

// TestSharedConnection sends a request for another name of the certificate, as browsers do.
func TestSharedConnection(t *testing.T) {
	f := start(t)
	plan := planFor(task(t, "t1", echo))
	plan.Routes = append(plan.Routes, api.DoorRoute{HTTPRoute: api.HTTPRoute{Host: "sub.example.com", Port: 80}, Service: "web"})
	f.apply(plan)
	r, _ := http.NewRequest(http.MethodGet, "https://example.com/", nil)
	r.Host = "sub.example.com"
	resp, err := f.client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	if body := bodyOf(t, resp); body != "GET sub.example.com/ " {
		t.Errorf("%s %q", resp.Status, body)
	}
}
