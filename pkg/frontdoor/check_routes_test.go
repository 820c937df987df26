package frontdoor

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// A host name with a path belongs to one service of the cluster.
func TestRouteConflicts(t *testing.T) {
	for _, tt := range []struct {
		name     string
		has      api.ServiceSpec // of stack blog
		stack    string
		services []api.ServiceSpec
		prune    bool
		err      string
	}{
		{"another host name", routed("blog_web", "a.test"), "shop", []api.ServiceSpec{routed("shop_web", "b.test")}, false, ""},
		{"another path", routed("blog_web", "a.test"), "shop", []api.ServiceSpec{routed("shop_web", "a.test/shop")}, false, ""},
		{"another stack's", routed("blog_web", "a.test/x"), "shop", []api.ServiceSpec{routed("shop_web", "a.test/x")}, false, "service shop_web: service blog_web has the HTTP route a.test/x already"},
		{"of a redirect", routed("blog_web", "www.a.test>a.test"), "shop", []api.ServiceSpec{routed("shop_web", "www.a.test")}, false, "the HTTP route www.a.test already"},
		{"the same redirect", routed("blog_web", "www.a.test>a.test"), "shop", []api.ServiceSpec{routed("shop_web", "www.a.test>a.test")}, false, "the HTTP route a.test already"},
		{"twice in a stack", routed("blog_web"), "shop", []api.ServiceSpec{routed("shop_a", "a.test"), routed("shop_b", "a.test")}, false, "service shop_b: service shop_a"},
		{"it moves to another service", routed("blog_web", "a.test"), "blog", []api.ServiceSpec{routed("blog_web"), routed("blog_new", "a.test")}, false, ""},
		{"the service was renamed", routed("blog_web", "a.test"), "blog", []api.ServiceSpec{routed("blog_new", "a.test")}, false, "remove it with --prune"},
		{"the service was renamed, with prune", routed("blog_web", "a.test"), "blog", []api.ServiceSpec{routed("blog_new", "a.test")}, true, ""},
	} {
		snap := state()
		snap.Services["web"].Spec = tt.has
		_, err := planDeploy(snap, &api.DeployRequest{Stack: tt.stack, Services: tt.services, Prune: tt.prune})
		if tt.err == "" && err != nil || tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)) {
			t.Errorf("%s: error %v, want %q", tt.name, err, tt.err)
		}
	}
}

// A stack with a damaged certificate is refused, and the present one stays in use.
func TestDamagedCertificate(t *testing.T) {
	_, err := planDeploy(state(), withCertificate("-----BEGIN CERTIFICATE-----\ndamaged"))
	want := "service blog_web: host name a.test: the secret blog_password must have a certificate chain and its private key as PEM"
	if err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Error(err)
	}
}

// A renewal must not replace a certificate that works by one that does not.
func TestRenewedCertificate(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	key, _ := x509.MarshalPKCS8PrivateKey(private)
	chain := func(name string) string {
		template := &x509.Certificate{DNSNames: []string{name}, NotAfter: t0.Add(time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	withKey := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	deploy := func(snap *api.Snapshot, content string) (*change.Plan, error) {
		return planDeploy(snap, withCertificate(content))
	}
	first, err := deploy(state(), chain("a.test")+withKey)
	if err != nil || strings.Contains(warnings(first), "browsers") {
		t.Fatal(first, err)
	}
	snap := store.After(state(), first.Changes)
	if _, err := deploy(snap, chain("a.test")); err == nil || !strings.Contains(err.Error(), "and its private key") {
		t.Errorf("without the key: %v", err)
	}
	if plan, err := deploy(snap, chain("b.test")+withKey); err != nil || !strings.Contains(warnings(plan), "is not for a.test") {
		t.Errorf("for another name: %v, %v", plan, err)
	}
}

func withCertificate(content string) *api.DeployRequest {
	web := spec("blog_web")
	web.HTTP = []api.HTTPRoute{{Host: "a.test", Port: 80, Certificate: "blog_password"}}
	return &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{web}, Files: []api.FileSpec{{Class: api.ClassSecret, Name: "blog_password", Data: []byte(content)}}}
}

func warnings(p *change.Plan) string { return strings.Join(p.Consequences().Warnings, "\n") }

// A conflict about port 443 says that the front door has it, whichever comes first.
func TestPortOfTheFrontDoor(t *testing.T) {
	snap := state().With([]api.Change{{Node: &api.Node{ID: "n", State: api.NodeReady}}})
	publishes := &api.DeployRequest{Stack: "a", Services: []api.ServiceSpec{spec("a_proxy")}}
	publishes.Services[0].Ports = []api.Port{{Published: 443, Target: 443, Protocol: api.TCP}}
	routes := &api.DeployRequest{Stack: "b", Services: []api.ServiceSpec{routed("b_web", "b.test")}}
	for want, order := range map[string][2]*api.DeployRequest{
		"the front door needs it for the routes of b_web": {publishes, routes},
		"the front door, which has the routes of b_web":   {routes, publishes},
	} {
		first := must(planDeploy(snap, order[0]))
		if _, err := planDeploy(store.After(snap, first.Changes), order[1]); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
