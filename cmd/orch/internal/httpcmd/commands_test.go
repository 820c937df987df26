package httpcmd

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestDescribeRoutes(t *testing.T) {
	got := DescribeRoutes(&api.ServiceSpec{HTTP: []api.HTTPRoute{
		{Host: "a.example", Port: 80},
		{Host: "a.example", Path: "/admin", Port: 81, Allow: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}},
		{Host: "b.example"},
	}})
	want := []string{"https://a.example to port 80", "https://a.example/admin to port 81, only for 192.0.2.0/24", "https://b.example to the image's port"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
