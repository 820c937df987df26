package certs

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
)

var now = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)

const day = 24 * time.Hour

// cluster has a service with these routes, and a front door that is ready.
func cluster(settings api.HTTPSettings, routes ...api.HTTPRoute) *api.Snapshot {
	return &api.Snapshot{
		Cluster:  &api.Cluster{ID: "c", HTTP: &settings, Authority: api.Authority{Certificate: []byte("nodes")}},
		Services: map[api.ServiceID]*api.Service{"web": {ID: "web", Spec: api.ServiceSpec{Name: "web", HTTP: routes}}},
		Tasks:    map[api.TaskID]*api.Task{"d": {ID: "d", Spec: api.TaskSpec{Door: true}, Endpoint: api.Endpoint{State: api.EndpointReady}}},
	}
}

func with(snap *api.Snapshot, host string, state api.CertificateState) *api.Snapshot {
	return snap.With([]api.Change{Write(snap, host, state, now)})
}

func TestNames(t *testing.T) {
	const staging = "https://staging.test/dir"
	snap := cluster(api.HTTPSettings{},
		api.HTTPRoute{Host: "shop.dev", Redirect: []string{"www.shop.dev"}},
		api.HTTPRoute{Host: "shop.dev", Path: "/api"},
		api.HTTPRoute{Host: "plain.dev", Plain: true},
		api.HTTPRoute{Host: "own.dev", Redirect: []string{"www.own.dev"}, Certificate: "secret"},
		api.HTTPRoute{Host: "own.dev", Path: "/api"},
		api.HTTPRoute{Host: "app.internal"}, api.HTTPRoute{Host: "*.shop.dev"}, api.HTTPRoute{Host: "api.localhost"},
	)
	local := func(host string) Name { return Name{host, api.IssuerCluster} }
	for _, tt := range []struct {
		name     string
		settings api.HTTPSettings
		want     []Name
	}{
		{"Let's Encrypt", api.HTTPSettings{}, []Name{
			{"*.shop.dev", api.LetsEncrypt}, local("api.localhost"), local("app.internal"), {"shop.dev", api.LetsEncrypt}, {"www.shop.dev", api.LetsEncrypt}}},
		{"another public authority", api.HTTPSettings{Directory: staging}, []Name{
			{"*.shop.dev", staging}, local("api.localhost"), local("app.internal"), {"shop.dev", staging}, {"www.shop.dev", staging}}},
		{"a private authority", api.HTTPSettings{Directory: staging, Roots: []byte("PEM")}, []Name{
			{"*.shop.dev", staging}, local("api.localhost"), {"app.internal", staging}, {"shop.dev", staging}, {"www.shop.dev", staging}}},
		{"the cluster", api.HTTPSettings{Directory: api.IssuerCluster}, []Name{
			local("*.shop.dev"), local("api.localhost"), local("app.internal"), local("shop.dev"), local("www.shop.dev")}},
	} {
		snap.Cluster.HTTP = &tt.settings
		if diff := cmp.Diff(tt.want, Names(snap)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}

func TestIsPublic(t *testing.T) {
	for host, want := range map[string]bool{
		"shop.dev": true, "*.shop.dev": true, "a.b.co.uk": true, "mylocalhost.dev": true, "internal.shop.dev": true,
		"localhost": false, "a.localhost": false, "*.internal": false, "nas.local": false, "box.lan": false, "x.home.arpa": false,
		"a.test": false, "a.example": false, "www.example.com": false, "example.org": false, "intranet": false,
	} {
		if got := IsPublic(host); got != want {
			t.Errorf("%s: %v, want %v", host, got, want)
		}
	}
}

// What a name needs, given what the cluster has for it.
func TestPlan(t *testing.T) {
	const host = "shop.dev"
	valid := api.CertificateState{PEM: []byte("x"), Issuer: api.LetsEncrypt, Tried: api.LetsEncrypt, NotAfter: now.Add(60 * day), RenewAt: now.Add(30 * day)}
	change := func(f func(*api.CertificateState)) *api.CertificateState {
		s := valid
		f(&s)
		return &s
	}
	for _, tt := range []struct {
		name  string
		state *api.CertificateState
		job   bool
		wake  time.Time
	}{
		{"nothing", nil, true, time.Time{}},
		{"a certificate", &valid, false, valid.RenewAt},
		{"one to renew", change(func(s *api.CertificateState) { s.RenewAt = now }), true, time.Time{}},
		{"one of another authority", change(func(s *api.CertificateState) {
			s.Issuer, s.Tried = "https://staging.test/dir", "https://staging.test/dir"
		}), true, time.Time{}},
		{"a failure", &api.CertificateState{Tried: api.LetsEncrypt, Failures: 2, RetryAt: now.Add(time.Minute)}, false, now.Add(time.Minute)},
		{"a failure some time ago", &api.CertificateState{Tried: api.LetsEncrypt, Failures: 2, RetryAt: now}, true, time.Time{}},
		{"a failure at another authority", &api.CertificateState{Tried: "https://staging.test/dir", Failures: 2, RetryAt: now.Add(time.Minute), Order: "o"}, true, time.Time{}},
		{"an order", &api.CertificateState{Tried: api.LetsEncrypt, Order: "o", OrderKey: []byte("k")}, true, time.Time{}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			snap := cluster(api.HTTPSettings{}, api.HTTPRoute{Host: host})
			if tt.state != nil {
				snap = with(snap, host, *tt.state)
			}
			var p Planner
			plan := p.Plan(snap, now, nil)
			want := Plan{Wake: tt.wake}
			if tt.job {
				state := api.CertificateState{Tried: api.LetsEncrypt}
				if tt.state != nil {
					state = ForAttempt(*tt.state, api.LetsEncrypt, tt.state.Credentials)
				}
				want.Jobs = []Job{{Name: Name{host, api.LetsEncrypt}, State: state}}
				if state.Order == "o" && tt.state.Tried != api.LetsEncrypt {
					t.Error("the order at another authority continues")
				}
			}
			interim := 0
			if tt.state == nil || tt.state.PEM == nil {
				interim = 1
			}
			if diff := cmp.Diff(want.Jobs, plan.Jobs); diff != "" || len(plan.Changes) > 0 || len(plan.Issue) != interim || !plan.Wake.Equal(want.Wake) {
				t.Errorf("changes %v, wake %s, want %s; jobs (-want +got):\n%s", plan.Changes, plan.Wake, want.Wake, diff)
			}
			if busy := p.Plan(snap, now, map[string]Stage{host: Waiting}); len(busy.Jobs) > 0 {
				t.Error("a second order for the same name")
			}
		})
	}
}

// At most a few orders are in progress. Names without a certificate come first.
func TestPlanLimit(t *testing.T) {
	var routes []api.HTTPRoute
	for i := range 10 {
		routes = append(routes, api.HTTPRoute{Host: fmt.Sprintf("s%d.dev", i)})
	}
	snap := with(cluster(api.HTTPSettings{}, routes...), "s0.dev", api.CertificateState{PEM: []byte("x"), Issuer: api.LetsEncrypt, Tried: api.LetsEncrypt, NotAfter: now.Add(day), RenewAt: now})
	var p Planner
	var hosts []string
	for _, job := range p.Plan(snap, now, map[string]Stage{"s1.dev": Working, "s2.dev": Working, "s3.dev": Waiting}).Jobs {
		hosts = append(hosts, job.Host)
	}
	if diff := cmp.Diff([]string{"s4.dev", "s5.dev", "s6.dev"}, hosts); diff != "" {
		t.Errorf("orders (-want +got):\n%s", diff)
	}
	snap.Tasks = nil
	if jobs := p.Plan(snap, now, nil).Jobs; len(jobs) > 0 {
		t.Errorf("%d orders though no front door can answer the authority", len(jobs))
	}
}

// A certificate stays for some weeks after the last route with its name, and is used again if there is
// one in time. Other files are left alone.
func TestUnused(t *testing.T) {
	valid := api.CertificateState{PEM: []byte("x"), Issuer: api.LetsEncrypt, Tried: api.LetsEncrypt, NotAfter: now.Add(60 * day), RenewAt: now.Add(50 * day)}
	snap := with(cluster(api.HTTPSettings{}), "shop.dev", valid)
	snap = snap.With([]api.Change{Store(snap, api.ClassDoorKey, api.DoorKeyAccount, api.ACMEAccount{}, now), {File: &api.File{ID: "s", Class: api.ClassSecret, Name: "shop.dev"}}})
	id := FileID(api.ClassCertificate, "shop.dev")
	look := func(snap *api.Snapshot, at time.Time) (*api.Snapshot, Plan) {
		var p Planner
		plan := p.Plan(snap, at, nil)
		next := snap.With(plan.Changes)
		for _, file := range next.Files {
			file.Meta.Modified++ // as the store does
		}
		return next, plan
	}
	snap, plan := look(snap, now)
	if got := State(snap, "shop.dev").UnusedSince; !got.Equal(now) || !plan.Wake.Equal(now.Add(keepUnused)) {
		t.Errorf("unused since %s, wake at %s", got, plan.Wake)
	}
	if later, _ := look(snap, now.Add(keepUnused-time.Second)); later.Files[id] == nil {
		t.Error("the certificate was removed too early")
	}
	if later, _ := look(snap, now.Add(keepUnused)); later.Files[id] != nil || len(later.Files) != 2 {
		t.Errorf("%d files remain, want the others only", len(later.Files))
	}
	again := *snap
	again.Services = cluster(api.HTTPSettings{}, api.HTTPRoute{Host: "shop.dev"}).Services
	back, plan := look(&again, now.Add(day))
	if diff := cmp.Diff(valid, State(back, "shop.dev")); diff != "" || len(plan.Jobs) > 0 {
		t.Errorf("%d orders; the certificate in use again (-want +got):\n%s", len(plan.Jobs), diff)
	}
}

// A wildcard needs access to the zone. The problem goes away with its cause.
func TestWildcard(t *testing.T) {
	settings := api.HTTPSettings{}
	snap := cluster(settings, api.HTTPRoute{Host: "*.shop.dev"})
	var p Planner
	step := func(problem string, jobs int) {
		t.Helper()
		plan := p.Plan(snap, now, nil)
		snap = snap.With(plan.Changes)
		if got := State(snap, "*.shop.dev").Problem; !strings.Contains(got, problem) || len(plan.Jobs) != jobs {
			t.Errorf("problem %q with %d orders, want %q with %d", got, len(plan.Jobs), problem, jobs)
		}
		for _, file := range snap.Files {
			file.Meta.Modified++ // as the store does
		}
		if changes := p.Plan(snap, now, nil).Changes; len(changes) > 0 {
			t.Errorf("changes again: %v", changes)
		}
	}
	step("add the DNS provider", 0)
	snap.Cluster.HTTP = &api.HTTPSettings{DNS: []api.DNSAccount{{Zone: "other.dev"}, {Provider: "desec", Secret: "all"}, {Zone: "shop.dev", Provider: "desec", Secret: "dns"}}}
	step("orch secret create dns", 0)
	snap = snap.With([]api.Change{{File: &api.File{ID: "s", Class: api.ClassSecret, Name: "dns"}}})
	step("", 1)
}

// Names of the front door's own authority follow its replacement.
func TestIssue(t *testing.T) {
	snap := cluster(api.HTTPSettings{}, api.HTTPRoute{Host: "app.internal"})
	snap.Cluster.Authority.Certificate = make([]byte, 32)
	issue := func() int {
		var p Planner
		return len(p.Plan(snap, now, nil).Issue)
	}
	if issue() != 1 {
		t.Error("no certificate is issued")
	}
	authority, err := pki.NewDoorAuthority(rand.Reader, snap.Cluster, now)
	if err != nil {
		t.Fatal(err)
	}
	state := api.CertificateState{Authority: authority.ID()}
	Issued(&state, Name{"app.internal", api.IssuerCluster}, []byte("x"), &x509.Certificate{NotBefore: now, NotAfter: now.Add(90 * day)}, now.Add(60*day), now)
	snap = with(snap.With([]api.Change{Store(snap, api.ClassDoorKey, api.DoorKeyAuthority, authority, now)}), "app.internal", state)
	if issue() != 0 {
		t.Error("a certificate is issued again")
	}
	next := *snap.Cluster
	next.Authority.Certificate = make([]byte, 33)
	snap = snap.With([]api.Change{{Cluster: &next}})
	if issue() != 1 {
		t.Error("no certificate from the next authority")
	}
}

// A leader whose clock is ahead of the authority's does not order again and again. A later leader whose clock
// is right renews in time.
func TestClockAhead(t *testing.T) {
	name := Name{"shop.dev", api.LetsEncrypt}
	leaf := &x509.Certificate{NotBefore: now, NotAfter: now.Add(90 * day)}
	for _, ahead := range []time.Duration{0, 70 * day, 400 * day} {
		state, clock, renewAt := api.CertificateState{}, now.Add(ahead), now.Add(60*day)
		Issued(&state, name, []byte("x"), leaf, renewAt, clock)
		want := clock.Add(3 * day)
		if ahead == 0 {
			want = renewAt
		}
		snap := with(cluster(api.HTTPSettings{}, api.HTTPRoute{Host: name.Host}), name.Host, state)
		for at, want := range map[time.Time]time.Time{clock: want, now: renewAt} {
			var p Planner
			if plan := p.Plan(snap, at, nil); len(plan.Jobs) > 0 || !plan.Wake.Equal(want) {
				t.Errorf("clock ahead by %v, at %s: %d orders, the next at %s, want %s", ahead, at, len(plan.Jobs), plan.Wake, want)
			}
		}
	}
}

func TestFailed(t *testing.T) {
	for _, tt := range []struct {
		asked       bool
		first, last time.Duration
	}{{true, time.Minute, 6 * time.Hour}, {false, 20 * time.Second, 15 * time.Minute}} {
		s, pause := api.CertificateState{Order: "o"}, time.Duration(0)
		for i := range 12 {
			s = Failed(s, "shop.dev", Failure{Problem: "p", Asked: tt.asked}, now)
			next := s.RetryAt.Sub(now)
			if i == 0 && (next < tt.first || next > tt.first*5/4) || next > tt.last*5/4 || next < min(pause, tt.last) {
				t.Errorf("asked %v: a pause of %v after %v", tt.asked, next, pause)
			}
			pause = next
		}
		if pause < tt.last || s.Failures != 12 || s.Problem != "p" || s.Order != "o" {
			t.Errorf("asked %v: a pause of %v, and state %+v", tt.asked, pause, s)
		}
	}
	if afterRefusal.pause("a.dev", 3) == afterRefusal.pause("b.dev", 3) {
		t.Error("two names are tried at the same time")
	}
	s := Failed(api.CertificateState{Order: "o", OrderKey: []byte("k")}, "shop.dev", Failure{Until: now.Add(30 * time.Hour), Over: true}, now)
	if !s.RetryAt.Equal(now.Add(30*time.Hour)) || s.Order != "" || s.OrderKey != nil {
		t.Errorf("after a rate limit: %+v", s)
	}
}

func TestOwn(t *testing.T) {
	authority, err := pki.NewDoorAuthority(rand.Reader, &api.Cluster{ID: "c", Authority: api.Authority{Certificate: []byte("x")}}, now)
	if err != nil {
		t.Fatal(err)
	}
	bundle, _, err := pki.IssueHost(rand.Reader, &authority, "*.shop.dev", 90*day, now)
	if err != nil {
		t.Fatal(err)
	}
	snap := &api.Snapshot{Files: map[api.FileID]*api.File{
		"a": {ID: "a", Class: api.ClassSecret, Name: "good", Data: bundle},
		"b": {ID: "b", Class: api.ClassSecret, Name: "bad", Data: []byte("x")},
	}}
	for _, tt := range []struct {
		host, secret string
		at           time.Time
		want         string
	}{
		{"a.shop.dev", "good", now, ""},
		{"*.shop.dev", "good", now, ""},
		{"shop.dev", "good", now, "is not for shop.dev"},
		{"a.b.shop.dev", "good", now, "is not for a.b.shop.dev"},
		{"a.shop.dev", "good", now.Add(91 * day), "expired on 2030-04-02"},
		{"a.shop.dev", "good", now.Add(-day), "valid only from"},
		{"a.shop.dev", "bad", now, "chain and its private key as PEM"},
		{"a.shop.dev", "none", now, "orch secret create none"},
	} {
		got := ReadOwn(tt.secret, snap.FileByName(api.ClassSecret, tt.secret)).Problem(tt.host, tt.at)
		if tt.want == "" && got != "" || !strings.Contains(got, tt.want) {
			t.Errorf("%s with %q: %q, want %q", tt.host, tt.secret, got, tt.want)
		}
	}
}

// 5,000 certificates must not slow the leader down.
func BenchmarkPlan(b *testing.B) {
	var routes []api.HTTPRoute
	files := make(map[api.FileID]*api.File)
	data, err := json.Marshal(api.CertificateState{PEM: make([]byte, 4000), Issuer: api.LetsEncrypt, Tried: api.LetsEncrypt, RenewAt: now.Add(day)})
	if err != nil {
		b.Fatal(err)
	}
	for i := range 5000 {
		host := fmt.Sprintf("s%d.dev", i)
		routes = append(routes, api.HTTPRoute{Host: host})
		id := FileID(api.ClassCertificate, host)
		files[id] = &api.File{ID: id, Class: api.ClassCertificate, Name: host, Data: data}
	}
	snap := cluster(api.HTTPSettings{}, routes...)
	snap.Files = files
	var p Planner
	for b.Loop() {
		p.Plan(snap, now, nil)
	}
}

func TestRehearsalOrdersNothing(t *testing.T) {
	real := cluster(api.HTTPSettings{}, api.HTTPRoute{Host: "shop.dev"})
	rehearsal := real.With([]api.Change{{Record: &api.Record{Kind: api.Rehearsals.Name, ID: api.RehearsalName}}})
	want, got := new(Planner).Plan(real, now, nil), new(Planner).Plan(rehearsal, now, nil)
	if len(want.Jobs) != 1 || len(got.Jobs) != 0 || len(got.Issue) != 1 {
		t.Errorf("%d orders of the real cluster; the rehearsal has %d, and %d temporary certificates", len(want.Jobs), len(got.Jobs), len(got.Issue))
	}
}
