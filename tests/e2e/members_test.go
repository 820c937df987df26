package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// testRoles promotes and demotes nodes, including the leader, while clients connect. Only
// the list of nodes changes.
func testRoles(t *testing.T, c *cluster) {
	before := c.mustServe(t, "probe_echo")
	began := time.Now()
	load := c.startLoad(t, c.names(), probePort)

	demoted := c.leader(t, "n1")
	left := c.names(demoted)
	kept := c.shows(t, demoted)
	if status := c.askAs(t, kept, left[0], api.CallNetDrops.Path); status != http.StatusOK {
		t.Errorf("a manager asks another node: %d", status)
	}
	says(t, c.run(t, left[0], "node", "demote", demoted), []string{demoted + " is a worker"})
	await(t, patience, "it is a worker", func() error { return isWorker(t, c, demoted) })
	for procedure, p := range api.Procedures {
		if p.By != api.ByNode || !p.Access.ManagersOnly() {
			continue
		}
		if status := c.askAs(t, kept, left[0], procedure); status != http.StatusForbidden {
			t.Errorf("who was a manager asks another node for %s by the certificate of then: %d", procedure, status)
		}
	}
	says(t, c.run(t, left[0], "info"), []string{"2, quorum 2, failures tolerated 0", "use an odd number"})

	// The restarted node knows the current managers.
	restart(t, c, demoted)

	says(t, c.run(t, left[0], "node", "promote", demoted), []string{demoted + " is a manager"})
	c.settle(t)
	says(t, c.run(t, demoted, "info"), []string{"3, quorum 2, failures tolerated 1"})
	load.end()
	load.noFailures(t, "through all nodes", began)
	c.stillServe(t, "probe_echo", before)
	undoDemotion(t, c)
	refuseDemotion(t, c)
}

// shows returns a node's current certificate.
func (c *cluster) shows(t *testing.T, node string) *tls.Certificate {
	t.Helper()
	var id struct {
		Key, Certificate []byte
		Chain            [][]byte
	}
	data, err := os.ReadFile(filepath.Join(c.find(node).StateDir, "node.json"))
	if err == nil {
		err = json.Unmarshal(data, &id)
	}
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.ParsePKCS8PrivateKey(id.Key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: append([][]byte{id.Certificate}, id.Chain...), PrivateKey: key}
}

// askAs calls a node with a certificate and returns the response's status.
func (c *cluster) askAs(t *testing.T, own *tls.Certificate, node, procedure string) int {
	t.Helper()
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	client := &http.Client{Transport: &http.Transport{Protocols: protocols, DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := c.Dial(ctx, lab.ClientName, "tcp", c.addr(node, api.DefaultAPIPort))
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, &tls.Config{Certificates: []tls.Certificate{*own}, NextProtos: []string{"h2"}, InsecureSkipVerify: true}), nil
	}}}
	res, err := client.Post("http://orch"+procedure, "application/json", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	_ = res.Body.Close()
	return res.StatusCode
}

// undoDemotion demotes a manager and promotes it again before it has noticed, or while it
// is down. It becomes a manager again.
func undoDemotion(t *testing.T, c *cluster) {
	leader := c.leader(t, "n1")
	node := c.names(leader)[0]
	c.run(t, leader, "node", "demote", node)
	c.run(t, leader, "node", "promote", "--detach", node)
	c.settle(t)
	if err := c.KillDaemon(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	c.run(t, leader, "node", "demote", node)
	c.run(t, leader, "node", "promote", "--detach", node)
	if err := c.Start(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	c.settle(t)
}

// refuseDemotion tries to demote one of the last two reachable managers of three.
func refuseDemotion(t *testing.T, c *cluster) {
	leader := c.leader(t, "n1")
	followers := c.names(leader)
	if err := c.KillDaemon(t.Context(), followers[0]); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "the leader misses it", func() error {
		nodes, err := c.nodes(t.Context(), leader)
		for _, n := range nodes {
			if n.Hostname == followers[0] && n.SeenAgo > 3*time.Second {
				return nil
			}
		}
		return fmt.Errorf("not yet: %v", err)
	})
	c.awaitOutput(t, leader, []string{"3, quorum 2, failures tolerated 0; down: " + followers[0]}, "info")
	out, err := c.Orch(t.Context(), leader, "node", "demote", followers[1])
	if err == nil {
		t.Fatalf("one of two managers that answer was demoted:\n%s", out)
	}
	says(t, err.Error(), []string{fmt.Sprintf("without %s the cluster would have no quorum: of the others (2), 2 must answer, but only 1 would (%s does not answer)", followers[1], followers[0])})
	if err := c.Start(t.Context(), followers[0]); err != nil {
		t.Fatal(err)
	}
	c.settle(t)
}

// isWorker checks that a node reports itself as a worker and has no files of a manager.
func isWorker(t *testing.T, c *cluster, node string) error {
	_, err := c.Orch(t.Context(), node, "node", "ls")
	if err == nil || !strings.Contains(err.Error(), node+" is a worker") {
		return fmt.Errorf("orch node ls there: %v", err)
	}
	for _, dir := range []string{"raft", "history"} {
		if _, err := os.Stat(filepath.Join(c.find(node).StateDir, dir)); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the directory %s is still there: %v", dir, err)
		}
	}
	return nil
}

// testLeave lets a manager leave, join as a worker, leave again, and return as a manager.
// Then the node loses power, and the other managers remove it.
func testLeave(t *testing.T, c *cluster) {
	node := c.withoutVolumes(t)
	others := c.names(node)
	began := time.Now()
	load := c.startLoad(t, others, probePort)

	says(t, c.run(t, node, "leave"), []string{"This node has left the cluster."})
	c.hasLeft(t, node, others[0])
	if pins, err := os.ReadDir(filepath.Join(c.find(node).PinDir, "links")); err != nil || len(pins) == 0 {
		t.Errorf("the programs went without --purge: %v, %v", pins, err)
	}
	says(t, c.run(t, others[0], "info"), []string{"2, quorum 2, failures tolerated 0"})
	c.join(t, node, others[0], "worker")
	if err := isWorker(t, c, node); err != nil {
		t.Error(err)
	}

	says(t, c.run(t, node, "leave", "--purge"), []string{"This node has left the cluster."})
	c.hasLeft(t, node, others[0])
	if _, err := os.Stat(c.find(node).PinDir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("--purge left %s: %v", c.find(node).PinDir, err)
	}
	c.join(t, node, others[0], "manager")
	c.settle(t)
	load.end()
	load.noFailures(t, "through the others", began)

	if err := c.Kill(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "the dead node is removed", func() error {
		_, err := c.Orch(t.Context(), others[0], "node", "rm", node)
		return err
	})
	if err := c.Start(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	c.saysWhy(t, node, "this node was removed from the cluster: run `orch leave --force` here", []string{"info"}, []string{"node", "ls"}, []string{"cluster", "recover"})
	says(t, c.run(t, node, "leave", "--force", "--purge"), []string{"This node has left the cluster."})
	c.hasLeft(t, node, others[0])
	c.join(t, node, others[0], "manager")
	c.settle(t)
}

// saysWhy waits until a refused node explains the reason in response to each command.
func (c *cluster) saysWhy(t *testing.T, node, why string, commands ...[]string) {
	t.Helper()
	for _, command := range commands {
		await(t, patience, fmt.Sprint(node, " says why it is refused: ", command), func() error {
			if out, err := c.Orch(t.Context(), node, command...); !strings.Contains(string(out)+fmt.Sprint(err), why) {
				return fmt.Errorf("%s, %v", out, err)
			}
			return nil
		})
	}
}

// testLeaveWithVolume lets a node with a service's data leave. The task waits for the node
// to join again, or starts elsewhere with an empty volume, as the user decides.
func testLeaveWithVolume(t *testing.T, c *cluster) {
	const note, volume = "only here", "probe_notes-1"
	store := c.mustServe(t, "probe_store")[0]
	node := store.NodeName
	other := c.names(node)[0]
	c.writeNote(t, store, note)
	for _, args := range [][]string{{"leave"}, {"leave", "--force"}} {
		if out, err := c.given(t, node, "", args...); err == nil || !strings.Contains(out, "volume "+volume+" exists only on "+node) {
			t.Errorf("orch %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	c.run(t, node, "leave", "--await-volumes")
	await(t, patience, "the store waits", func() error {
		if out := c.run(t, other, "why", "probe_store.1"); !strings.Contains(out, "orch volume forget "+volume) {
			return errors.New(out)
		}
		return nil
	})
	c.join(t, node, other, "manager")
	c.settle(t)
	if store = c.mustServe(t, "probe_store")[0]; store.NodeName != node || c.note(t, store) != note {
		t.Errorf("the store is on %s, and not on %s with its note", store.NodeName, node)
	}

	c.run(t, node, "leave", "--abandon-volumes")
	c.join(t, node, other, "manager")
	c.settle(t)
	if store = c.mustServe(t, "probe_store")[0]; store.NodeName == node {
		t.Errorf("the store is on %s, whose volume was abandoned", node)
	}
}

// leaveRemoved lets a worker leave that the managers have already removed, for instance
// after a lost response.
func leaveRemoved(t *testing.T, c *cluster, manager string) {
	node := c.withoutVolumes(t, manager)
	c.run(t, manager, "node", "rm", "--force", node)
	says(t, c.run(t, node, "leave"), []string{"This node has left the cluster."})
	c.hasLeft(t, node, manager)
	c.join(t, node, manager, "worker")
	c.settle(t)
}

// withoutVolumes returns a node without tasks that have local volumes. The blog and the probes
// have one such task each. So one of three nodes is free, and one of two if only one stack runs.
func (c *cluster) withoutVolumes(t *testing.T, but ...string) string {
	t.Helper()
	for _, node := range c.names(but...) {
		tasks, err := list[api.TaskEntry](t.Context(), c, "n1", "node", "ps", node)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(tasks, func(task api.TaskEntry) bool { return holdsData(task) }) {
			return node
		}
	}
	t.Fatalf("each of %v has a volume: this step needs more nodes than services with volumes", c.names(but...))
	return ""
}

func holdsData(task api.TaskEntry) bool {
	return slices.ContainsFunc(task.Spec.Mounts, func(m api.Mount) bool { return m.Type == api.MountVolume })
}

// join lets a node that has left join again.
func (c *cluster) join(t *testing.T, node, through, role string) {
	t.Helper()
	token := strings.TrimSpace(c.run(t, through, "join-token", role, "-q"))
	says(t, c.run(t, node, "join", token), []string{"joined the cluster as a " + role})
}

// hasLeft checks that a node has nothing of the cluster any more, and that the other nodes
// know.
func (c *cluster) hasLeft(t *testing.T, node, asked string) {
	t.Helper()
	says(t, c.run(t, node, "info"), []string{"none: run orch init or orch join"})
	nodes, err := c.nodes(t.Context(), asked)
	if err != nil {
		t.Error(err)
	}
	for _, n := range nodes {
		if n.Hostname == node {
			t.Errorf("%s still knows it: %+v", asked, n)
		}
	}
	containers, err := c.engine.containers(t.Context(), c.Options().Name, true, "orch.lab-node="+node)
	if err != nil || len(containers) > 0 {
		t.Errorf("containers that are left: %v, %v", containers, err)
	}
	out, err := c.Exec(t.Context(), node, "ip", "-br", "link")
	if err != nil {
		t.Error(err)
	}
	for _, line := range strings.Split(strings.TrimSpace(string(out)), "\n") {
		if name, _, _ := strings.Cut(line, " "); name != "lo" && !strings.HasPrefix(name, "eth0") {
			t.Errorf("an interface that is left: %s", line)
		}
	}
	for _, dir := range []string{"raft", "history"} {
		if _, err := os.Stat(filepath.Join(c.find(node).StateDir, dir)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the directory %s is still there: %v", dir, err)
		}
	}
}
