package httpproxy

import (
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/wire"
)

func (f *front) statusFor(c *http.Client, forwardedFor string) int {
	f.t.Helper()
	req, _ := http.NewRequestWithContext(f.t.Context(), http.MethodGet, "https://example.com/", nil)
	req.Header.Set("X-Forwarded-For", forwardedFor)
	resp, err := c.Do(req)
	if err != nil {
		f.t.Fatal(err)
	}
	if body := bodyOf(f.t, resp); resp.StatusCode == http.StatusTooManyRequests && resp.Header.Get("Retry-After") == "" {
		f.t.Errorf("no Retry-After with %q", body)
	}
	return resp.StatusCode
}

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}

func TestRatesAndBlocks(t *testing.T) {
	two := api.Rate{Count: 2, Per: time.Hour}
	for name, test := range map[string]struct {
		edit    func(*api.DoorPlan)
		kept    bool     // all requests have one connection
		clients []string // by X-Forwarded-For
		want    []int
	}{
		"requests, with a forged header": {
			func(p *api.DoorPlan) { p.Routes[0].Rate = two }, true, []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}, []int{200, 200, 429},
		},
		"requests behind a proxy": {
			func(p *api.DoorPlan) { p.Routes[0].Rate, p.TrustedProxies = two, loopback }, true,
			[]string{"2001:db8::1", "2001:db8::2", "2001:db8::3", "2001:db8:0:1::1", "192.0.2.1"}, []int{200, 200, 429, 200, 200},
		},
		"new connections": {func(p *api.DoorPlan) { p.Routes[0].Connections = two }, false, []string{"", "", ""}, []int{200, 200, 429}},
		"one connection":  {func(p *api.DoorPlan) { p.Routes[0].Connections = two }, true, []string{"", "", ""}, []int{200, 200, 200}},
		"a proxy's connections": {
			func(p *api.DoorPlan) { p.Routes[0].Connections, p.TrustedProxies = two, loopback }, false, []string{"192.0.2.1", "192.0.2.1", "192.0.2.1"}, []int{200, 200, 200},
		},
		"blocks": {
			func(p *api.DoorPlan) {
				p.TrustedProxies, p.Blocked = loopback, []netip.Prefix{netip.MustParsePrefix("192.0.2.1/32"), netip.MustParsePrefix("2001:db8::/48")}
			}, true, []string{"192.0.2.1", "192.0.2.2", "2001:db8::9", "2001:db9::9", "192.0.2.2, 192.0.2.1"}, []int{403, 200, 403, 200, 403},
		},
	} {
		web := task(t, "web", named("web"))
		f, plan := start(t, web), planFor(web)
		test.edit(plan)
		f.apply(plan)
		var got []int
		client := f.client()
		for _, addr := range test.clients {
			got = append(got, f.statusFor(client, addr))
			f.apply(new(*plan)) // another plan does not refill the shares
			if !test.kept {
				client = f.client()
			}
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		f.apply(planFor(web))
		if status := f.statusFor(client, test.clients[0]); status != http.StatusOK {
			t.Errorf("%s: %d without the rule", name, status)
		}
	}
}

func TestSharesAreEarnedBack(t *testing.T) {
	var all shares
	rate, start := api.Rate{Count: 2, Per: time.Second}, time.Now()
	var got []time.Duration
	for _, ms := range []time.Duration{0, 0, 100, 500, 500, 5000, 5000, 5000} {
		got = append(got, all.take(share{}, rate, start.Add(ms*time.Millisecond))/time.Millisecond)
	}
	if diff := cmp.Diff([]time.Duration{0, 0, 400, 0, 500, 0, 0, 500}, got); diff != "" {
		t.Errorf("waits in ms (-want +got):\n%s", diff)
	}
	for i := range 3 * mostShares {
		all.take(share{client: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}), 32)}, rate, start)
		if len(all.used) > mostShares {
			t.Fatalf("%d clients are kept", len(all.used))
		}
	}
}

// The blocks go to a front door only when they change.
func TestBlocksAreSentOnce(t *testing.T) {
	none, some := &api.DoorPlan{}, &api.DoorPlan{Blocked: loopback}
	added, same, removed := wire.Diff(none, some), wire.Diff(some, some), wire.Diff(some, none)
	if added.Empty(none) || !same.Empty(some) || len(same.Plan.Blocked) > 0 || len(same.Apply(some).Blocked) != 1 || len(removed.Apply(some).Blocked) > 0 {
		t.Errorf("added %+v, same %+v, removed %+v", added, same, removed)
	}
}

// Many servers ignore the case of a path.
func TestCapitalsDoNotAvoidARate(t *testing.T) {
	web := task(t, "web", named("web"))
	f, plan := start(t, web), planFor(web)
	login := plan.Routes[0]
	login.Path, login.Rate = "/login", api.Rate{Count: 1, Per: time.Hour}
	plan.Routes = append([]api.DoorRoute{login}, plan.Routes...)
	f.apply(plan)
	if _, ambiguous := f.table.Load().find("example.com", "/LOGIN"); !ambiguous {
		t.Error("/LOGIN reaches the service without the rate of /login")
	}
}
