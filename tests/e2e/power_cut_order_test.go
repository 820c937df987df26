package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// TestPowerCutOrder cuts the power of all nodes. The application exits without its database, so it must wait for it.
// The set-up script has completed before, and does not run again.
func TestPowerCutOrder(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC})
	dir, err := filepath.Abs("testdata")
	mustDo(t, err)
	d := &desk{cluster: c, dir: dir, env: []string{"IMAGE=" + probeImage("v1")}}
	d.do(t, []string{"order_setup has completed when it exits with 0"}, "deploy", "-c", "order.yaml", "order")
	c.awaitOutput(t, "n1", []string{string(api.TaskComplete)}, "service", "ps", "order_setup")
	before := c.mustServe(t, "order_app")[0]

	for _, node := range c.names() {
		mustDo(t, c.Kill(t.Context(), node))
	}
	var starts errgroup.Group
	for _, node := range c.names() {
		starts.Go(func() error { return c.Start(t.Context(), node) })
	}
	mustDo(t, starts.Wait())
	await(t, patience, "the application serves again", func() error {
		tasks, err := c.serving(t.Context(), "n1", "order_app")
		if err != nil || len(tasks) != 1 || tasks[0].ID == before.ID {
			return fmt.Errorf("%v serve: %v", taskIDs(tasks), err)
		}
		return nil
	})

	tasks, err := c.tasks(t.Context(), "n1", "order")
	mustDo(t, err)
	exits := map[string]int{}
	for _, task := range tasks {
		if state := task.Status.State; state == api.TaskFailed || state == api.TaskComplete {
			exits[task.ServiceName]++
		}
	}
	if diff := cmp.Diff(map[string]int{"order_setup": 1}, exits); diff != "" {
		t.Errorf("tasks that have exited (-want +got):\n%s", diff)
	}
}
