package mirrors

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

func (w *world) drain(node string, retire bool) error {
	plan, err := w.make(change.UpdateNode{UpdateNodeRequest: &api.UpdateNodeRequest{Node: node, Availability: api.AvailabilityDrain, Retire: retire}})
	if err == nil {
		w.commit(plan.Changes, nil)
		w.lead()
	}
	return err
}

func TestNoMirrorWaitsForARetiringNode(t *testing.T) {
	w := newWorld(t, "data")
	w.commit(nil, w.drain("b", false))
	w.has("data", "a=b next:b")
	w.commit(nil, w.drain("b", true))
	w.has("data", "a=b next:c")

	w = newWorld(t, "data")
	w.commit(nil, w.drain("a", true))
	w.switchesTo("b")
	w.has("data", "b>c next:c")
	w.does("data", "b", volume.EndJoin)
	w.has("data", "b=c next:c")
	w.tells()
}

func TestRetirementNeedsTwoOtherNodes(t *testing.T) {
	w := newWorld(t, "data")
	w.set(down, "c")
	for _, node := range []string{"a", "b", "b"} {
		if err := w.drain(node, true); !strings.Contains(fmt.Sprint(err), "fewer than two nodes would be left for the mirror data") {
			t.Errorf("the retirement of %s: %v", node, err)
		}
		w.commit(nil, w.drain("b", false))
	}
}
