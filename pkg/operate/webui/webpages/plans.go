package webpages

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/rpc"
)

// planAge is the maximum age of a cached plan before a refresh.
const planAge = 3 * time.Second

// proposal is the plan of an action. The view offers the action only together with its plan.
type proposal struct {
	*api.Plan // nil: there is none yet, or Error says why not
	Sections  []overview.Section
	Refused   string // the lapses that the visitor must accept
	Error     string
}

// propose asks the leader for a plan.
func propose[Req any](v *visit, procedure api.UnaryCall[Req, api.Plan], req *Req) proposal {
	if err := v.Who.mayChange(); err != nil {
		return proposal{Error: err.Error()}
	}
	plan, err := latelyIn(rpc.WithRead(v.ctx, api.ReadLeased), v, procedure, req, planAge)
	switch {
	case errors.Is(err, errPending):
		return proposal{}
	case err != nil:
		return proposal{Error: errorText(err)}
	}
	return proposal{Plan: plan, Sections: overview.Consequences(&plan.Consequences), Refused: withoutAcceptFlags(plan.Refusal)}
}

// drainView shows what a drain of a node would do.
func drainView(v *visit) (string, any, error) {
	n, err := v.node()
	if err != nil {
		return "", nil, err
	}
	p := propose(v, api.CallPlan, &api.PlanRequest{UpdateNodes: []api.UpdateNodeRequest{{Node: string(n.ID), Availability: api.AvailabilityDrain}}})
	return "Drain " + n.Hostname, struct {
		Node       string
		Proposal   proposal
		LeavesData bool
	}{n.Hostname, p, p.Plan != nil && slices.ContainsFunc(p.Waiting, api.WaitingTask.AwaitsNamedVolume)}, nil
}

// rollbackView shows what the return of a stack to a release would do.
func rollbackView(v *visit) (string, any, error) {
	r, _, err := v.release()
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("Roll %s back to release %d", r.Stack, r.Number), struct {
		*releaseRow
		Proposal proposal
	}{r, propose(v, api.CallPlanRollBack, &api.RollBackStackRequest{Stack: r.Stack, To: r.Number})}, nil
}
