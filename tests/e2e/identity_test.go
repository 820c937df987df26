package e2e

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// The machine n3 gets the disk of the worker n2. Afterwards the only manager boots with a new address.
func TestIdentity(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Nodes: 3, Managers: 1, Datapath: lab.DatapathTC})
	if t.Run("cloned machine", c.testClone) {
		t.Run("new address", c.testNewAddress)
	}
}

// awaitInactive waits until info and doctor say why a machine takes no part.
func (c *cluster) awaitInactive(t *testing.T, node, why, do string) {
	t.Helper()
	c.saysWhy(t, node, why, []string{"info"}, []string{"doctor", "--all=false"})
	c.awaitFaults(t, node, "membership", "", finding{node, doctor.Fail, why, do, "a-machine-has-a-new-address-or-is-a-copy"})
}

// awaitAtItsAddress waits until a node is ready, and listed with the address that it has in the lab.
func (c *cluster) awaitAtItsAddress(t *testing.T, node string) {
	t.Helper()
	await(t, patience, node+" is ready at its address", func() error {
		nodes, err := c.nodes(t.Context(), "n1")
		if err == nil && !slices.ContainsFunc(nodes, func(n api.NodeEntry) bool {
			return n.Hostname == node && n.Addr == c.find(node).Addr && n.State == api.NodeReady
		}) {
			err = fmt.Errorf("the nodes are %+v", nodes)
		}
		return err
	})
}

func (c *cluster) testClone(t *testing.T) {
	const original, clone, reset = "n2", "n3", "`orch leave --force`"
	isCopy := fmt.Sprint("this machine is a copy of the node at ", c.find(original).Addr)
	disk, err := os.ReadFile(filepath.Join(c.find(original).StateDir, "node.json"))
	if err != nil {
		t.Fatal(err)
	}
	boot := func(disk []byte) {
		t.Helper()
		forNodes(t, c.StopDaemon, clone)
		if err := os.WriteFile(filepath.Join(c.find(clone).StateDir, "node.json"), disk, 0o600); err != nil {
			t.Fatal(err)
		}
		forNodes(t, c.Start, clone)
	}
	c.run(t, clone, "leave")

	forNodes(t, c.StopDaemon, original)
	boot(disk)
	c.awaitInactive(t, clone, "but other hardware", reset)
	forNodes(t, c.Start, original)
	c.awaitInactive(t, clone, isCopy, reset)
	c.awaitAtItsAddress(t, original)

	c.secret(t, "token", "planted-"+rand(t))
	c.deploy(t, steady, "v1")
	before := containerIDs(c.mustServe(t, steadyWeb))
	// Only the leader can tell a copy that has started at its own address before.
	boot(bytes.ReplaceAll(disk, []byte(c.find(original).Addr.String()), []byte(c.find(clone).Addr.String())))
	c.awaitInactive(t, clone, isCopy, reset)
	c.saysWhy(t, clone, isCopy, []string{"leave", "--purge"}, []string{"init"})
	if diff := cmp.Diff(before, containerIDs(c.mustServe(t, steadyWeb))); diff != "" {
		t.Errorf("the original's containers (-before +after):\n%s", diff)
	}

	c.run(t, "n1", "stack", "rm", steady) // the machines of a lab share one engine, in which the reset would find them
	c.settle(t)
	c.run(t, clone, "leave", "--force", "--purge")
	c.joinAs(t, clone, api.RoleWorker, "n1")
	c.awaitAtItsAddress(t, clone)
	c.awaitAtItsAddress(t, original)
}

func (c *cluster) testNewAddress(t *testing.T) {
	const node = "n1"
	from, to := c.find(node).Addr, netip.MustParseAddr("10.201.0.60")
	if err := c.Move(t.Context(), node, to); err != nil {
		t.Fatal(err)
	}
	c.find(node).Addr = from // for the daemon's flag
	forNodes(t, c.Start, node)
	c.awaitInactive(t, node, fmt.Sprintf("does not have the node's address %s, but has %s", from, to), fmt.Sprintf("`--advertise-addr %s`", to))
	forNodes(t, c.StopDaemon, node)
	c.find(node).Addr = to
	forNodes(t, c.Start, node)
	c.awaitAtItsAddress(t, node)
}
