package change_test

import (
	"fmt"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// A service without replicas has no part in a deploy that is rolled back. It starts when a user scales it up.
func TestScaleUpAfterRollbackOfDependency(t *testing.T) {
	const file = "services: {db: {image: 'db:%d'}, worker: {image: w, depends_on: [db], deploy: {replicas: %d}}}"
	for _, byDeploy := range []bool{false, true} {
		c := newCluster(t, 2, 1)
		c.do(c.file(fmt.Sprintf(file, 1, 0)))
		c.do(c.file(fmt.Sprintf(file, 2, 0)))
		c.do(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_db", Action: api.SteerRollback}})

		same, err := c.plan(c.file(fmt.Sprintf(file, 1, 0)))
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range same.Describe().Services {
			if s.Action != api.ActionUnchanged {
				t.Errorf("the deploy of what runs: %s is %s", s.Name, s.Action)
			}
		}

		var scale change.Edit = change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_worker": 1}}}
		if byDeploy {
			scale = c.file(fmt.Sprintf(file, 1, 1))
		}
		if plan := c.do(scale); len(plan.Waiting) > 0 || !c.serving()["shop_worker"] {
			t.Errorf("by a deploy: %v; the worker runs: %v; the plan says that these wait: %+v", byDeploy, c.serving()["shop_worker"], plan.Waiting)
		}
	}
}

func TestNewServiceWaitsAfterRollbackOfDependency(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.broken = "db:2"
	const db = "db: {image: 'db:%d', deploy: {update_config: {failure_action: rollback}}}"
	c.do(c.file(fmt.Sprintf("services: {"+db+"}", 1)))
	c.do(c.file(fmt.Sprintf("services: {"+db+", web: {image: w, ports: ['80'], depends_on: {db: {condition: service_healthy}}}}", 2)))
	if serving := c.serving(); !serving["shop_db"] || serving["shop_web"] {
		t.Errorf("these serve: %v; want only the database", serving)
	}
}
