package releases

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

func TestRejectedCanary(t *testing.T) {
	c := newCluster(t)
	release := func(web, worker string, more ...api.ServiceSpec) *change.Plan {
		spec := service("web", "web:"+web)
		spec.Canary = &api.Canary{Percent: 20}
		return c.do(deploy(append(more, spec, service("worker", "worker:"+worker), service("migrate", "job:"+worker), service("db", "db:1"))...))
	}
	reject := func() []string {
		return c.do(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerRollback}}).Consequences().Warnings
	}
	release("1", "1")
	equal(t, "the plan", []string{"service shop_web first gets a canary, with 20% until promoted; its other tasks wait"}, release("2", "1").Describe().Warnings)
	equal(t, "only the canary is new", nil, reject())

	release("3", "3")
	release("4", "3", service("new", "new:4")) // replaces the canary, and does not change the worker again
	const still = "the rejected version still runs in shop_new, shop_worker"
	equal(t, "others are new too", []string{still + ": `orch stack rollback --to 3 shop` returns the whole stack"}, reject())
	equal(t, "the message in the history", still, must(List(c.snap()))[5].Message)

	c.rollBack(3)
	var images []string
	for _, svc := range find.Services(c.snap(), "shop") {
		images = append(images, svc.Spec.Task.Image)
	}
	equal(t, "after the advice", []string{"db:1", "job:1", "web:1", "worker:1"}, images)
}
