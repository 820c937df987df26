package releases

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

func rollBackService(name string) change.Edit {
	return change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_" + name, Action: api.SteerRollback}}
}

func (c *cluster) runningImages() (images []string) {
	for _, svc := range find.Services(c.snap(), "shop") {
		images = append(images, svc.Spec.Task.Image)
	}
	return images
}

func TestRollbackSkipsWhatWasUndone(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "web:1"), service("worker", "worker:1")))
	c.do(deploy(service("web", "web:2"), service("worker", "worker:2")))
	c.do(rollBackService("web"))
	c.rollBack(0)
	equal(t, "after both rollbacks", []string{"web:1", "worker:1"}, c.runningImages())

	if _, err := c.plan(rollBackService("worker")); err == nil || !strings.Contains(err.Error(), "undone already") {
		t.Errorf("a rollback of the service returns to what the stack's has left: %v", err)
	}
	c.do(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_worker"}}})
	if _, err := c.plan(rollBackService("worker")); err == nil {
		t.Error("after a restart, a rollback of the service returns to what the stack's has left")
	}

	c.rollBack(2)
	equal(t, "a user chooses the undone release", []string{"web:2", "worker:2"}, c.runningImages())
	c.rollBack(0)
	equal(t, "and goes back again", []string{"web:1", "worker:1"}, c.runningImages())
}

func TestFixWithoutAllNodesSucceeds(t *testing.T) {
	c := newCluster(t)
	release := func(image string) {
		web := service("web", image)
		web.Replicas, web.Placement.MaxReplicasPerNode = 2, 1
		c.do(deploy(web))
	}
	release("web:1")
	release("web:2")
	equal(t, "the history", "2 web:2: incomplete: shop_web: no suitable node: 1 full with 1 of this service", c.history()[1])
	release("web:3")
	c.rollBack(0)
	equal(t, "a rollback returns to it", []string{"web:2"}, c.runningImages())
}

func TestReleaseSucceedsBesideAServiceWithoutNode(t *testing.T) {
	c := newCluster(t)
	release := func(version string) {
		pinned := service("pinned", "pinned:"+version)
		pinned.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: "==", Value: "lost"}}
		c.do(deploy(pinned, service("web", "web:"+version)))
	}
	release("1")
	release("2")
	release("3")
	c.rollBack(0)
	equal(t, "the rollback goes back one release", []string{"pinned:2", "web:2"}, c.runningImages())
}

func TestFailedRollbackDoesNotBringBackARemovedService(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "web:0")))
	c.do(deploy(service("web", "web:1")))
	c.do(deploy(service("web", "web:1"), service("added", "added:1")))
	c.rollBack(0)
	equal(t, "the undone releases", map[int]bool{3: true}, historyIn(c.snap(), "shop").undone())
}
