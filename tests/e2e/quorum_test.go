package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// testWithoutQuorum powers off two of three managers, and then the third, which returns alone.
func testWithoutQuorum(t *testing.T, c *cluster) {
	c.deploy(t, "alone", "v1")
	db, web := c.mustServe(t, "alone_db")[0], c.mustServe(t, "alone_web")[0]
	power := func(on bool, nodes ...string) {
		for _, node := range nodes {
			turn := c.Kill
			if on {
				turn = c.Start
			}
			if err := turn(t.Context(), node); err != nil {
				t.Fatal(err)
			}
		}
	}
	power(false, "n2", "n3")
	c.restartedByNodes(t, map[int]api.TaskEntry{8087: db, 8088: web})
	c.awaitOutput(t, "n4", []string{"no quorum: 2 of 3 managers needed, 1 up; missing: n2, n3", "start n2 or n3"}, "info")

	power(false, "n1")
	power(true, "n1")
	c.loneManagerSays(t)

	power(true, "n2", "n3")
	c.settle(t)
	if diff := cmp.Diff([]api.TaskID{web.ID}, taskIDs(c.mustServe(t, "alone_web"))); diff != "" {
		t.Errorf("the worker's task (-before +after):\n%s", diff)
	}
	says(t, c.run(t, "n1", "why", "alone_web.1"), []string{"restarted by its node, which reached no leader: exited with code 137"})

	c.run(t, "n1", "node", "update", "--availability", "drain", "n1")
	c.awaitFaults(t, "n1", "service", "", finding{doctor.Cluster, doctor.Fail, "alone_db 0/1", "`orch why alone_db`", "a-task-does-not-run"})
	c.run(t, "n1", "node", "update", "--availability", "active", "n1")
	c.run(t, "n1", "stack", "rm", "alone")
	c.settle(t)
}

// restartedByNodes kills the containers of tasks, and waits until they serve their published ports again.
func (c *cluster) restartedByNodes(t *testing.T, byPort map[int]api.TaskEntry) {
	t.Helper()
	for _, task := range byPort {
		if _, err := c.engine.ContainerKill(t.Context(), task.Status.ContainerID, client.ContainerKillOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for port, task := range byPort {
		for _, node := range []string{"n1", "n4"} {
			took := await(t, patience, task.Name()+" serves again through "+node, func() error {
				_, err := c.outside().whoami(c.addr(node, port))
				return err
			})
			t.Logf("%s serves through %s after %.1f s", task.Name(), node, took.Seconds())
		}
	}
}

// loneManagerSays checks top, info and doctor on a manager that has returned alone from a power cut.
// Only the worker's tasks run.
func (c *cluster) loneManagerSays(t *testing.T) {
	t.Helper()
	const missing = "no quorum: 2 of 3 managers needed, 1 up; missing: n2, n3"
	await(t, patience, "orch top says what runs", func() error {
		out, err := c.Orch(t.Context(), "n1", "top")
		for _, want := range []string{missing, "start n2 or n3", "tasks 3 known to run: 1 task stopped", "alone_db 0/1: 1 task stopped", "2/4 nodes"} {
			if !strings.Contains(string(out), want) {
				return fmt.Errorf("no %q: %v\n%s", want, err, out)
			}
		}
		t.Logf("%s", out)
		return nil
	})
	says(t, strings.Join(strings.Fields(c.run(t, "n1", "info")), " "), []string{missing, "Nodes 4", "Running on this node 0 tasks"})
	c.awaitFaults(t, "n1", "quorum", "no leader", finding{doctor.Cluster, doctor.Fail, missing, "start n2 or n3", "there-is-no-leader"})
}
