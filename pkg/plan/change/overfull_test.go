package change_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/capacity"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// Release 0.6.0 has stored more tasks than a cluster may have now. Each of the job's tasks counts as 100, and only one
// exists at a time, which keeps the test quick.
func TestStackAboveTheLimitOfTasks(t *testing.T) {
	c := newCluster(t, 2, 1)
	variable := "A=" + strings.Repeat("x", 99*capacity.TaskBytes)
	stack := func(image string, runs int) change.Edit {
		return c.file(fmt.Sprintf(`services:
  web: {image: %q, deploy: {replicas: 2}}
  db: {image: job, environment: [%s], deploy: {mode: replicated-job, replicas: %d}}`, image, variable, runs))
	}
	scale := func(runs int) change.Edit {
		return change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_db": runs}}}
	}
	c.do(stack("a", 1))
	c.asOfOlderVersion(func(svc *api.Service) { svc.Spec.Replicas, svc.Spec.MaxConcurrent = 120, 1 })

	c.lose(api.Sorted(c.snap().Nodes)[1].ID)
	c.wantImages("shop_web", "a", "a")

	if got := c.refusal(stack("registry.example/a-longer-name:2", 120)); got != "" {
		t.Errorf("a deploy that adds no task: %s", got)
	}
	c.do(change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_web", Image: "b"}})
	c.wantImages("shop_web", "b", "b")
	c.do(steerService(api.SteerRollback, "shop_web"))
	c.wantImages("shop_web", "a", "a")

	if got := c.refusal(scale(121)); !strings.Contains(got, "12102 tasks, but a manager has room for 10000, and service shop_db adds most") {
		t.Errorf("growth: %q", got)
	}
	c.do(scale(110))
}
