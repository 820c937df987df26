package agents

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Nodes learn what they need to start and stop their tasks, also where it is no text.
func TestNodesSeeTimes(t *testing.T) {
	svc := &api.Service{Spec: api.ServiceSpec{Task: api.TaskSpec{StopGrace: time.Minute}}}
	if serviceView(svc).Spec.Task.StopGrace != time.Minute {
		t.Error("nodes do not see a service's stop_grace_period")
	}
	if ownView(&api.Task{ReadySince: time.Now()}).ReadySince.IsZero() {
		t.Error("a node does not see that its task has been ready")
	}
}

func TestNodeSeesThatItsTaskMustBeReachable(t *testing.T) {
	if !ownView(&api.Task{MustBeReachable: true}).MustBeReachable {
		t.Error("the node would let its task listen only on loopback")
	}
	if !ownView(&api.Task{Debut: true}).Debut {
		t.Error("the node would call a service's first task ready on loopback")
	}
}
