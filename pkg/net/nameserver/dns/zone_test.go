package dns

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// sharedZone has two stacks of the same file, shop-a and shop-b. Each has a network of its own (1 and 2),
// and both are on the network 9, called proxy. The service api without a stack is there, too.
func sharedZone() *api.Zone {
	z := &api.Zone{
		Networks: map[string]uint32{"shop-a_default": 1, "shop-b_default": 2, "proxy": 9},
		Names:    map[uint32]map[string][]*api.Named{1: {}, 2: {}, 9: {}},
		Hosts:    map[uint32]map[string][]*api.Named{9: {}},
	}
	add := func(networks []uint32, n *api.Named, names ...string) {
		n.Service = api.ServiceID(n.Name)
		for _, number := range networks {
			for _, name := range append(names, n.Name) {
				z.Names[number][name] = append(z.Names[number][name], n)
			}
		}
	}
	at := func(last ...string) (addrs []netip.Addr) {
		for _, l := range last {
			addrs = append(addrs, netip.MustParseAddr("10.128.0."+l))
		}
		return addrs
	}
	add([]uint32{1, 9}, &api.Named{Name: "shop-a_api", Stack: "shop-a", Addrs: at("1"), Tasks: at("11")}, "api", "backend")
	add([]uint32{2, 9}, &api.Named{Name: "shop-b_api", Stack: "shop-b", Addrs: at("2"), Tasks: at("21", "22")}, "api", "backend", "only-b")
	add([]uint32{1, 9}, &api.Named{Name: "shop-a_idle", Stack: "shop-a"}, "idle") // as with dnsrr and no ready task
	add([]uint32{2, 9}, &api.Named{Name: "shop-b_idle", Stack: "shop-b", Addrs: at("3"), Tasks: at("31")}, "idle", "shop-a_api")
	add([]uint32{1}, &api.Named{Name: "shop-a_db1", Stack: "shop-a", Addrs: at("4")}, "db1", "db")
	add([]uint32{1}, &api.Named{Name: "shop-a_db2", Stack: "shop-a", Addrs: at("5")}, "db2", "db")
	add([]uint32{9}, &api.Named{Name: "plain", Addrs: at("6"), Tasks: at("61")})
	add([]uint32{9}, &api.Named{Name: "shop-b_plain", Stack: "shop-b", Addrs: at("7"), Tasks: at("71")}, "plain")
	z.Hosts[9]["broker"] = []*api.Named{{Stack: "shop-a", Addrs: at("81")}, {Stack: "shop-b", Addrs: at("82")}}
	z.Hosts[9]["only-b"] = []*api.Named{{Stack: "shop-a", Addrs: at("83")}}
	return z
}

// A name means the client's own stack's, then a service's full name, then everyone's.
func TestOwnNamesFirst(t *testing.T) {
	const self = "10.128.0.99"
	a := api.NameClient{Networks: []uint32{9, 1}, Stack: "shop-a"}
	b := api.NameClient{Networks: []uint32{2, 9}, Stack: "shop-b"}
	third, none := api.NameClient{Networks: []uint32{9}, Stack: "proxy"}, api.NameClient{Networks: []uint32{9}}
	linked := a
	linked.Links = map[string]string{"db": "shop-a_db2", "api": "shop-b_api"}
	alone := func(c api.NameClient, service api.ServiceID) api.NameClient { c.Alone = service; return c }
	for _, tt := range []struct {
		who    string
		client api.NameClient
		name   string
		want   string // the last bytes of the addresses; -: no such name
	}{
		{"shop-a", a, "api", "1"},
		{"shop-b", b, "api", "2"},
		{"shop-a", a, "tasks.api", "11"},
		{"shop-b", b, "tasks.api", "21 22"},
		{"shop-a", a, "backend", "1"},
		{"shop-a", a, "api.proxy", "1"},
		{"shop-b", b, "tasks.api.proxy", "21 22"},
		{"shop-a", a, "shop-b_api", "2"},
		{"shop-a", a, "tasks.shop-b_api", "21 22"},
		{"shop-a", a, "idle", ""},
		{"shop-a", a, "tasks.idle", ""},
		{"shop-a", a, "db", "4 5"},
		{"shop-a", a, "broker", "81"},
		{"shop-b", b, "broker", "82"},
		{"shop-a has only a host", a, "only-b", "83"},
		{"shop-b", b, "only-b", "2"},
		{"shop-a", a, "plain", "6"},
		{"shop-b", b, "plain", "7"},
		{"a service with links", linked, "db", "5"},
		{"a service with links", linked, "tasks.api", "21 22"},
		{"a service with links", linked, "backend", "1"},
		{"a third stack", third, "api", "1 2"},
		{"a third stack", third, "tasks.api", "11 21 22"},
		{"a third stack", third, "shop-a_api", "1"},
		{"a third stack", third, "plain", "6"},
		{"a third stack", third, "broker", "81 82"},
		{"a third stack", third, "only-b", "2"},
		{"a third stack", third, "db1", "-"},
		{"a service without a stack", none, "plain", "6"},
		{"a service without a stack", none, "api", "1 2"},

		{"the api itself", alone(a, "shop-a_api"), "api", "99"},
		{"the api itself", alone(a, "shop-a_api"), "shop-a_api", "99"},
		{"the api itself", alone(a, "shop-a_api"), "backend", "99"},
		{"the api itself", alone(a, "shop-a_api"), "api.proxy", "99"},
		{"the api itself", alone(a, "shop-a_api"), "tasks.api", "11"},
		{"the api itself", alone(a, "shop-a_api"), "shop-b_api", "2"},
		{"the idle service itself", alone(a, "shop-a_idle"), "idle", "99"},
		{"a member of a group with a common alias", alone(a, "shop-a_db1"), "db", "4 5"},
		{"a member of a group with a common alias", alone(a, "shop-a_db1"), "db1", "99"},
	} {
		got, found := lookup(sharedZone(), &tt.client, netip.MustParseAddr(self), tt.name)
		var last []string
		for _, addr := range got {
			last = append(last, strings.TrimPrefix(addr.String(), "10.128.0."))
		}
		slices.Sort(last)
		text := strings.Join(last, " ")
		if !found {
			text = "-"
		}
		if text != tt.want {
			t.Errorf("%s: %s is %q, want %q", tt.who, tt.name, text, tt.want)
		}
	}
}
