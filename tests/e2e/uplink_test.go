package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/lab"
)

// A node's address may move to another device while the daemon runs, for instance if a bond
// is recreated or the uplink joins a bridge. The daemon then exits, so that its supervisor
// restarts it. If the address does not exist yet, the daemon waits.
func TestUplinkReplaced(t *testing.T) {
	t.Parallel()
	const node = "n1"
	c := newCluster(t, lab.Options{Nodes: 1, Datapath: lab.DatapathTC})
	c.deploy(t, probes, "v1")
	c.settle(t)
	addr := c.find(node).Addr
	ip := func(commands string) { t.Helper(); ipIn(t, c.NamespaceName(node), commands) }
	ip(fmt.Sprintf("link add br0 type bridge\nlink set eth0 master br0\nlink set br0 up\naddr del %s/24 dev eth0\naddr add %[1]s/24 dev br0\n", addr))
	await(t, patience, "the daemon ends", func() error {
		if status := c.Status(c.find(node)); status.State != lab.StateFailed {
			return fmt.Errorf("it is %s", status.State)
		}
		return nil
	})
	ip(fmt.Sprintf("addr del %s/24 dev br0\n", addr))
	if err := c.Start(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "the daemon says what it waits for", func() error {
		log, err := os.ReadFile(c.find(node).Log())
		if err == nil && !strings.Contains(string(log), "this node waits, because this machine does not have the node's address") {
			err = errors.New("nothing of it is in its log")
		}
		return err
	})
	ip(fmt.Sprintf("addr add %s/24 dev br0\nroute add default via %s\n", addr, lab.ClientAddr))
	await(t, patience, "the node answers by the other device", func() error {
		nodes, err := c.nodes(t.Context(), node)
		if err == nil && !strings.HasSuffix(nodes[0].Info.Datapath, "on br0") {
			err = fmt.Errorf("it has the data path %q", nodes[0].Info.Datapath)
		}
		return err
	})
	if _, err := c.outside().whoami(c.addr(node, probePort)); err != nil {
		t.Error(err)
	}
}

// ipIn runs ip commands, one per line, in a namespace.
func ipIn(t *testing.T, namespace, commands string) {
	t.Helper()
	cmd := exec.Command("ip", "-n", namespace, "-batch", "-")
	cmd.Stdin = strings.NewReader(commands)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// Clients connect through a device that a node gets while its daemon runs. They reach tasks
// on any node, which see the clients' addresses.
func TestAnotherEntrance(t *testing.T) {
	t.Parallel()
	const node, at, client = "n1", "203.0.113.1", "203.0.113.100"
	c := newCluster(t, lab.Options{Nodes: 2, Managers: 1})
	c.deploy(t, probes, "v1")
	c.settle(t)
	from := c.beside(t, node, at, client)
	answering := make(map[string]bool)
	await(t, patience, "all replicas answer", func() error {
		id, err := from.whoami(fmt.Sprintf("%s:%d", at, probePort))
		if err != nil {
			return err
		}
		if !strings.HasPrefix(id.Client, client) {
			return fmt.Errorf("a task sees %s", id.Client)
		}
		answering[id.Replica] = true
		if len(answering) < 2 {
			return fmt.Errorf("these have: %v", answering)
		}
		return nil
	})
}

// beside gives a node a further card with the address at, and returns a client behind it.
func (c *cluster) beside(t *testing.T, node, at, client string) vantage {
	t.Helper()
	beside := c.NamespaceName(node) + "-beside"
	if out, err := exec.Command("ip", "netns", "add", beside).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("ip", "netns", "del", beside).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	ipIn(t, c.NamespaceName(node), fmt.Sprintf("link add side0 type veth peer name eth0 netns %s\naddr add %s/24 dev side0\nlink set side0 up\n", beside, at))
	ipIn(t, beside, fmt.Sprintf("addr add %s/24 dev eth0\nlink set eth0 up\n", client))
	return vantage{netns: filepath.Join("/run/netns", beside)}
}
