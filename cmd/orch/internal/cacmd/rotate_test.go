package cacmd

import (
	"context"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func TestRotationWarnsAboutPrivateNames(t *testing.T) {
	routes := []api.RouteEntry{{Host: "plain.test"}, {Host: "shop.example", Certificate: &api.RouteCertificate{Issuer: api.LetsEncrypt}}}
	if got := privateNamesWarning(routes); got != "" {
		t.Errorf("without private names: %q", got)
	}
	routes = append(routes, api.RouteEntry{Host: "web.internal", Certificate: &api.RouteCertificate{Issuer: api.IssuerCluster}})
	if got := privateNamesWarning(routes); !strings.HasPrefix(got, "warning: the CA of web.internal is replaced too") {
		t.Errorf("with a private name: %q", got)
	}
}

// A rotation fails if it locks out a node that was up. A node that was down is not its fault.
func TestRotationThatLocksANodeOut(t *testing.T) {
	for name, tt := range map[string]struct {
		ended  api.AuthorityStatus
		status int
	}{
		"all have renewed":    {},
		"one is down":         {ended: api.AuthorityStatus{Waiting: []string{"n2"}, Down: []string{"n2"}}},
		"another is too slow": {ended: api.AuthorityStatus{Waiting: []string{"n2", "n3"}, Down: []string{"n2"}}, status: 1},
	} {
		mux := rpc.NewMux()
		rpc.Serve(mux, api.CallRotateAuthority, func(context.Context, *api.RotateAuthorityRequest) (*api.AuthorityStatus, error) {
			return &api.AuthorityStatus{}, nil
		})
		rpc.Serve(mux, api.CallAuthority, func(context.Context, *api.Empty) (*api.AuthorityStatus, error) { return &tt.ended, nil })
		_, stderr, status := cmdtest.With(NewCommand).Run(t, t.Context(), "--host", "unix://"+clitest.ServeLocal(t, mux), "ca", "rotate")
		if status != tt.status || strings.Contains(stderr, "join again: n3") != (tt.status == 1) {
			t.Errorf("%s: status %d: %s", name, status, stderr)
		}
	}
}
