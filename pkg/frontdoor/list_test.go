package frontdoor

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// ownPair returns a certificate for a host name and its key (PEM).
func ownPair(host string, end time.Time) []byte {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{host}, NotBefore: end.Add(-48 * time.Hour), NotAfter: end}
	cert := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
	return append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})...)
}

func TestListRoutes(t *testing.T) {
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	later, past := now.Add(24*time.Hour), now.Add(-time.Hour)
	snap := &api.Snapshot{Cluster: &api.Cluster{}, Services: make(map[api.ServiceID]*api.Service), Tasks: make(map[api.TaskID]*api.Task), Files: make(map[api.FileID]*api.File)}
	service := func(name string, ready bool, routes ...api.HTTPRoute) {
		id := api.ServiceID(name)
		snap.Services[id] = &api.Service{ID: id, Spec: api.ServiceSpec{Name: name, HTTP: routes}}
		task := &api.Task{ID: api.TaskID(name), ServiceID: id, Status: api.TaskStatus{State: api.TaskRunning}}
		if ready {
			task.Endpoint.State = api.EndpointReady
		}
		snap.Tasks[task.ID] = task
	}
	file := func(class api.FileClass, name string, data []byte) {
		id := api.FileID(string(class) + name)
		snap.Files[id] = &api.File{ID: id, Class: class, Name: name, Data: data}
	}
	certificate := func(host string, state api.CertificateState) {
		f := certs.Write(snap, host, state, now).File
		snap.Files[f.ID] = f
	}
	chain := []byte("a chain and a key")
	service(api.DoorServiceName, true)
	service("blog_web", true,
		api.HTTPRoute{Host: "good.example", Port: 80, Redirect: []string{"www.good.example"}},
		api.HTTPRoute{Host: "good.example", Path: "/api", Port: 81, Auth: "gone"},
		api.HTTPRoute{Host: "refused.example", Port: 80},
		api.HTTPRoute{Host: "expired.example", Port: 80},
		api.HTTPRoute{Host: "plain.example", Plain: true},
	)
	snap.Tasks["blog_web"].Status.ExposedPort = 3000
	service("shop_web", true,
		api.HTTPRoute{Host: "own.example", Port: 80, Certificate: "own"},
		api.HTTPRoute{Host: "own.example", Path: "/b", Port: 80},
		api.HTTPRoute{Host: "mine.example", Port: 80, Certificate: "own"},
		api.HTTPRoute{Host: "old.example", Port: 80, Certificate: "old"},
		api.HTTPRoute{Host: "none.example", Port: 80, Certificate: "none"},
	)
	service("down", false, api.HTTPRoute{Host: "down.example"})
	certificate("good.example", api.CertificateState{PEM: chain, Issuer: "https://ca.example/dir", NotAfter: later})
	certificate("refused.example", api.CertificateState{Problem: "the name does not point here", RetryAt: now.Add(10 * time.Minute)})
	certificate("expired.example", api.CertificateState{PEM: chain, Issuer: "https://ca.example/dir", NotAfter: past, Problem: "too many orders"})
	file(api.ClassSecret, "own", ownPair("own.example", later))
	file(api.ClassSecret, "old", ownPair("old.example", past))

	issued := func(end time.Time) *api.RouteCertificate {
		return &api.RouteCertificate{Issuer: "https://ca.example/dir", NotAfter: end}
	}
	want := []api.RouteEntry{
		{Host: "down.example", Service: "down", Certificate: &api.RouteCertificate{}, Problem: "no task of down is ready: see `orch why down`"},
		{Host: "expired.example", Service: "blog_web", Port: 80, Certificate: issued(past), Problem: "the certificate has expired, and there is no new one: too many orders"},
		{Host: "good.example", Service: "blog_web", Port: 80, Certificate: issued(later)},
		{Host: "good.example", Path: "/api", Service: "blog_web", Port: 81, Certificate: issued(later), Problem: "the secret gone does not exist: create it with `orch secret create gone FILE`"},
		{Host: "mine.example", Service: "shop_web", Port: 80, Certificate: &api.RouteCertificate{Secret: "own", NotAfter: later},
			Problem: `the certificate in the secret own is not for mine.example, but for ["own.example"]`},
		{Host: "none.example", Service: "shop_web", Port: 80, Certificate: &api.RouteCertificate{Secret: "none"}, Problem: "the secret none does not exist: create it with `orch secret create none FILE`"},
		{Host: "old.example", Service: "shop_web", Port: 80, Certificate: &api.RouteCertificate{Secret: "old", NotAfter: past},
			Problem: "the certificate in the secret old expired on 2026-11-30: create a secret with a new one, and deploy the route with it"},
		{Host: "own.example", Service: "shop_web", Port: 80, Certificate: &api.RouteCertificate{Secret: "own", NotAfter: later}},
		{Host: "own.example", Path: "/b", Service: "shop_web", Port: 80, Certificate: &api.RouteCertificate{Secret: "own", NotAfter: later}},
		{Host: "plain.example", Service: "blog_web", Port: 3000},
		{Host: "refused.example", Service: "blog_web", Port: 80, Certificate: &api.RouteCertificate{}, Problem: "the name does not point here; the next attempt is in 10 minutes"},
		{Host: "www.good.example", Service: "blog_web", Port: 80, Redirect: "good.example", Certificate: &api.RouteCertificate{}},
	}
	if diff := cmp.Diff(want, ListRoutes(snap, now)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	var hosts []string
	for _, h := range hostNameFacts(snap, now) {
		var left time.Duration
		if h.Certificate != nil {
			left = h.Certificate.Left
		}
		hosts = append(hosts, fmt.Sprintf("%s %q %v %.20q", h.Host, h.Secret, left, h.Problem))
	}
	if diff := cmp.Diff([]string{
		`down.example "" 0s ""`, `expired.example "" -1h0m0s "too many orders"`, `good.example "" 24h0m0s ""`,
		`mine.example "own" 24h0m0s "the certificate in t"`, `none.example "none" 0s "the secret none does"`, `old.example "old" -1h0m0s "the certificate in t"`,
		`own.example "own" 24h0m0s ""`, `refused.example "" 0s "the name does not po"`, `www.good.example "" 0s ""`,
	}, hosts); diff != "" {
		t.Errorf("facts for orch doctor (-want +got):\n%s", diff)
	}

	for _, tt := range []struct {
		name, problem string
		change        func()
	}{
		{"a front door that does not run", "no entrance: the front door does not run on any node; see `orch why orch-http`", func() { snap.Tasks[api.DoorServiceName].Endpoint.State = "" }},
		{"no front door", "no entrance: the labels exclude all nodes; `orch node update --label-add entrance=true NODE` makes one an entrance", func() { delete(snap.Tasks, api.DoorServiceName) }},
	} {
		tt.change()
		if got := ListRoutes(snap, now)[2].Problem; got != tt.problem {
			t.Errorf("%s: %q", tt.name, got)
		}
	}
}

// A route is listed as closed if a closed route takes all its requests.
func TestRouteBelowClosedHost(t *testing.T) {
	for priority, want := range map[int64]bool{1: false, 1000: true} {
		snap := state()
		snap.Services["web"].Spec.HTTP = []api.HTTPRoute{
			{Host: "a.test", Rule: &api.RouteRule{Closed: "of a label", Priority: priority}}, {Host: "a.test", Path: "/prefix"},
		}
		if got := ListRoutes(snap, t0)[1].Problem; (got == "closed, because of a label") != want {
			t.Errorf("below priority %d: %q", priority, got)
		}
	}
}

// Scaling to 0 is how users stop a service. It wakes nobody, and only the list of host names tells of it.
func TestStoppedServiceIsNoProblem(t *testing.T) {
	for replicas, want := range []string{"web has no replicas, so requests get the status 503; `orch service scale web=1` starts it", "no task of web is ready: see `orch why web`"} {
		web := api.ServiceSpec{Name: "web", Mode: api.ModeReplicated, Replicas: replicas, HTTP: []api.HTTPRoute{{Host: "web.example", Plain: true}}}
		snap := (&api.Snapshot{}).With([]api.Change{
			{Cluster: &api.Cluster{}},
			{Service: &api.Service{ID: "web", Spec: web}},
			{Service: &api.Service{ID: "door", Spec: api.ServiceSpec{Name: api.DoorServiceName}}},
			{Task: &api.Task{ID: "d", ServiceID: "door", Status: api.TaskStatus{State: api.TaskRunning}, Endpoint: api.Endpoint{State: api.EndpointReady}}},
		})
		if got := ListRoutes(snap, time.Time{})[0].Problem; got != want {
			t.Errorf("with %d replicas: %s", replicas, got)
		}
		if found := problems(snap, time.Time{}, new(mismatchFinder)); len(found) != replicas {
			t.Errorf("with %d replicas: %+v", replicas, found)
		}
	}
}
