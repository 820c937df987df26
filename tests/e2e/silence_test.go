package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

const silenceService = "steady"

func newSilenceLab(t *testing.T, managers int) (*cluster, []api.TaskEntry) {
	t.Helper()
	c := newCluster(t, lab.Options{Nodes: 5, Managers: managers, Lease: api.DefaultLease, Datapath: lab.DatapathTC})
	c.run(t, "n1", "service", "create", "--name", silenceService, "--replicas", "5", "--publish", fmt.Sprint(probePort, ":8080"), probeImage("v1"))
	c.settle(t)
	return c, c.mustServe(t, silenceService)
}

// TestManagerHiccup cuts the only manager off until it has called its workers down. Later most workers are really lost.
func TestManagerHiccup(t *testing.T) {
	t.Parallel()
	c, before := newSilenceLab(t, 1)
	mustDo(t, c.Cut("n1"))
	for _, node := range c.names("n1") {
		c.awaitOutput(t, "n1", []string{"down", "its tasks stay until"}, "why", node)
	}
	c.awaitOutput(t, "n1", []string{"waits for the previous task on n2 until"}, "why", silenceService)
	c.awaitOutput(t, "n1", []string{"its tasks stay until"}, "top", "--no-stream")
	mustDo(t, c.Heal("n1"))
	c.settle(t)
	c.stillServe(t, silenceService, before)

	lost, began := []string{"n3", "n4", "n5"}, time.Now()
	for _, node := range lost {
		mustDo(t, c.Cut(node))
	}
	c.awaitOutput(t, "n1", []string{"its tasks stay until"}, "why", "n5")
	for range 20 { // no client is sent to an awaited node
		_, err := c.outside().whoami(c.addr("n2", probePort))
		mustDo(t, err)
	}
	await(t, patience, "the tasks are replaced", func() error {
		tasks, err := c.serving(t.Context(), "n1", silenceService)
		if err == nil && len(tasks) < len(before) {
			err = fmt.Errorf("%d tasks serve", len(tasks))
		}
		return err
	})
	if took := time.Since(began); took < api.DaemonPatience-api.DefaultLease {
		t.Errorf("the tasks were replaced after %v", took)
	}
}

// TestLateAfterAllCut lets one worker return only when the new leader has called it down.
func TestLateAfterAllCut(t *testing.T) {
	t.Parallel()
	c, before := newSilenceLab(t, 3)
	for _, node := range c.names() {
		mustDo(t, c.Cut(node))
	}
	pause(t.Context(), 2*api.DefaultLease)
	for _, node := range c.names("n5") {
		mustDo(t, c.Heal(node))
	}
	c.awaitOutput(t, "n1", []string{"down", "its tasks stay until"}, "why", "n5")
	mustDo(t, c.Heal("n5"))
	c.settle(t)
	c.stillServe(t, silenceService, before)
}

// TestReturnsEmpty brings a worker back from a power cut while the state still says that its task runs.
func TestReturnsEmpty(t *testing.T) {
	t.Parallel()
	c, _ := newSilenceLab(t, 1)
	client := c.outside().lossless()
	ask := func() (identity, error) { return client.whoami(c.addr("n2", probePort)) }
	reaches := func(count int) func() error {
		return func() error {
			replicas, err := client.tally(ask, 100)
			if err == nil && len(replicas) != count {
				err = fmt.Errorf("these replicas answer: %v", replicas)
			}
			return err
		}
	}
	mustDo(t, c.Kill(t.Context(), "n1"))
	mustDo(t, c.Kill(t.Context(), "n5"))
	pause(t.Context(), api.DefaultLease) // a reboot takes longer than gossip needs to give a node up
	await(t, patience, "clients reach only the three tasks that run", reaches(3))

	mustDo(t, c.Start(t.Context(), "n5"))
	for range 500 { // gossip brings n5 back after a second or two
		_, err := ask()
		mustDo(t, err)
		pause(t.Context(), 10*time.Millisecond)
	}

	mustDo(t, c.Start(t.Context(), "n1"))
	c.settle(t)
	await(t, patience, "clients reach the new tasks too", reaches(5))
}
