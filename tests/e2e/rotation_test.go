package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// testRotation repeatedly rotates the cluster's authority under load. No client's connection and no task is affected.
// A node opens its streams again when their old certificate ends. During the last rotation a node is off, and it
// returns afterwards.
func testRotation(t *testing.T, c *cluster) {
	before := c.mustServe(t, "probe_echo")
	transfer, err := c.outside().startStream(c.addr("n2", probePort), func(string) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	load := c.startLoad(t, c.names(), blogPort)
	start, lost := time.Now(), lostStreams(t, c)
	var rotations []time.Duration
	for range 3 {
		old, began := c.authority(t), time.Now()
		c.run(t, "n1", "ca", "rotate")
		if next := c.authority(t); next.Next != nil || slices.Equal(next.Authority, old.Authority) {
			t.Fatalf("the authority was not replaced: %+v", next)
		}
		rotations = append(rotations, time.Since(began).Round(10*time.Millisecond))
		c.trusted(t, c.names()...)
	}
	const streamsOfANode = 2 // the state, and the front door's secrets
	if now := lostStreams(t, c); len(now)-len(lost) > len(rotations)*len(c.Nodes())*streamsOfANode {
		t.Errorf("streams to the managers were lost more than once in a rotation (-before +after):\n%s", cmp.Diff(lost, now))
	}
	// End the transfer: its task may be on the node that is lost next.
	if err := transfer.end(); err != nil {
		t.Errorf("a transfer during the rotations: %v", err)
	}
	node := c.follower(t, "probe_echo")
	asked := c.names(node)[0]
	// A node that returns ends its replaced tasks at once, also during a request that it has sent to them.
	load.end()
	load.noFailures(t, "while the authority is replaced", start)
	load, start = c.startLoad(t, c.names(node), blogPort), time.Now()
	if err := c.KillDaemon(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	await(t, patience, node+" is down", func() error {
		nodes, err := c.nodes(t.Context(), asked)
		for _, n := range nodes {
			if n.Hostname == node && n.State != api.NodeDown {
				return fmt.Errorf("it is %s", n.State)
			}
		}
		return err
	})
	if said := c.run(t, asked, "ca", "rotate"); !strings.Contains(said, "stays valid") || !strings.Contains(said, node) {
		t.Errorf("with %s down it says %q", node, said)
	}
	if err := c.Start(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "the old authority is dropped", func() error {
		if status := c.authority(t); status.Next != nil {
			return fmt.Errorf("waits for %v", status.Waiting)
		}
		return nil
	})
	c.trusted(t, c.names()...)
	t.Logf("three rotations took %v; settled %.1f s after the node came back", rotations, c.settle(t).Seconds())

	load.end()
	load.noFailures(t, "while it is replaced without "+node, start)
	kept := 0
	after := containerIDs(c.mustServe(t, "probe_echo"))
	for _, task := range before {
		if task.NodeName == node {
			continue // replaced when its daemon was killed
		}
		if kept++; !slices.Contains(after, task.Status.ContainerID) {
			t.Errorf("%s was replaced", task.Name())
		}
	}
	if kept == 0 {
		t.Error("no task was there to see")
	}
}

// authority returns the output of `orch ca`.
func (c *cluster) authority(t *testing.T) (status api.AuthorityStatus) {
	t.Helper()
	if err := json.Unmarshal([]byte(c.run(t, c.leader(t, "n1"), "ca", "--format", "json")), &status); err != nil {
		t.Fatal(err)
	}
	return status
}

// trusted waits until the nodes trust only the cluster's current authority.
func (c *cluster) trusted(t *testing.T, nodes ...string) {
	t.Helper()
	want := [][]byte{c.authority(t).Authority}
	for _, node := range nodes {
		await(t, patience, node+" trusts the new authority alone", func() error {
			data, err := os.ReadFile(filepath.Join(c.find(node).StateDir, "node.json"))
			if err != nil {
				return err
			}
			var identity struct{ Roots [][]byte }
			if err := json.Unmarshal(data, &identity); err != nil {
				return err
			}
			if diff := cmp.Diff(want, identity.Roots); diff != "" {
				return fmt.Errorf("it trusts %d authorities (-want +got):\n%s", len(identity.Roots), diff)
			}
			return nil
		})
	}
}

// lostStreams returns the log lines in which nodes have lost a stream from their manager. A node ends the
// stream itself if its manager is slow, which is no loss.
func lostStreams(t *testing.T, c *cluster) (lines []string) {
	t.Helper()
	for _, n := range c.Nodes() {
		log, err := os.ReadFile(n.Log())
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(log)) {
			lost := strings.Contains(line, "lost the connection to a manager") || strings.Contains(line, "lost the stream")
			if lost && !strings.Contains(line, context.Canceled.Error()) {
				lines = append(lines, n.Name+": "+line)
			}
		}
	}
	return lines
}
