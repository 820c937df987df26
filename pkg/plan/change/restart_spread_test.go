package change_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// The old task still runs when its successor is placed. Another service makes one node the emptiest.
func TestRestartKeepsTheSpread(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.do(c.file(stack("web: {image: 'web:1', deploy: {replicas: 3, update_config: {order: start-first}}}",
		"other: {image: 'other:1', deploy: {replicas: 2}}")))
	nodes := func() map[int]api.NodeID {
		bySlot := map[int]api.NodeID{}
		for _, task := range c.snap().Tasks {
			if task.ServiceName == "shop_web" && task.Status.State == api.TaskRunning {
				bySlot[task.Slot] = task.NodeID
			}
		}
		return bySlot
	}
	before := nodes()
	for slot := 1; slot <= 3; slot++ {
		c.do(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{fmt.Sprint("shop_web.", slot)}}})
		if diff := cmp.Diff(before, nodes()); diff != "" || len(before) != 3 {
			t.Fatalf("the nodes of %d slots after a restart of slot %d (-before +after):\n%s", len(before), slot, diff)
		}
	}
}
