package network

import (
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestListenersOnPublishedPorts(t *testing.T) {
	onAll := api.Port{Published: 8090, Target: 80, Protocol: api.TCP}
	at := func(addr string) api.Port {
		return api.Port{Published: 8090, Target: 80, Protocol: api.TCP, HostIP: ip(addr)}
	}
	hostPort := api.Port{Published: 8090, Target: 80, Protocol: api.TCP, Host: true}
	inNodesNetwork := func(service string, state api.TaskState) func(*api.Snapshot) {
		return func(view *api.Snapshot) {
			old := task("old", "web", "a", "", api.EndpointReady)
			old.ServiceName, old.Spec.NetworkMode, old.Status.State = service, api.NetworkHost, state
			view.Tasks[old.ID] = old
		}
	}
	for _, c := range []struct {
		name, listener string
		port           api.Port
		change         func(*api.Snapshot)
		hidden         bool
	}{
		{"all addresses", "0.0.0.0:8090", onAll, nil, true},
		{"both families", "[::]:8090", onAll, nil, true},
		{"a listener at one address", "192.0.2.30:8090", onAll, nil, true},
		{"another port", "0.0.0.0:8091", onAll, nil, false},
		{"a port of another protocol", "0.0.0.0:8090", api.Port{Published: 8090, Target: 80, Protocol: api.UDP}, nil, false},
		{"a port at this node's address", "0.0.0.0:8090", at("192.0.2.30"), nil, true},
		{"a port at another node's address", "0.0.0.0:8090", at("192.0.2.20"), nil, false},
		{"two addresses of this node", "192.0.2.31:8090", at("192.0.2.30"), nil, false},
		{"a host port", "0.0.0.0:8090", hostPort, nil, true},
		{"a host port of other nodes", "0.0.0.0:8090", hostPort, func(view *api.Snapshot) { delete(view.Tasks, "w1"); delete(view.Tasks, "w5") }, false},
		{"the service's own task", "0.0.0.0:8090", onAll, inNodesNetwork("blog_Web", api.TaskRunning), false},
		{"its own task has ended", "0.0.0.0:8090", onAll, inNodesNetwork("blog_Web", api.TaskFailed), true},
		{"another service's task", "0.0.0.0:8090", onAll, inNodesNetwork("blog_db", api.TaskRunning), true},
	} {
		view := blog()
		view.Services["web"].Ports = []api.Port{c.port}
		if c.change != nil {
			c.change(view)
		}
		plan := Plan(view, "a", nil, nil)
		listener := netip.MustParseAddrPort(c.listener)
		local := []netip.Prefix{netip.MustParsePrefix("192.0.2.30/31")}
		var got []netip.AddrPort
		for _, f := range NodePorts(view, &plan, local) {
			got = append(got, ListenersOn(f, &api.Listeners{Addrs: []netip.AddrPort{listener, listener}})...) // as with SO_REUSEPORT
		}
		isNamed := len(got) == 1 && got[0] == listener
		if (c.hidden && !isNamed) || (!c.hidden && got != nil) {
			t.Errorf("%s: got %v, want hidden: %v", c.name, got, c.hidden)
		}
	}
}

func TestIPv6Backends(t *testing.T) {
	for _, c := range []struct {
		name              string
		port              api.Port
		clientsHere, want bool
	}{
		{"all addresses", api.Port{}, false, true},
		{"an IPv4 address", api.Port{HostIP: ip("192.0.2.30")}, true, false},
		{"an IPv6 address", api.Port{HostIP: ip("2001:db8::20")}, false, true},
		{"only IPv4 clients", api.Port{Allow: "0.0.0.0/0"}, true, false},
		{"some IPv6 clients", api.Port{Allow: "192.0.2.0/24,2001:db8::/32"}, false, true},
		{"a list", api.Port{Allow: "list:office"}, false, true},
		{"a host port without IPv6", api.Port{Host: true}, false, false},
		{"a host port with IPv6", api.Port{Host: true}, true, true},
	} {
		view := blog()
		view.Nodes["b"].Info.Addrs = []netip.Addr{ip("2001:db8::20")}
		c.port.Published, c.port.Target, c.port.Protocol = 8081, 80, api.TCP
		view.Services["web"].Ports = []api.Port{c.port}
		plan := Plan(view, "a", nil, nil)
		got := IPv6Backends(&plan, c.clientsHere)
		if got[view.Tasks["w1"].Endpoint.Addr] != c.want || got[view.Tasks["d1"].Endpoint.Addr] {
			t.Errorf("%s: got %v, want the web task: %v, and never the database", c.name, got, c.want)
		}
	}
}
