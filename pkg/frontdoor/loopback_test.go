package frontdoor

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestLocalhostAsProxy(t *testing.T) {
	snap := proxyState().With([]api.Change{{Node: &api.Node{ID: "n1", Addr: netip.MustParseAddr("192.0.2.1")}}})
	for proxies, want := range map[string]bool{
		"127.0.0.1,::1": true, "127.0.0.0/8,list:cdn": true, "127.0.0.1,192.0.2.1": false, "192.0.2.1": false, "list:cdn": false,
	} {
		_, warnings, err := trust(t, snap, proxies)
		if got := strings.Contains(strings.Join(warnings, "\n"), "the nodes have 192.0.2.1"); got != want || err != nil {
			t.Errorf("%s: %q, %v", proxies, warnings, err)
		}
	}
}

func TestLocalhostInARoute(t *testing.T) {
	for _, tt := range []struct {
		allow, via api.Sources
		proxies    string
		want       string
	}{
		{via: "127.0.0.1", want: "via lists only localhost"},
		{via: "127.0.0.1", proxies: "127.0.0.1", want: "via lists only localhost"},
		{via: "192.0.2.1", proxies: "192.0.2.1"},
		{allow: "127.0.0.1,::1", want: "allow lists only localhost"},
		{allow: "127.0.0.1,192.0.2.1"},
		{allow: "127.0.0.1", proxies: "list:cdn"}, // a proxy can name that client
	} {
		web := &api.Service{Spec: routed("shop_web", "shop.test")}
		web.Spec.HTTP[0].Allow, web.Spec.HTTP[0].Via = tt.allow.Ranges(), tt.via
		snap, _, _ := trust(t, proxyState(), tt.proxies)
		got := strings.Join(new(mismatchFinder).warnings(snap, []*api.Service{web}), "\n")
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%+v: %q", tt, got)
		}
	}
}
