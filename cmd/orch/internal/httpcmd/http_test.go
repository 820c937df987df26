package httpcmd_test

import (
	"context"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/templates"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func TestHTTPList(t *testing.T) {
	end := time.Date(2027, 1, 2, 12, 0, 0, 0, time.Local)
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallRoutes, func(context.Context, *api.RoutesRequest) (*api.RouteList, error) {
		return &api.RouteList{Routes: []api.RouteEntry{
			{Host: "a.example", Service: "blog_web", Certificate: &api.RouteCertificate{Issuer: api.LetsEncrypt, NotAfter: end}},
			{Host: "a.example", Path: "/api", Service: "blog_api", Certificate: &api.RouteCertificate{Secret: "own", NotAfter: end}, Problem: "no task is ready"},
			{Host: "b.internal", Service: "blog_web", Redirect: "a.example", Certificate: &api.RouteCertificate{Issuer: api.IssuerCluster, NotAfter: end}},
			{Host: "c.example", Service: "blog_web", Certificate: &api.RouteCertificate{}},
			{Host: "d.example", Service: "blog_web"},
		}}, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	for args, want := range map[string]string{
		"": `NAME         PATH   SERVICE                 CERTIFICATE                       PROBLEM
a.example    /      blog_web                until 2027-01-02, Let's Encrypt
a.example    /api   blog_api                until 2027-01-02, secret own      no task is ready
b.internal   /      redirect to a.example   until 2027-01-02, this cluster
c.example    /      blog_web                none yet
d.example    /      blog_web                none: http://
`,
		"--quiet --filter service=blog_api":                        "a.example/api\n",
		"--filter name=a --format {{.host}}{{.path}}:{{.problem}}": "a.example:\na.example/api:no task is ready\n",
	} {
		stdout, stderr, status := orch.Run(t, t.Context(), append([]string{"--host", host, "http", "ls"}, strings.Fields(args)...)...)
		var lines []string
		for line := range strings.Lines(stdout) {
			lines = append(lines, strings.TrimRight(line, " \n")+"\n")
		}
		if diff := cmp.Diff(want, strings.Join(lines, "")); diff != "" || status != 0 {
			t.Errorf("%s: status %d, %s (-want +got):\n%s", args, status, stderr, diff)
		}
	}
}

func jsonOf(t *testing.T, v any) string {
	t.Helper()
	text, err := templates.CompactJSON(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestHTTPFlags(t *testing.T) {
	var asked *api.UpdateClusterRequest
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallUpdateCluster, func(_ context.Context, req *api.UpdateClusterRequest) (*api.UpdateClusterResponse, error) {
		asked = req
		return &api.UpdateClusterResponse{}, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	roots := filepath.Join(t.TempDir(), "roots.pem")
	if err := os.WriteFile(roots, []byte("PEM"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		args []string
		want string // the change as JSON, or a part of the error
	}{
		{[]string{"--http-email", "ops@example.com", "--http-authority", "staging"}, `{"email":"ops@example.com","directory":"` + api.LetsEncryptStaging + `"}`},
		{[]string{"--http-authority", "letsencrypt"}, `{"directory":""}`},
		{[]string{"--http-authority", "https://ca.example/dir", "--http-authority-roots", roots}, `{"directory":"https://ca.example/dir","roots":"UEVN"}`},
		{[]string{"--trusted-proxies", "192.0.2.7,2001:db8::/32"}, `{"trustedProxies":["192.0.2.7/32","2001:db8::/32"]}`},
		{[]string{"--trusted-proxies", "", "--http-dns", ""}, `{"trustedProxies":[],"dns":[]}`},
		{[]string{"--http-dns", "Example.com=cloudflare:token", "--http-dns", "route53:aws"},
			`{"dns":[{"zone":"example.com","provider":"cloudflare","secret":"token"},{"zone":"","provider":"route53","secret":"aws"}]}`},
		{[]string{"--trusted-proxies", "list:cdn, tun_tunnel,192.0.2.7"}, `{"trustedProxies":["192.0.2.7/32"],"namedProxies":["list:cdn","tun_tunnel"]}`},
		{[]string{"--trusted-proxies", "192.0.2.0/33"}, `"192.0.2.0/33" is neither an address nor a network`},
		{[]string{"--http-eab", "kid:eab"}, `{"external":{"keyID":"kid","secret":"eab"}}`},
		{[]string{"--http-eab", "kid"}, "give KEY_ID:SECRET"},
		{[]string{"--http-dns", "example.com=cloudflare"}, "give ZONE=PROVIDER:SECRET"},
		{[]string{"--http-authority-roots", roots + "x"}, "no such file"},
	} {
		asked = nil
		_, stderr, status := orch.Run(t, t.Context(), append([]string{"--host", host, "cluster", "update"}, tt.args...)...)
		got := stderr
		if status == 0 {
			got = jsonOf(t, asked.HTTP)
		}
		if status == 0 && got != tt.want || status != 0 && !strings.Contains(got, tt.want) {
			t.Errorf("%q: status %d\n%s, want\n%s", tt.args, status, got, tt.want)
		}
	}
}

func TestAccessLog(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)
	line := jsonOf(t, api.DoorRequest{
		Time: at, Service: "blog_web", Client: "192.0.2.7", Host: "a.example", Method: "GET", Path: "/%41", Protocol: "HTTP/2.0",
		Status: 200, Bytes: 512, Duration: 0.0123, UserAgent: "say \"hi\"\x1b[2J",
	})
	mux := rpc.NewMux()
	rpc.ServeStream(mux, api.CallServiceLogs, func(_ context.Context, req *api.ServiceLogsRequest, send func(*api.LogChunk) error) error {
		if !req.Access {
			return api.Errorf(api.CodeInvalid, "the request is not for the access log")
		}
		return send(&api.LogChunk{Task: "orch-http.n1", TaskID: "d", Node: "n1", Data: []byte(line + "\n")})
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	for _, tt := range []struct {
		args []string
		want string
	}{
		{nil, `192.0.2.7 - - [` + at.Format("02/Jan/2006:15:04:05 -0700") + `] "GET /%41 HTTP/2.0" 200 512 "-" "say \"hi\"\x1b[2J" a.example 0.012s`},
		{[]string{"--format", "json"}, line},
		{[]string{"--format", "{{.status}} {{.path}}"}, "200 /%41"},
	} {
		stdout, stderr, status := orch.Run(t, t.Context(), append([]string{"--host", host, "service", "logs", "--access", "blog_web"}, tt.args...)...)
		if diff := cmp.Diff(tt.want+"\n", stdout); diff != "" || status != 0 {
			t.Errorf("%q: status %d, %s (-want +got):\n%s", tt.args, status, stderr, diff)
		}
	}
	if _, stderr, status := orch.Run(t, t.Context(), "--host", host, "service", "logs", "--format", "json", "blog_web"); status == 0 || !strings.Contains(stderr, "--access") {
		t.Errorf("--format alone: %s", stderr)
	}
}

func TestHTTPAuthority(t *testing.T) {
	var made []byte
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallAuthority, func(context.Context, *api.Empty) (*api.AuthorityStatus, error) {
		return &api.AuthorityStatus{Authority: []byte("nodes"), HTTP: made}, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	if _, stderr, status := orch.Run(t, t.Context(), "--host", host, "ca", "--http"); status == 0 || !strings.Contains(stderr, "x-orch.http") {
		t.Errorf("without an authority: status %d, %s", status, stderr)
	}
	made = []byte("browsers")
	stdout, _, _ := orch.Run(t, t.Context(), "--host", host, "ca", "--http")
	if block, _ := pem.Decode([]byte(stdout)); block == nil || string(block.Bytes) != "browsers" {
		t.Errorf("printed %q", stdout)
	}
}
