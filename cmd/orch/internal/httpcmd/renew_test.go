package httpcmd_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// `orch http renew` waits only for the certificates that it was asked to replace. It fails if one of these
// replacements fails.
func TestHTTPRenew(t *testing.T) {
	begun := &api.ReplacedCertificates{
		Hosts: []string{"a.dev", "b.internal", "gone.dev"}, Unrouted: []string{"gone.dev"}, Irrevocable: []string{"b.internal"},
		Supplied: []api.SuppliedCertificate{{Host: "own.dev", Secret: "mine"}},
	}
	const others = "b.internal has a new certificate, and the old one is deleted\ngone.dev needs no new certificate, and the old one is revoked\n"
	for name, c := range map[string]struct {
		last           api.PendingCertificate
		stdout, stderr string
		status         int
	}{
		"done": {last: api.PendingCertificate{Host: "other.dev"}, stdout: "a.dev has a new certificate, and the old one is revoked\n" + others},
		"not replaced": {
			last: api.PendingCertificate{Host: "a.dev", Problem: "too many"}, stdout: "2 of 3 certificates are replaced\n" + others,
			stderr: "a.dev still has its old certificate: too many", status: 1,
		},
		"not revoked": {
			last: api.PendingCertificate{Host: "a.dev", Replaced: true, Problem: "away"}, stdout: "revocations left: 1\n" + others,
			stderr: "a.dev: away\nThe cluster keeps trying", status: 1,
		},
	} {
		var looks atomic.Int32
		mux := rpc.NewMux()
		rpc.Serve(mux, api.CallReplaceCertificates, func(context.Context, *api.ReplaceCertificatesRequest) (*api.ReplacedCertificates, error) {
			return begun, nil
		})
		rpc.Serve(mux, api.CallCertificateReplacement, func(context.Context, *api.Empty) (*api.CertificateReplacement, error) {
			if looks.Add(1) == 1 {
				return &api.CertificateReplacement{Hosts: []api.PendingCertificate{{Host: "a.dev"}}}, nil
			}
			return &api.CertificateReplacement{Hosts: []api.PendingCertificate{c.last}}, nil
		})
		stdout, stderr, status := orch.Run(t, t.Context(), "--host", "unix://"+clitest.ServeLocal(t, mux), "http", "renew", "--all")
		if !strings.HasSuffix(stdout, c.stdout) || status != c.status {
			t.Errorf("%s: status %d, output:\n%s", name, status, stdout)
		}
		for _, want := range []string{c.stderr, "in the secret mine", "cannot revoke the old certificates of b.internal"} {
			if !strings.Contains(stderr, want) {
				t.Errorf("%s: standard error lacks %q:\n%s", name, want, stderr)
			}
		}
	}
	for _, line := range []string{"http renew", "http renew --all a.dev"} {
		if _, stderr, status := orch.Run(t, t.Context(), strings.Fields(line)...); status == 0 || !strings.Contains(stderr, "either host names or --all") {
			t.Errorf("%s: status %d: %s", line, status, stderr)
		}
	}
}
