package httpproxy

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

type listed = map[api.ListName][]netip.Prefix

func rangesIn(text api.Sources) []netip.Prefix { return text.Ranges() }

// manyRanges returns 50,000 ranges with gaps between them, beginning with 198.18.0.0/32.
func manyRanges() (ranges []netip.Prefix) {
	for i := range 50_000 {
		ranges = append(ranges, netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 18 + byte(i>>15), byte(i >> 7), byte(i << 1)}), 32))
	}
	return ranges
}

func TestListsInRules(t *testing.T) {
	web := task(t, "web", named("web"))
	all := listed{"cdn": loopback, "country": manyRanges(), "office": rangesIn("192.0.2.0/28,2001:db8::/64")}
	once := api.Rate{Count: 1, Per: time.Hour}
	for name, test := range map[string]struct {
		edit    func(*api.DoorRoute)
		clients []string // by X-Forwarded-For, through a proxy in a trusted list
		want    []int
	}{
		"allow with a list": {
			func(r *api.DoorRoute) { r.AllowLists = []api.ListName{"country"} },
			[]string{"198.18.0.0", "198.18.0.1", "198.19.134.158", "198.19.134.160", "2001:db8::1", ""}, []int{200, 403, 200, 403, 403, 403},
		},
		"allow with lists and a range": {
			func(r *api.DoorRoute) {
				r.Allow, r.AllowLists = rangesIn("203.0.113.7"), []api.ListName{"country", "office"}
			},
			[]string{"203.0.113.7", "198.18.0.2", "2001:db8::1", "203.0.113.8"}, []int{200, 200, 200, 403},
		},
		"allow with a missing list": {func(r *api.DoorRoute) { r.AllowLists = []api.ListName{"gone"} }, []string{"192.0.2.1", ""}, []int{403, 403}},
		"via with a missing list":   {func(r *api.DoorRoute) { r.Via = "list:gone" }, []string{"192.0.2.1", ""}, []int{403, 403}},
		"via and allow": {
			func(r *api.DoorRoute) { r.Via, r.AllowLists = "list:cdn", []api.ListName{"office"} }, []string{"192.0.2.1", "203.0.113.7"}, []int{200, 403},
		},
		"via believes no header": {func(r *api.DoorRoute) { r.Via = "list:office" }, []string{"192.0.2.1"}, []int{403}},
		"exempt from a rate": {
			func(r *api.DoorRoute) { r.Rate, r.Exempt = once, "203.0.113.7/32,list:office" },
			[]string{"192.0.2.1", "192.0.2.1", "203.0.113.7", "203.0.113.7", "203.0.113.8", "203.0.113.8"}, []int{200, 200, 200, 200, 200, 429},
		},
		"exempt is not for a proxy's clients": {
			func(r *api.DoorRoute) { r.Rate, r.Exempt = once, "list:cdn" }, []string{"192.0.2.1", "192.0.2.1"}, []int{200, 429},
		},
	} {
		f, plan := start(t, web), planFor(web)
		plan.Lists, plan.TrustedLists = all, []api.ListName{"cdn"}
		test.edit(&plan.Routes[0])
		f.apply(plan)
		var got []int
		client := f.client()
		for _, addr := range test.clients {
			got = append(got, f.statusFor(client, addr))
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// A list's change applies to open connections, and needs no change of a route.
func TestChangedList(t *testing.T) {
	web := task(t, "web", named("web"))
	f, base := start(t, web), planFor(web)
	r := &base.Routes[0]
	r.AllowLists, r.Connections, r.Exempt = []api.ListName{"friends"}, api.Rate{Count: 1, Per: time.Hour}, "list:office"
	kept := f.client()
	for i, step := range []struct {
		lists  listed
		client *http.Client
		want   int
	}{
		{listed{"friends": loopback}, kept, 200},
		{listed{"friends": loopback}, f.client(), 429},
		{listed{"friends": loopback, "office": loopback}, f.client(), 200},
		{listed{"friends": rangesIn("192.0.2.0/24"), "office": loopback}, kept, 403},
		{listed{"friends": loopback}, f.client(), 429},
		{nil, kept, 403},
	} {
		plan := *base
		plan.Lists = step.lists
		f.apply(&plan)
		if got := f.statusFor(step.client, ""); got != step.want {
			t.Errorf("step %d, with %v: status %d, want %d", i, step.lists, got, step.want)
		}
	}
}

func TestLargeListIsIndexedOnceAndCostsNoAllocation(t *testing.T) {
	f, plan := start(t), planFor()
	plan.Lists, plan.TrustedLists, plan.Blocked = listed{"large": manyRanges()}, []api.ListName{"large"}, manyRanges()
	f.apply(plan)
	first, next := f.table.Load(), *plan
	next.Services, next.TrustedProxies = planFor(task(t, "web", named("web"))).Services, rangesIn("10.128.0.5")
	f.apply(&next)
	now := f.table.Load()
	if &now.lists["large"][0] != &first.lists["large"][0] || &now.blocked[0] != &first.blocked[0] {
		t.Error("a change of tasks has indexed a list again")
	}
	found := false
	if n := testing.AllocsPerRun(100, func() { found = now.trusts(addrOf("198.19.134.158:443")) }); n > 0 || !found {
		t.Errorf("a lookup has found the address: %v, with %v allocations", found, n)
	}
}

func BenchmarkLookupInALargeList(b *testing.B) {
	ranges, rule := manyRanges(), sourcesOf("list:large")
	all := lists{}.with(listed{"large": ranges})
	for i := 0; b.Loop(); i++ {
		rule.contain(ranges[i*7919%len(ranges)].Addr(), all)
	}
}

func TestViaWithEachVersionOfHTTP(t *testing.T) {
	web := task(t, "web", func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Header.Get("X-Forwarded-For")) })
	f := start(t, web)
	for via, want := range map[api.Sources]string{"127.0.0.0/8": "192.0.2.1", "192.0.2.1/32": "The address 127.0.0.1 may not connect to this service directly.\n"} {
		plan := planFor(web)
		plan.Routes[0].Via, plan.TrustedProxies = via, loopback
		f.apply(plan)
		for version, client := range f.versions() {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://example.com/", nil)
			req.Header.Set("X-Forwarded-For", "192.0.2.1")
			resp, err := client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			if got := bodyOf(t, resp); got != want {
				t.Errorf("%s with via %s: %q, want %q", version, via, got, want)
			}
		}
	}
}

func TestViaWithTheProxyProtocol(t *testing.T) {
	const cdn, visitor = "198.51.100.1", "203.0.113.7"
	web := task(t, "web", func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Header.Get("X-Forwarded-For")) })
	f := start(t, web)
	for name, test := range map[string]struct {
		via                 api.Sources
		source, claim, want string // want is empty for 403
	}{
		"a CDN before the load balancer":     {cdn + "/32", cdn, visitor, visitor},
		"a visitor at the load balancer":     {cdn + "/32", visitor, cdn, ""},
		"only the load balancer may connect": {"127.0.0.1/32", visitor, cdn, visitor},
	} {
		plan := planFor(web)
		plan.Routes[0].Via, plan.TrustedProxies = test.via, rangesIn("127.0.0.1,"+cdn)
		f.apply(plan)
		conn := connect(t, f.cfg.HTTPS.Addr().String())
		io.WriteString(conn, "PROXY TCP4 "+test.source+" 192.0.2.1 5000 443\r\n")
		secure := tls.Client(conn, &tls.Config{ServerName: "example.com", RootCAs: f.roots})
		status, seen := exchangeOn(t, secure, "GET / HTTP/1.1\r\nHost: example.com\r\nX-Forwarded-For: "+test.claim+"\r\n\r\n")
		if test.want == "" && status != http.StatusForbidden || test.want != "" && seen != test.want {
			t.Errorf("%s: status %d with %q, want the client %q", name, status, seen, test.want)
		}
	}
}

// A client outside via gets only what does not depend on the service.
func TestWhatViaLeavesOpen(t *testing.T) {
	web := task(t, "web", func(http.ResponseWriter, *http.Request) {
		t.Error("the service or its server of forward_auth was asked")
	})
	f, plan := start(t, web), planFor(web)
	r := &plan.Routes[0]
	r.Via, r.Redirect, plan.Thumbprint = "198.51.100.0/28", []string{"www.example.com"}, "print"
	r.ForwardAuth = &api.ForwardAuth{URL: "http://" + netip.AddrPortFrom(web.Addr, web.Ports[80]).String()}
	f.apply(plan)
	for url, want := range map[string]int{
		"https://example.com/": 403, "http://example.com/": 403, "https://www.example.com/": 308,
		"http://example.com/.well-known/acme-challenge/token": 200, "http://example.com" + api.DoorHealthPath: 200,
		"https://example.com/.well-known/acme-challenge/../../admin": 404,
	} {
		if got, _ := get(t, f.client(), url); got != want {
			t.Errorf("%s: status %d, want %d", url, got, want)
		}
	}
}
