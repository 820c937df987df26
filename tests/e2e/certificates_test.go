package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/pebble"
)

// startAuthority runs Pebble beside the cluster. All its names have the address of a node.
func (c *cluster) startAuthority(t *testing.T, host, node string) *pebble.Server {
	t.Helper()
	program := filepath.Join(t.TempDir(), "pebble")
	if err := build(t.Context(), "../pebble/run", program); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "-addr", lab.ClientAddr.String(), host+"="+c.find(node).Addr.String())
	cmd.Env, cmd.Stderr = []string{"PEBBLE_VA_SLEEPTIME=4"}, os.Stderr
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Spawn(lab.ClientName, cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = input.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("Pebble: %v", err)
		}
	})
	authority := &pebble.Server{}
	if err := json.NewDecoder(output).Decode(authority); err != nil {
		t.Fatal(err)
	}
	return authority
}

func trusting(t *testing.T, roots []byte, dial func(ctx context.Context, network, addr string) (net.Conn, error)) *http.Client {
	t.Helper()
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(roots) {
		t.Fatal("no certificates to trust")
	}
	return &http.Client{Timeout: patience, Transport: &http.Transport{
		DisableKeepAlives: true, DialContext: dial, TLSClientConfig: &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12},
	}}
}

// A service with a host name gets a certificate, though the leader fails while the authority checks the
// name. Every node that is left serves it. The route's via has a CDN, and not the authority. The certificate is
// then replaced and revoked.
func TestCertificates(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Nodes: 3, Managers: 3})
	const host = "app.example.com"
	leader := c.leader(t, "n1")
	left := c.names(leader)
	authority := c.startAuthority(t, host, left[0])
	roots := filepath.Join(t.TempDir(), "roots.pem")
	if err := os.WriteFile(roots, authority.Roots, 0o600); err != nil {
		t.Fatal(err)
	}
	c.run(t, "n1", "cluster", "update", "--http-authority", authority.Directory, "--http-authority-roots", roots)
	c.deploy(t, "door", "v1")

	pebbleClient, pebbleURL := trusting(t, authority.Roots, c.outside().dial), strings.TrimSuffix(authority.Directory, pebble.Directory)
	// Not at the order already: the next leader cannot know an order that is not stored yet.
	await(t, patience, "a challenge", func() error {
		n, err := get[int](pebbleClient, pebbleURL+"/challenges")
		if err == nil && n == 0 {
			err = fmt.Errorf("none yet: %s", c.run(t, left[0], "http", "ls"))
		}
		return err
	})
	if err := c.Kill(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	for _, node := range left {
		client := trusting(t, authority.Issuer, func(ctx context.Context, network, _ string) (net.Conn, error) {
			return origin{c.outside(), friend4}.dial(ctx, network, c.addr(node, 443))
		})
		await(t, patience, "HTTPS at "+node, func() error {
			_, err := get[identity](client, "https://"+host+"/whoami")
			return err
		})
	}
	direct := trusting(t, authority.Issuer, func(ctx context.Context, network, _ string) (net.Conn, error) {
		return origin{c.outside(), lab.ClientAddr.String()}.dial(ctx, network, c.addr(left[0], 443))
	})
	if _, err := fetch(direct, "https://"+host+"/whoami"); err == nil || !strings.Contains(err.Error(), "403") {
		t.Errorf("from the authority's address: %v, want the status 403", err)
	}
	says(t, c.run(t, left[0], "http", "retry", host), []string{"has its certificate already"})
	made, err := get[[]pebble.Order](pebbleClient, pebbleURL+"/orders")
	if diff := cmp.Diff([]pebble.Order{{Host: host}}, made); err != nil || diff != "" {
		t.Errorf("orders (-want +got): %v\n%s", err, diff)
	}

	// The time limit is shorter than the leader's patience with front doors that do not show the new certificate.
	old := c.shownCertificate(t, left[0], host, authority.Issuer)
	says(t, c.run(t, left[0], "http", "renew", "--timeout", "110s", host), []string{"has a new certificate, and the old one is revoked"})
	for _, node := range left {
		shown := c.shownCertificate(t, node, host, authority.Issuer)
		if revoked, err := get[bool](pebbleClient, pebbleURL+"/revoked?"+shown); revoked || err != nil {
			t.Errorf("the certificate at %s: revoked is %v, %v", node, revoked, err)
		}
	}
	if revoked, err := get[bool](pebbleClient, pebbleURL+"/revoked?"+old); !revoked || err != nil {
		t.Errorf("the old certificate: revoked is %v, %v", revoked, err)
	}
}

// shownCertificate returns the certificate that a node shows for a host name: DER, in hexadecimal.
func (c *cluster) shownCertificate(t *testing.T, node, host string, roots []byte) string {
	t.Helper()
	client := trusting(t, roots, func(ctx context.Context, network, _ string) (net.Conn, error) {
		return origin{c.outside(), friend4}.dial(ctx, network, c.addr(node, 443))
	})
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+host+"/whoami", nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	return hex.EncodeToString(res.TLS.PeerCertificates[0].Raw)
}
