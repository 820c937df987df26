package e2e

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/lab"
)

const (
	steady     = "steady" // the stack
	steadyWeb  = "steady_web"
	steadyPort = 8085
	survivor   = "survivor" // the stack whose task runs on the manager that is left
)

// TestRecovery loses managers in increasingly severe ways while clients connect to tasks on
// a worker. Clients notice nothing, and no task is replaced.
func TestRecovery(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC, Nodes: 4, Managers: 3})
	c.secret(t, "token", "planted-"+rand(t))
	c.deploy(t, steady, "v1")
	for _, step := range []struct {
		name string
		run  func(*testing.T, *cluster)
	}{
		{"without a quorum", testWithoutQuorum},
		{"all managers move at once", testMoveAll}, // early, while all state is only in the logs
		{"a manager moves", testMove},
		{"a manager is replaced by another machine", testReplace},
		{"all managers restarted at once", testRestartedAtOnce},
		{"quorum lost, a survivor goes on", testRecover},
		{"the survivor is killed while it begins", testKilledInRecover},
		{"all managers lost, backup restored", testRestore},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			before := containerIDs(c.mustServe(t, steadyWeb))
			load, began := c.startLoad(t, []string{"n4"}, steadyPort), time.Now()
			step.run(t, c)
			await(t, patience, "the worker is back", func() error { return c.ready(t.Context(), "n1", "n4") })
			load.end()
			load.noFailures(t, "through the worker", began)
			if diff := cmp.Diff(before, containerIDs(c.mustServe(t, steadyWeb))); diff != "" {
				t.Errorf("containers (-before +after):\n%s\n%s", diff, c.run(t, "n1", "why", steadyWeb))
			}
			t.Logf("took %.1f s", time.Since(began).Seconds())
		})
		if !passed {
			return // managers may be missing, so the rest would tell nothing
		}
	}
}

// secret creates a secret in the cluster.
func (c *cluster) secret(t *testing.T, name, content string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	c.run(t, "n1", "secret", "create", name, path)
}

// ready checks that nodes are ready, according to one of them.
func (c *cluster) ready(ctx context.Context, asked string, names ...string) error {
	nodes, err := c.nodes(ctx, asked)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !slices.ContainsFunc(nodes, func(n api.NodeEntry) bool {
			return n.Hostname == name && n.State == api.NodeReady && (n.Role != api.RoleManager || n.Voter)
		}) {
			return fmt.Errorf("%s is not ready", name)
		}
	}
	return nil
}

// renew replaces a node's machine by an empty one at the same address.
func (c *cluster) renew(t *testing.T, node string) {
	t.Helper()
	if err := c.Kill(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"node.json", "raft", "images"} {
		if err := os.RemoveAll(filepath.Join(c.find(node).StateDir, name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Start(t.Context(), node); err != nil {
		t.Fatal(err)
	}
}

// given runs a command on a node with this standard input.
func (c *cluster) given(t *testing.T, node, input string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), c.orch, append([]string{"-H", "unix://" + c.find(node).Socket}, args...)...)
	cmd.Stdin = strings.NewReader(input + "\n")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// joinAs joins a node to the cluster through a manager.
func (c *cluster) joinAs(t *testing.T, node string, role api.Role, through string) {
	t.Helper()
	token := strings.TrimSpace(c.run(t, through, "join-token", "-q", string(role)))
	c.run(t, node, "join", token)
}

// testRestartedAtOnce kills all managers. They form the cluster again without help.
func testRestartedAtOnce(t *testing.T, c *cluster) {
	managers := []string{"n1", "n2", "n3"}
	for _, node := range managers {
		if err := c.KillDaemon(t.Context(), node); err != nil {
			t.Fatal(err)
		}
	}
	for _, node := range managers {
		if err := c.Start(t.Context(), node); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("all as before after %.1f s", c.settle(t).Seconds())
}

// testRecover loses two of three managers and recovers the third one alone. When the two
// return, they do not form a cluster, although they are a quorum of the old one.
func testRecover(t *testing.T, c *cluster) {
	c.deploy(t, survivor, "v1")
	before := containerIDs(c.mustServe(t, survivor+"_web"))
	defer c.run(t, "n1", "stack", "rm", survivor)
	if _, err := c.given(t, "n1", "", "cluster", "recover", "--yes"); err == nil {
		t.Fatal("recovered a cluster that has a quorum")
	}
	for _, node := range []string{"n2", "n3"} {
		if err := c.KillDaemon(t.Context(), node); err != nil {
			t.Fatal(err)
		}
	}
	await(t, patience, "n1 has noticed", func() error {
		out, err := c.given(t, "n1", "", "cluster", "recover")
		if err == nil || !strings.Contains(out, "give --yes") {
			return fmt.Errorf("it says %s", out)
		}
		says(t, out, []string{"Kept:", "Lost:", "n2", "n3"})
		return nil
	})
	c.readsWithoutQuorum(t, "n1")
	if out, err := c.given(t, "n4", "", "cluster", "recover", "--yes"); err == nil || !strings.Contains(out, "is a worker") {
		t.Errorf("recovered on a worker: %v\n%s", err, out)
	}
	says(t, c.run(t, "n1", "cluster", "recover", "--yes"), []string{"the only manager"})
	await(t, patience, "the worker has found it", func() error { return c.ready(t.Context(), "n1", "n4") })
	if diff := cmp.Diff(before, containerIDs(c.mustServe(t, survivor+"_web"))); diff != "" {
		t.Errorf("containers of the survivor's own task (-before +after):\n%s\n%s", diff, c.run(t, "n1", "why", survivor+"_web"))
	}
	c.run(t, "n1", "service", "scale", steadyWeb+"=3")
	c.run(t, "n1", "service", "scale", steadyWeb+"=2")
	c.leftBehind(t, "n2", "n3")
	c.makeNew(t, "n1", "n2", "n3")
}

// leftBehind starts managers of the old group, which notice that they were left behind.
func (c *cluster) leftBehind(t *testing.T, nodes ...string) {
	t.Helper()
	for _, node := range nodes {
		if err := c.Start(t.Context(), node); err != nil {
			t.Fatal(err)
		}
		await(t, patience, node+" knows that it was left behind", func() error {
			out, err := c.Orch(t.Context(), node, "info")
			if err != nil || !strings.Contains(string(out), "Left behind") {
				return fmt.Errorf("%v: %s", err, out)
			}
			return nil
		})
		if out, err := c.given(t, node, "", "node", "ls"); err == nil || !strings.Contains(out, "join it again") {
			t.Errorf("%s answers for a cluster: %v\n%s", node, err, out)
		}
	}
}

// testKilledInRecover kills the survivor after the new group is on its disk and before
// anything is written to it. The survivor is the only manager anyway, and others can join.
func testKilledInRecover(t *testing.T, c *cluster) {
	for _, node := range []string{"n1", "n2", "n3"} {
		if err := c.KillDaemon(t.Context(), node); err != nil {
			t.Fatal(err)
		}
	}
	beginAnew(t, c.find("n1"))
	if err := c.Start(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "the lost managers are members no more", func() error {
		nodes, err := c.nodes(t.Context(), "n1")
		if err == nil && len(nodes) != 2 {
			err = fmt.Errorf("%d nodes", len(nodes))
		}
		return err
	})
	c.leftBehind(t, "n2", "n3")
	c.makeNew(t, "n1", "n2", "n3")
}

// beginAnew applies the first step of `orch cluster recover` to a manager's files.
func beginAnew(t *testing.T, n *lab.Node) {
	t.Helper()
	file, dir := filepath.Join(n.StateDir, "node.json"), filepath.Join(n.StateDir, "raft")
	var id map[string]any
	data, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(data, &id)
	}
	if err != nil {
		t.Fatal(err)
	}
	keys, err := os.ReadFile(filepath.Join(dir, "keys.json"))
	if err != nil {
		t.Fatal(err)
	}
	ring, err := seal.DecodeRing(keys, nil, cryptorand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	addr := net.TCPAddrFromAddrPort(netip.AddrPortFrom(n.Addr, api.DefaultAPIPort))
	raft, err := consensus.New(consensus.Config{
		ID: api.NodeID(id["node"].(string)), Dir: dir, FSM: store.New(), Keys: ring, Log: slog.New(slog.DiscardHandler),
		Transport: consensus.NewStreamLayer(addr, func(context.Context, string) (net.Conn, error) { return nil, errors.New("the others are gone") }),
	})
	if err != nil {
		t.Fatal(err)
	}
	kept, err := raft.Recover(t.Context())
	if err := errors.Join(err, raft.Shutdown()); err != nil {
		t.Fatal(err)
	}
	id["begins"] = map[string]any{"before": id["epoch"], "last": kept.Last}
	id["epoch"] = time.Now().Unix()
	if data, err = json.Marshal(id); err == nil {
		err = os.WriteFile(file, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// readsWithoutQuorum reads from a manager without a quorum. It answers only requests for
// stale data.
func (c *cluster) readsWithoutQuorum(t *testing.T, node string) {
	t.Helper()
	says(t, c.run(t, node, "service", "ls", "--stale"), []string{steadyWeb})
	says(t, c.run(t, node, "user", "ls", "--stale"), []string{"ROLE"})
	says(t, c.run(t, node, "cluster", "inspect", "--stale"), []string{"Gossip key"})
	says(t, c.run(t, node, "rebalance", "--plan", "--stale"), []string{"WHY"})
	for _, args := range [][]string{{"service", "ls"}, {"service", "ls", "--consistent"}} {
		out, err := c.given(t, node, "", args...)
		if err == nil || !strings.Contains(out, "no quorum") || strings.Contains(out, steadyWeb) {
			t.Errorf("orch %s without a quorum: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	if out, err := c.given(t, node, "", "service", "ls", "--consistent", "--stale"); err == nil || !strings.Contains(out, "none of the others can be") {
		t.Errorf("both consistent and stale: %v\n%s", err, out)
	}
}

// makeNew lets nodes leave their old cluster and join as managers through another one.
func (c *cluster) makeNew(t *testing.T, through string, nodes ...string) {
	t.Helper()
	for _, node := range nodes {
		c.run(t, node, "leave", "--force")
		c.joinAs(t, node, api.RoleManager, through)
	}
	c.settle(t)
}

// move starts a node at another address.
func (c *cluster) move(t *testing.T, node, addr string) {
	t.Helper()
	if err := c.Kill(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	if err := c.Move(t.Context(), node, netip.MustParseAddr(addr)); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context(), node); err != nil {
		t.Fatal(err)
	}
}

// testMoveAll gives every manager a new address, so that they cannot find each other. One
// of them recovers alone. The worker, which knows none of the new addresses, finds it.
func testMoveAll(t *testing.T, c *cluster) {
	for i, node := range []string{"n1", "n2", "n3"} {
		c.move(t, node, fmt.Sprintf("10.201.0.%d", 70+i))
	}
	c.awaitOutput(t, "n1", []string{"to 10.201.0.70", "`orch cluster recover`"}, "info")
	await(t, patience, "n1 goes on alone", func() error {
		out, err := c.given(t, "n1", "", "cluster", "recover", "--yes")
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	took := await(t, patience, "the worker has found it", func() error { return c.ready(t.Context(), "n1", "n4") })
	t.Logf("the worker is back %.1f s after the recovery", took.Seconds())
	c.makeNew(t, "n1", "n2", "n3")
}

// testRestore destroys every manager and its disk. One machine gets an empty disk and the
// backup, and the others join it.
func testRestore(t *testing.T, c *cluster) {
	file := filepath.Join(t.TempDir(), "backup")
	says(t, c.run(t, "n2", "cluster", "backup", file), []string{"backup of cluster"})
	key := strings.TrimSpace(c.run(t, "n3", "cluster", "backup-key", "-q"))
	secrets := c.run(t, "n1", "secret", "ls", "-q")
	if out, err := c.given(t, "n1", key, "cluster", "restore", file); err == nil || !strings.Contains(out, "in a cluster already") {
		t.Errorf("restored on a manager: %v\n%s", err, out)
	}
	c.renew(t, "n1")
	if out, err := c.given(t, "n1", key, "cluster", "restore", file); err == nil || !strings.Contains(out, "managers that answer: ") {
		t.Errorf("restored beside a cluster that is alive: %v\n%s", err, out)
	}
	c.renew(t, "n2")
	c.renew(t, "n3")

	c.move(t, "n1", "10.201.0.80") // unknown to all nodes

	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	cut := filepath.Join(t.TempDir(), "cut")
	if err := os.WriteFile(cut, whole[:len(whole)-100], 0o600); err != nil {
		t.Fatal(err)
	}
	for name, bad := range map[string][3]string{
		"cut off":     {cut, key, "damaged or incomplete"},
		"another key": {file, "orchkey1-" + strings.Repeat("a", 52), "not the key"},
		"no key":      {file, "secret", "not a backup key"},
		"no backup":   {"testdata/steady.yaml", key, "not a backup"},
	} {
		if out, err := c.given(t, "n1", bad[1], "cluster", "restore", bad[0]); err == nil || !strings.Contains(out, bad[2]) {
			t.Errorf("restored, %s: %v\n%s", name, err, out)
		}
	}
	says(t, c.run(t, "n1", "info"), []string{"none: run orch init"})

	out, err := c.given(t, "n1", key, "cluster", "restore", file)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	says(t, out, []string{"the only manager of cluster", "2 nodes, 1 services"})
	took := await(t, patience, "the worker comes back by itself", func() error { return c.ready(t.Context(), "n1", "n4") })
	t.Logf("the worker is back %.1f s after the restore", took.Seconds())
	if now := c.run(t, "n1", "secret", "ls", "-q"); now != secrets {
		t.Errorf("secrets %q, and were %q", now, secrets)
	}
	c.joinAs(t, "n2", api.RoleManager, "n1")
	c.joinAs(t, "n3", api.RoleManager, "n2")
	c.settle(t)
	c.run(t, "n3", "service", "scale", steadyWeb+"=3")
	c.run(t, "n1", "service", "scale", steadyWeb+"=2")
}

// testMove gives a manager a new address, where the others find it.
func testMove(t *testing.T, c *cluster) {
	const node = "n2"
	from, to := c.find(node).Addr, netip.MustParseAddr("10.201.0.60")
	c.move(t, node, to.String())
	took := await(t, patience, "it is ready at its new address", func() error {
		nodes, err := c.nodes(t.Context(), "n1")
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if n.Hostname == node && (n.Addr != to || n.State != api.NodeReady || !n.Voter) {
				return fmt.Errorf("%s at %s is %s, voter: %v", node, n.Addr, n.State, n.Voter)
			}
		}
		return nil
	})
	t.Logf("the manager is ready at %s, and was at %s, after %.1f s", to, from, took.Seconds())
	// Without another manager, the quorum depends on the moved one.
	if err := c.Kill(t.Context(), "n3"); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "a write without the third manager", func() error {
		_, err := c.Orch(t.Context(), node, "node", "update", node, "--label-add", "moved=yes")
		return err
	})
	if err := c.Start(t.Context(), "n3"); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "all are back", func() error { return c.ready(t.Context(), node, "n1", "n2", "n3") })
	if got, err := c.outside().whoami(c.addr(node, steadyPort)); err != nil || got.Replica == "" {
		t.Errorf("through %s at its new address: %+v, %v", node, got, err)
	}
}

// testReplace loses a manager's machine and joins a new one.
func testReplace(t *testing.T, c *cluster) {
	const node = "n3"
	if err := c.Kill(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "the machine is known to be lost", func() error {
		nodes, err := c.nodes(t.Context(), "n1")
		if err == nil && !slices.ContainsFunc(nodes, func(n api.NodeEntry) bool { return n.Hostname == node && n.State == api.NodeDown }) {
			err = fmt.Errorf("%s is not down", node)
		}
		return err
	})
	c.run(t, "n1", "node", "rm", node)
	c.renew(t, node)
	c.joinAs(t, node, api.RoleManager, "n1")
	await(t, patience, "the new machine has a vote", func() error { return c.ready(t.Context(), "n2", "n1", "n2", "n3") })
	if nodes, err := c.nodes(t.Context(), "n2"); err != nil || len(nodes) != 4 {
		t.Errorf("%d nodes, %v", len(nodes), err)
	}
}
