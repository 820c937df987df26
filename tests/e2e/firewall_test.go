package e2e

import (
	"context"
	"fmt"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// testFirewalls lets a node join through a manager whose firewall is closed, and then with a closed
// firewall of its own. Both times the output has the command that opens it. Published ports answer
// through the node anyway.
func testFirewalls(t *testing.T, c *cluster) {
	const manager = "n1"
	node := c.withoutVolumes(t, manager)
	c.run(t, node, "leave")
	// A token has the address of the leader, and an election can make any manager the leader.
	token, err := pki.ParseToken(c.run(t, manager, "join-token", "worker", "-q"))
	if err != nil {
		t.Fatal(err)
	}
	token.Addr = c.addr(manager, api.DefaultAPIPort)
	rules := fmt.Sprintf("table inet closed { chain input { type filter hook input priority 0; ip saddr %s tcp dport 2377 reject with icmpx admin-prohibited; }; }", c.find(node).Addr)
	open := c.firewall(t, manager, "nft", rules)
	_, err = c.Orch(t.Context(), node, "join", token.String())
	says(t, fmt.Sprint(err), []string{"no answer on port 2377/tcp", "`ufw allow 2377/tcp`", "`orch doctor` names the rule"})
	open()

	open = c.firewall(t, node, "iptables-restore", "../../pkg/net/firewall/testdata/ufw.iptables")
	out, err := c.given(t, node, "", "join", token.String())
	if err != nil {
		t.Fatalf("join: %v\n%s", err, out)
	}
	says(t, out, []string{"joined the cluster as a worker", "ufw allow 2377,7946/tcp && ufw allow 7946/udp"})
	await(t, patience, "the published port answers through "+node, func() error {
		_, err := c.outside().whoami(c.addr(node, blogPort))
		return err
	})
	found := make(map[string]bool)
	for _, f := range examineFrom(t, c, node) {
		if f.Node == node && f.Level == doctor.Fail {
			found[f.Check] = true
		}
	}
	if !found["firewall"] || found["forwarding"] { // tasks pass ufw's default policy
		t.Errorf("orch doctor finds of %s: %v", node, found)
	}
	open()
	c.run(t, manager, "node", "promote", node)
	c.settle(t)
}

// firewall runs a command that loads rules on a node. open removes them, at the latest when the test
// ends.
func (c *cluster) firewall(t *testing.T, node string, load ...string) (open func()) {
	t.Helper()
	if _, err := c.Exec(t.Context(), node, load...); err != nil {
		t.Fatal(err)
	}
	open = func() {
		for _, table := range []string{"inet closed", "ip filter"} {
			_, _ = c.Exec(context.Background(), node, "nft", "delete table "+table)
		}
	}
	t.Cleanup(open)
	return open
}
