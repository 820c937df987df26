package cacmd

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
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
