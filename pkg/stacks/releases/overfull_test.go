package releases

import (
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/capacity"
)

// heavyJob returns a job with a large variable, so that each run counts as 100 tasks against the limit.
// The runs take turns, which keeps the test quick.
func heavyJob(runs int) api.ServiceSpec {
	spec := service("batch", "job")
	spec.Replicas, spec.MaxConcurrent = runs, 1
	spec.Task.Env = []string{"A=" + strings.Repeat("x", 99*capacity.TaskBytes)}
	return spec
}

// overfull returns a cluster in which 0.6.0 has stored more tasks than a cluster may have now. Release 2 has them.
func overfull(t *testing.T) *cluster {
	c := newCluster(t)
	c.do(deploy(service("web", "v1"), service("old", "o1"), heavyJob(1)))
	batch := *c.snap().ServiceByName("shop_batch")
	batch.Spec.Replicas = 101
	c.commit(api.Change{Service: &batch})
	c.do(deploy(service("web", "v2"), service("old", "o1"), heavyJob(101)))
	return c
}

func TestRollbackCreatesAPrunedServiceAboveTheLimitOfTasks(t *testing.T) {
	c := overfull(t)
	c.do(deploy(service("web", "v3"), heavyJob(101)))
	c.rollBack(0)
	equal(t, "tasks", []string{"shop_old o1", "shop_web v2"}, c.running())

	if _, err := c.plan(deploy(service("web", "v2"), service("old", "o1"), service("new", "n1"), heavyJob(101))); err == nil {
		t.Error("the cluster grows after a rollback")
	}
}

func TestAtomicReturnsAboveTheLimitOfTasks(t *testing.T) {
	c := overfull(t)
	c.do(atomically(deploy(service("web", "bad")))) // it would have made the cluster fit
	c.run(time.Hour)
	equal(t, "tasks", []string{"shop_old o1", "shop_web v2"}, c.running())
}
