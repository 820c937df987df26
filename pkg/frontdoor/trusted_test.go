package frontdoor

import (
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// proxyState has the service tun_tunnel, services without addresses, and the lists cdn, empty and all.
func proxyState() *api.Snapshot {
	snap := state()
	snap.Cluster.LeaseTimeout, snap.Cluster.CertificateLife = api.MaxLease, api.MaxCertificateLife
	for name, mode := range map[string]api.NetworkMode{"tunnel": "", "host": api.NetworkHost, "sidecar": "service:tun_tunnel"} {
		svc := &api.Service{ID: api.ServiceID(name), Stack: "tun", Spec: spec("tun_" + name)}
		svc.Spec.Task.NetworkMode = mode
		snap = snap.With([]api.Change{{Service: svc}})
	}
	for name, ranges := range map[string]api.Sources{"cdn": "198.51.100.0/28", "empty": "", "all": "0.0.0.0/0"} {
		snap = snap.With(must(network.ListRecords.Put(snap, name, &network.AddressList{Ranges: ranges.Ranges()})))
	}
	return snap
}

// trust does what `orch cluster update --trusted-proxies` does.
func trust(t *testing.T, snap *api.Snapshot, proxies string) (_ *api.Snapshot, warnings []string, _ error) {
	t.Helper()
	req := &api.HTTPChange{TrustedProxies: &[]netip.Prefix{}}
	var names []string
	for _, text := range strings.FieldsFunc(proxies, func(c rune) bool { return c == ',' }) {
		if r, err := api.ParseClients(text); err == nil {
			*req.TrustedProxies = append(*req.TrustedProxies, r)
		} else {
			names, req.NamedProxies = append(names, text), &names
		}
	}
	next := *snap.Cluster
	warnings, err := must(configure(t.Context(), &feature.Manager{}, &api.UpdateClusterRequest{HTTP: req}))(snap, &next)
	return snap.With([]api.Change{{Cluster: &next}}), warnings, err
}

func TestNamedProxies(t *testing.T) {
	snap := proxyState()
	for proxies, want := range map[string]string{
		"tunnel": "no service has this name", "proxy.example.com": "neither an address", "list:CDN": "cannot name a list",
		"tun_host": "network_mode: host", "tun_sidecar": "name tun_tunnel",
	} {
		if _, _, err := trust(t, snap, proxies); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", proxies, err, want)
		}
	}
	for _, step := range []struct {
		proxies string
		want    *api.HTTPSettings
	}{
		{"tun_tunnel,list:cdn,tun_tunnel", &api.HTTPSettings{TrustedLists: []api.ListName{"cdn"}, TrustedServices: []api.ServiceID{"tunnel"}}},
		{"192.0.2.7", &api.HTTPSettings{TrustedProxies: api.Sources("192.0.2.7").Ranges()}}, // as an older client sends it
		{"tun_tunnel", &api.HTTPSettings{TrustedServices: []api.ServiceID{"tunnel"}}},
		{"", nil},
	} {
		next, warnings, err := trust(t, snap, step.proxies)
		if diff := cmp.Diff(step.want, next.Cluster.HTTP, cmpopts.EquateComparable(netip.Prefix{})); diff != "" || warnings != nil || err != nil {
			t.Errorf("%q: %v, warnings %q (-want +got):\n%s", step.proxies, err, warnings, diff)
		}
		snap = next
	}
}

func TestWarningsAboutTrust(t *testing.T) {
	snap := proxyState()
	snap.Cluster.Users = []api.User{{Name: "admin"}, {Name: "blogger", Scope: &api.Scope{Stacks: []string{"blog"}}}, {Name: "ci", Scope: &api.Scope{Stacks: []string{"tun"}}}}
	for proxies, want := range map[string]string{"tun_tunnel": "the deployer ci may change tun_tunnel", "list:all": "every client can claim any address"} {
		if _, warnings, err := trust(t, snap, proxies); err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], want) {
			t.Errorf("%s: %v, warnings %q, want %q", proxies, err, warnings, want)
		}
	}
}

func TestTrustEndsWithTheService(t *testing.T) {
	snap, _, err := trust(t, proxyState(), "tun_tunnel")
	if changes := forgetRemovedProxies(snap); err != nil || changes != nil {
		t.Fatalf("while the service exists: %v, %+v", err, changes)
	}
	tunnel, onHost := snap.Services["tunnel"], *snap.Services["tunnel"]
	onHost.Spec.Task.NetworkMode = api.NetworkHost
	removal := api.Change{Service: tunnel, Delete: true}
	for want, c := range map[string]api.Change{"tun_tunnel is no trusted proxy any more": removal, "stops trusting service tun_tunnel": {Service: &onHost}} {
		edit := change.Func(func(p *change.Plan) error { p.Add(c); return nil })
		p := must(change.Make(change.Input{Snapshot: snap, Now: t0, NewID: func() string { return "new" }, Checks: []change.Check{check}}, edit))
		if !strings.Contains(warnings(p), want) {
			t.Errorf("warnings %q, want %q", warnings(p), want)
		}
	}
	snap = snap.With([]api.Change{removal, {Service: &api.Service{ID: "later", Spec: tunnel.Spec}}})
	changes, _ := New(Config{}).Plan(snap, t0, nil)
	if settings := snap.With(changes).Cluster.HTTP; settings != nil {
		t.Errorf("after the removal, the settings are %+v", settings)
	}
}

// Each mismatch is named by the deploy, by `orch cluster update`, and as a problem.
func TestMismatches(t *testing.T) {
	const (
		onlyProxies = "allow lists only trusted proxies"
		noProxy     = "via lists no trusted proxy"
	)
	for _, tt := range []struct {
		allow, via api.Sources
		label      string
		proxies    string
		why, do    string
	}{
		{allow: "198.51.100.0/28"},
		{allow: "198.51.100.0/28", proxies: "198.51.100.0/28", why: onlyProxies, do: "write via in place of allow"},
		{allow: "list:cdn", proxies: "198.51.100.0/24", why: onlyProxies, do: "write via in place of allow"},
		{allow: "198.51.100.1", label: "traefik.http.middlewares.cdn.ipAllowList.sourceRange", proxies: "list:cdn", why: onlyProxies, do: "x-orch.http, with the ranges in via"},
		{allow: "198.51.100.0/24", proxies: "list:cdn"},
		{allow: "192.0.2.7/32,list:cdn", proxies: "list:cdn"},
		{allow: "list:empty", proxies: "list:cdn"},
		{allow: "10.8.0.0/24", proxies: "10.0.0.0/8"}, // a VPN's users, and a load balancer somewhere in the network
		{allow: "10.0.0.5", proxies: "10.0.0.0/8", why: onlyProxies, do: "write via in place of allow"},
		{allow: "10.0.0.0/24", proxies: "10.0.0.0/24", why: onlyProxies, do: "write via in place of allow"},
		{via: "list:cdn", why: noProxy, do: "`orch cluster update --trusted-proxies list:cdn`"},
		{via: "list:cdn", proxies: "192.0.2.7", why: noProxy, do: "adds list:cdn to the trusted proxies"},
		{via: "list:cdn", proxies: "tun_tunnel", why: noProxy, do: "adds list:cdn to the trusted proxies"},
		{via: "192.0.2.7/32,list:cdn", proxies: "list:cdn"},
		{via: "list:empty"},
		{via: api.DefaultPool, why: noProxy, do: "--trusted-proxies SERVICE`"},
		{via: api.DefaultPool, proxies: "tun_tunnel"},
	} {
		web := routed("shop_web", "shop.test")
		web.HTTP[0].Allow, web.HTTP[0].AllowLists, web.HTTP[0].Via = tt.allow.Ranges(), tt.allow.Lists(), tt.via
		if tt.label != "" {
			web.Task.Labels = map[string]string{tt.label: string(tt.allow)}
		}
		before, _, _ := trust(t, proxyState(), tt.proxies)
		p := must(planDeploy(before, &api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{web}}))
		snap, atUpdate, _ := trust(t, p.After(), tt.proxies)
		svc := snap.ServiceByName("shop_web")
		door := &api.Service{ID: "door", Spec: api.ServiceSpec{Name: api.DoorServiceName}}
		ready := api.Endpoint{State: api.EndpointReady}
		snap = snap.With([]api.Change{{Service: door}, {Task: &api.Task{ID: "a", ServiceID: door.ID, Endpoint: ready}}, {Task: &api.Task{ID: "b", ServiceID: svc.ID, Endpoint: ready}}})
		var found []string
		for _, problem := range New(Config{}).Problems(snap, t0) {
			found = append(found, problem.Why+problem.Do)
		}
		for where, texts := range map[string][]string{"deploy": {warnings(p)}, "cluster update": atUpdate, "problems": found} {
			text := strings.Join(texts, "\n")
			named := strings.Contains(text, onlyProxies) || strings.Contains(text, noProxy)
			if named != (tt.why != "") || !strings.Contains(text, tt.why) || !strings.Contains(text, tt.do) {
				t.Errorf("%+v: %s says %q", tt, where, text)
			}
		}
	}
}

// Each listing of services looks for mismatches, so that must not copy a list for each route.
func TestMismatchesCopyNoList(t *testing.T) {
	const size, routes = 1 << 13, 50
	country := &network.AddressList{}
	for i := range size {
		country.Ranges = append(country.Ranges, netip.PrefixFrom(netip.AddrFrom4([4]byte{100, byte(i >> 8), byte(i), 0}), 24))
	}
	snap := proxyState()
	snap = snap.With(must(network.ListRecords.Put(snap, "country", country)))
	web := &api.Service{Spec: routed("web", "a.test")}
	web.Spec.HTTP[0].AllowLists = []api.ListName{"country"}
	services := slices.Repeat([]*api.Service{web}, routes)

	var finder mismatchFinder
	var before, after runtime.MemStats
	finder.find(snap, services)
	runtime.ReadMemStats(&before)
	finder.find(snap, services)
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > size*routes {
		t.Errorf("a search has allocated %d bytes", used)
	}
}
