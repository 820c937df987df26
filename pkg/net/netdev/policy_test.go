package netdev

import (
	"net/netip"
	"os/exec"
	"testing"
)

func routingRules(t *testing.T, ns string) (rules string) {
	t.Helper()
	in(t, ns, func() error {
		out, err := exec.Command("sh", "-ec", "ip -4 rule; ip -6 rule").Output()
		rules = string(out)
		return err
	})
	return rules
}

// A VPN's default route, in a table of its own, must not take the replies to tasks.
func TestTasksBesideAnotherRoutingTable(t *testing.T) {
	f, task := newFabric(t), newNS(t)
	f.attach(t, taskA, task, addrA)
	repair := func() {
		in(t, f.node, func() error {
			repaired, err := f.links.Repair()
			if repaired != nil {
				t.Errorf("repaired %q", repaired)
			}
			return err
		})
	}
	rules := func(change string) { sh(t, f.node, "ip -4 rule "+change+"; ip -6 rule "+change) }
	plain := routingRules(t, f.node)
	sh(t, f.node, "ip route add default via "+outsideAddr.String()+" table 52; ip -6 route add default via "+outsideAddr6.String()+" table 52")
	seen := map[netip.AddrPort]netip.Addr{netip.AddrPortFrom(farAddr, 8000): nodeAddr, netip.AddrPortFrom(farAddr6, 8000): nodeAddr6}
	for far := range seen {
		listen(t, f.outside, far)
	}
	for _, change := range []string{"add pref 5270 lookup 52", "add lookup 52"} { // the second one comes before all others
		rules(change)
		repair()
		for far, node := range seen {
			if got := seenAs(t, task, far); got != node.String() {
				t.Errorf("after %q, %s sees %s, want %s", change, far, got, node)
			}
		}
	}
	rules("del lookup 52")
	rules("del lookup 52")
	if repair(); routingRules(t, f.node) != plain {
		t.Errorf("a node with one table has these rules:\n%s", routingRules(t, f.node))
	}

	rules("add lookup 52")
	before := routingRules(t, f.node)
	repair()
	in(t, f.node, f.links.Purge)
	if after := routingRules(t, f.node); after != before {
		t.Errorf("rules after Purge:\n%s\nwant:\n%s", after, before)
	}
}

// systemd-networkd spares only the protocol kernel. `ip rule` does not show that one.
func TestRuleOfAnEarlierVersionIsReplaced(t *testing.T) {
	f := newFabric(t)
	sh(t, f.node, "ip rule add pref 5270 lookup 52")
	in(t, f.node, f.links.Setup)
	want := routingRules(t, f.node)
	sh(t, f.node, "ip rule del pref 5269 proto kernel\nip rule add pref 5269 to "+f.links.cfg.Pool.String()+" lookup main suppress_prefixlength 31 proto 111")
	in(t, f.node, f.links.Setup)
	if got := routingRules(t, f.node); got != want {
		t.Errorf("rules:\n%s\nwant:\n%s", got, want)
	}
}
