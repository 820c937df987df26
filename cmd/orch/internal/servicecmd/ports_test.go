package servicecmd

import (
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// Consecutive ports are printed as a range.
func TestPorts(t *testing.T) {
	port := func(published, target uint16, protocol api.Protocol) api.Port {
		return api.Port{Published: published, Target: target, Protocol: protocol}
	}
	local := port(82, 82, api.TCP)
	local.HostIP = netip.MustParseAddr("127.0.0.1")
	got := overview.Ports([]api.Port{
		port(80, 8080, api.TCP), port(81, 8081, api.TCP), local,
		port(10000, 10000, api.UDP), port(10001, 10001, api.UDP), port(10002, 10002, api.UDP), port(10003, 5, api.UDP), port(10004, 6, api.TCP),
	})

	want := "*:80-81->8080-8081/tcp, 127.0.0.1:82->82/tcp, *:10000-10002->10000-10002/udp, *:10003->5/udp, *:10004->6/tcp"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
