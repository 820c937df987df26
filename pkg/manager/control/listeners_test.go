package control

import (
	"cmp"
	"net/netip"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A service cannot publish a port on which a node's process listens, such as an SSH server. It
// keeps ports that it has already published.
func TestPortsOfProcesses(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2)
	deploy := func(p api.Port) error {
		p.Target, p.Protocol = 80, cmp.Or(p.Protocol, api.TCP)
		git := spec("blog_git")
		git.Ports = []api.Port{p}
		_, err := rpc.Do(deadline(t), g.leader(t).client, api.CallDeploy, &api.DeployRequest{
			Stack: "blog", Resolve: api.ResolveNever, Services: []api.ServiceSpec{git}, Networks: []api.NetworkSpec{{Name: "blog_default"}}})
		return err
	}
	second := g.managers[1]
	second.ports.Store(netip.MustParseAddrPort("[::]:22"), true)
	second.ports.Store(netip.MustParseAddrPort("192.0.2.7:5432"), true)
	second.ports.Store(netip.MustParseAddrPort("0.0.0.0:51820"), api.UDP)
	for _, p := range []api.Port{{Published: 22}, {Published: 51820, Protocol: api.UDP}, {Published: 5432}, {Published: 22, HostIP: netip.MustParseAddr("192.0.2.1")},
		{Published: 5432, HostIP: netip.MustParseAddr("::ffff:192.0.2.7")}, {Published: 5432, HostIP: netip.MustParseAddr("::ffff:0.0.0.0")}} {
		if err := deploy(p); api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), "is taken on m1: a process there listens on it") {
			t.Errorf("%+v: %v", p, err)
		}
	}
	for _, p := range []api.Port{{Published: 5432, HostIP: netip.MustParseAddr("192.0.2.1")}, {Published: 51820}, {Published: 22, Protocol: api.UDP}, {Published: 2222}} {
		if err := deploy(p); err != nil {
			t.Errorf("%+v: %v", p, err)
		}
	}
	second.ports.Store(netip.MustParseAddrPort("[::]:443"), true)
	_, err := features().Preflight(deadline(t), g.leader(t).Manager, &api.DeployRequest{Services: []api.ServiceSpec{routed("blog_web", "a.test")}})
	if err == nil || !strings.HasPrefix(err.Error(), "port 443/tcp is taken on m1: ") || !strings.Contains(err.Error(), "host names (x-orch.http) need the port on all nodes") {
		t.Errorf("the front door's port: %v", err)
	}
	second.ports.Store(netip.MustParseAddrPort("[::]:2222"), true)
	if err := deploy(api.Port{Published: 2222}); err != nil {
		t.Errorf("published already: %v", err)
	}
}
