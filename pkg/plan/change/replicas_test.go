package change_test

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/scheduler"
)

// replicaCase is a deploy of a service with many replicas. In its files, %d is their number.
type replicaCase struct{ before, after string }

const (
	nowhere   = "placement: {constraints: [node.labels.none==x]}"
	allAtOnce = "update_config: {order: start-first, parallelism: 0}"
	reserves  = "resources: {reservations: {memory: 64M}}"
)

func webWith(keys, deploy string) string {
	return "services: {web: {" + keys + ", deploy: {replicas: %d, " + deploy + "}}}\nvolumes: {data: {}}"
}

var replicaCases = map[string]replicaCase{
	"create":             {after: webWith("image: a", "")},
	"volume":             {after: webWith("image: a, volumes: ['data:/data']", "")},
	"unplaceable":        {after: webWith("image: a", nowhere)},
	"unplaceable-volume": {after: webWith("image: a, volumes: ['data:/data']", nowhere)},
	"start-first":        {webWith("image: a", allAtOnce), webWith("image: b", allAtOnce)},
	"stop-first":         {webWith("image: a", ""), webWith("image: b", "update_config: {parallelism: 0}")},
	"one-by-one":         {webWith("image: a", ""), webWith("image: b", "")},
	"crowded":            {webWith("image: a", reserves), webWith("image: b", reserves+", "+allAtOnce)},
}

// prepare brings the cluster to the state before the deploy, and returns the deploy.
func (r replicaCase) prepare(c *cluster, replicas int) change.Edit {
	if r.before != "" {
		c.startAtOnce(c.file(fmt.Sprintf(r.before, replicas)))
	}
	return c.file(fmt.Sprintf(r.after, replicas))
}

// memory returns the bytes that are allocated to foresee the deploy.
func (r replicaCase) memory(t *testing.T, nodes, replicas int) float64 {
	c := newCluster(t, nodes, 1)
	edit := r.prepare(c, replicas)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	follows := c.consequences(edit)
	runtime.ReadMemStats(&after)
	if told := len(follows.Steps) + len(follows.Waiting); told < replicas || follows.Partial {
		t.Fatalf("%d steps and waiting tasks for %d replicas; partial: %t", told, replicas, follows.Partial)
	}
	return float64(after.TotalAlloc - before.TotalAlloc)
}

func TestStartFirstGrowsWithTheReplicas(t *testing.T) {
	update := replicaCases["start-first"]
	if growth := update.memory(t, 3, 800) / update.memory(t, 3, 100); growth > 1.5*8 {
		t.Errorf("8 times as many replicas need %.0f times as much memory", growth)
	}
}

// Each count of a service's tasks allocates a table of the nodes. So more nodes reveal a count for each waiting task.
func TestWaitingTasksAreCountedOnce(t *testing.T) {
	create := replicaCases["unplaceable"]
	if growth := create.memory(t, 250, 1000) / create.memory(t, 3, 1000); growth > 1.3 {
		t.Errorf("waiting tasks need %.1f times as much memory with 250 nodes as with 3", growth)
	}
}

// startAtOnce is like do, but all nodes report together, so it suits many tasks.
func (c *cluster) startAtOnce(edit change.Edit) {
	plan, err := c.plan(edit)
	if err != nil {
		c.t.Fatal(err)
	}
	c.commit(plan.Changes...)
	for c.step() {
		var reports []api.Change
		for _, t := range c.snap().Tasks {
			if t.Status.State == api.TaskAssigned {
				next := *t
				next.Status.State = api.TaskRunning
				reports = append(reports, api.Change{Task: &next})
			}
		}
		c.commit(reports...)
	}
}

func (c *cluster) consequences(edit change.Edit) api.Consequences {
	plan, err := c.plan(edit)
	if err != nil {
		c.t.Fatal(err)
	}
	return plan.Consequences()
}

func BenchmarkReplicas(b *testing.B) {
	for _, name := range api.SortedKeys(replicaCases) {
		for _, replicas := range []int{1000, 4000, 10_000} {
			b.Run(fmt.Sprint(name, "/", replicas), func(b *testing.B) {
				c := newCluster(b, 3, 1)
				edit := replicaCases[name].prepare(c, replicas)
				b.ReportAllocs()
				for b.Loop() {
					c.consequences(edit)
				}
			})
		}
	}
}

// The node has room for six tasks and runs four. Each old task may stay if the update fails, so two successors start
// beside their old tasks, a third in place of its old task, and the fourth must wait.
func TestClaimsCountEachTaskThatMayStay(t *testing.T) {
	c := newCluster(t, 1, 1)
	const deploy = "resources: {reservations: {memory: 2560M}}, " + allAtOnce
	plan, err := c.plan(replicaCase{webWith("image: a", deploy), webWith("image: b", deploy)}.prepare(c, 4))
	if err != nil {
		t.Fatal(err)
	}
	c.commit(plan.Changes...)
	snap := c.snap()
	trial := new(scheduler.Scheduler).Trial(snap, c.now)
	var granted []bool
	for _, old := range api.Sorted(snap.Tasks) {
		_, ok := trial.Claim(snap.Services[old.ServiceID], old.SlotKey(), old)
		granted = append(granted, ok)
	}
	if want := []bool{true, true, true, false}; !slices.Equal(granted, want) {
		t.Errorf("granted claims: %v, want %v", granted, want)
	}
}
