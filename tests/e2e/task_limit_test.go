package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/prometheus/procfs"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/capacity"
)

// daemonsShare is the part of a machine of 1 GB that the kernel and the Docker Engine leave to the daemon.
const daemonsShare = 700 << 20

// One service fills the limit of tasks, with the largest settings that its replicas may have. No task finds a node.
func TestLimitOfTasks(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{capacity.MaxTasks, capacity.MaxTasks / 100} {
		t.Run(fmt.Sprint(replicas), func(t *testing.T) {
			c := newCluster(t, lab.Options{Nodes: 1})
			const otherSettings = 500 // bytes
			settings := capacity.MaxTasks/replicas*capacity.TaskBytes - otherSettings
			deploy := func(replicas int) []string {
				return []string{"deploy", "--detach", "--resolve-image", "never", "-c", unplaceableService(t, replicas, settings), "big"}
			}
			noRoom := []string{"a manager has room for 10000", "use fewer replicas"}
			refused(t, c, []refusal{{"one replica more", deploy(replicas + 1), noRoom}, {"60,000 replicas", deploy(60_000), noRoom}})

			c.run(t, "n1", deploy(replicas)...)
			await(t, 10*time.Minute, "the last task waits for a node", func() error {
				out, err := c.Orch(t.Context(), "n1", "why", fmt.Sprint("big_app.", replicas))
				if err == nil && !strings.Contains(string(out), "no suitable node") {
					return fmt.Errorf("orch why says: %s", out)
				}
				return err
			})
			t.Logf("the daemon's peak after the deploy: %d MiB", c.peakMemory(t, "n1")>>20)

			refused(t, c, []refusal{
				{"scale", []string{"service", "scale", "--detach", fmt.Sprint("big_app=", replicas+1)}, noRoom},
				{"update", []string{"service", "update", "--detach", "--replicas", fmt.Sprint(replicas + 1), "big_app"}, noRoom},
				{"another service", []string{"service", "create", "--detach", "--name", "more", probeImage("v1")}, noRoom},
			})
			spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: probeImage("v1")}}}
			_, err := c.dockerSocket("n1").client(t).ServiceCreate(t.Context(), client.ServiceCreateOptions{Spec: spec})
			says(t, fmt.Sprint(err), noRoom)

			c.run(t, "n1", "stack", "rm", "big")
			peak := c.peakMemory(t, "n1")
			t.Logf("after the removal: %d MiB", peak>>20)
			if peak > daemonsShare {
				t.Errorf("the daemon took %d MiB, want at most %d", peak>>20, daemonsShare>>20)
			}
		})
	}
}

// unplaceableService writes a compose file whose service has this many bytes of variables, and returns its path.
func unplaceableService(t *testing.T, replicas, bytes int) string {
	t.Helper()
	const each = 128 // bytes of a variable, as JSON
	var variables []string
	for i := range bytes / each {
		variables = append(variables, fmt.Sprintf("V%04d=%s", i, strings.Repeat("x", each-len(`"V0000=",`))))
	}
	file := filepath.Join(t.TempDir(), "compose.yaml")
	text := fmt.Sprintf("services: {app: {image: %q, environment: [%s], deploy: {replicas: %d, placement: {constraints: [node.labels.none==x]}}}}",
		probeImage("v1"), strings.Join(variables, ", "), replicas)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// peakMemory returns the most bytes that a node's daemon has had in memory.
func (c *cluster) peakMemory(t *testing.T, node string) uint64 {
	t.Helper()
	daemon, err := procfs.NewProc(c.Status(c.find(node)).PID)
	if err != nil {
		t.Fatal(err)
	}
	status, err := daemon.NewStatus()
	if err != nil {
		t.Fatal(err)
	}
	return status.VmHWM
}
