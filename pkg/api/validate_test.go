package api

import (
	"net/netip"
	"strings"
	"testing"
)

func TestValidateNode(t *testing.T) {
	good := Node{ID: NodeID(strings.Repeat("a", IDLength)), Hostname: "web-1.example", Addr: netip.MustParseAddr("192.0.2.1"), APIPort: 2377, GossipPort: 7946}
	if err := good.Validate(); err != nil {
		t.Fatal(err)
	}
	bad := map[string]func(*Node){
		"no ID":               func(n *Node) { n.ID = "" },
		"path as ID":          func(n *Node) { n.ID = "../../../../../../etc/abcd" },
		"no hostname":         func(n *Node) { n.Hostname = "" },
		"escape in hostname":  func(n *Node) { n.Hostname = "a\x1b[2J" },
		"long hostname":       func(n *Node) { n.Hostname = strings.Repeat("a", 300) },
		"no address":          func(n *Node) { n.Addr = netip.Addr{} },
		"unspecified address": func(n *Node) { n.Addr = netip.IPv4Unspecified() },
		"IPv6":                func(n *Node) { n.Addr = netip.IPv6Loopback() },
		"no gossip port":      func(n *Node) { n.GossipPort = 0 },
	}
	for name, edit := range bad {
		n := good
		edit(&n)
		if err := n.Validate(); CodeOf(err) != CodeInvalid {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestValidateNetworks(t *testing.T) {
	for name, test := range map[string]struct {
		networks []string
		want     string
	}{
		"two":      {[]string{"a", "Any.Name"}, ""},
		"twice":    {[]string{"a", "b", "a"}, "network a is declared twice"},
		"no name":  {[]string{""}, `network "": use a name of 1 to 255 bytes`},
		"too long": {[]string{strings.Repeat("x", 256)}, "use a name of 1 to 255 bytes"},
		"longest":  {[]string{strings.Repeat("x", 255)}, ""},
	} {
		req := DeployRequest{Stack: "blog", Services: []ServiceSpec{{Name: "blog_web", Mode: ModeReplicated, Task: TaskSpec{Image: "i"}}}}
		for _, n := range test.networks {
			req.Networks = append(req.Networks, NetworkSpec{Name: n})
		}
		if err := req.Validate(); (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}

func TestValidateServiceNames(t *testing.T) {
	for want, names := range map[string][]string{
		"":                    {"blog_web", "blog_api.v1", "blog_a-b.c_d.e"},
		"is declared twice":   {"blog_web", "blog_Web"}, // equal in DNS
		`"blog_api..v1": use`: {"blog_api..v1"},         // not a name in DNS
		`"blog_api.": use`:    {"blog_api."},
		`"blog_api-": use`:    {"blog_api-"},
		"a shorter name":      {"blog_" + strings.Repeat("x", 59)},
	} {
		req := DeployRequest{Stack: "blog"}
		for _, name := range append(names, "blog_phpMyAdmin") {
			req.Services = append(req.Services, ServiceSpec{Name: name, Mode: ModeReplicated, Task: TaskSpec{Image: "i"}})
		}
		if err := req.Validate(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", names, err, want)
		}
	}
}

// Of several problems, the error always names the same one.
func TestUpdateProblemsAreOrdered(t *testing.T) {
	spec := ServiceSpec{Name: "blog_web", Update: UpdateConfig{Parallelism: -1}, Rollback: UpdateConfig{Parallelism: -1}}
	for range 20 {
		if err := spec.ValidateUpdates(); err == nil || !strings.Contains(err.Error(), "blog_web, update:") {
			t.Fatal(err)
		}
	}
}
