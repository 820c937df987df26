package netrules

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

func TestRememberedCallsUnderInternetAndLists(t *testing.T) {
	snap := must(deploy(cluster(), service("web"), service("db"))).After()
	partners := &network.AddressList{Ranges: []netip.Prefix{netip.MustParsePrefix("192.168.7.0/24")}}
	snap = snap.With(must(network.ListRecords.Put(snap, "partners", partners)))
	var calls []api.NetCall
	for _, text := range []string{
		"api.wordpress.org:443", "example.com:lookup", "198.51.100.7:443", "[2001:db8::7]:443", "192.168.7.1:22",
		"blog_db:443", "api.wordpress.org:80", "nas.internal:443", "169.254.169.254:443", "192.168.7.1:443", "192.168.8.1:22",
	} {
		calls = append(calls, api.NetCall{From: "blog_web", To: must(api.ParseTarget(text))})
	}
	snap = snap.With(must(learned.Put(snap, "blog_web", &calls)))

	web := service("web")
	web.Reach = &api.Reach{Targets: []api.Target{
		{Host: api.InternetHost, Internet: true, Ports: api.PortRange{First: 443, Last: 443, Protocol: api.TCP}},
		{Host: "list:partners", Ports: api.PortRange{First: 22, Last: 22, Protocol: api.TCP}},
	}}
	want := []string{"service blog_web: x-orch.reach refuses calls of the last week: " +
		"blog_db:443, api.wordpress.org:80, nas.internal:443, 169.254.169.254:443, 192.168.7.1:443, 192.168.8.1:22"}
	if diff := cmp.Diff(want, warnings(must(deploy(snap, web, service("db"))))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
