package addresshooks

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/reboot"
)

// problems returns the hooks that have failed since their last success, or that have no entrance to name.
func problems(snap *api.Snapshot, now time.Time) (found []api.Problem) {
	for _, svc := range hooksOf(snap) {
		if svc.Spec.OnAddressChange == nil || svc.Spec.Replicas == 0 {
			continue
		}
		p := api.Problem{Kind: api.KindService, Name: svc.Spec.Name}
		if len(entrances(snap)) == 0 {
			p.Code, p.Why = api.ProblemNoEntrance, "the address hook does not run, because no node is an entrance"
			p.Do = fmt.Sprintf("make a node an entrance, which must be ready, not drained, and have a public address: see `orch node ls`, and the labels entrance, %s and %s", labelIPv4, labelIPv6)
			p.Planned = entranceReboots(snap, now)
		} else if why := lastFailure(svc, find.Tasks(snap, svc.ID)); why != "" {
			p.Code, p.Why = api.ProblemHookFailed, "the address hook has failed, so clients may be sent to the wrong nodes: "+why
			p.Do = fmt.Sprintf("see `orch service logs %s`, and fix the cause. orch retries the hook at least once a minute", shell.Word(p.Name))
		} else {
			continue
		}
		found = append(found, p)
	}
	return found
}

// entranceReboots reports whether a node with the labels of an entrance reboots as planned.
func entranceReboots(snap *api.Snapshot, now time.Time) bool {
	planned, chosen := reboot.PlannedAt(snap, now), network.Entrances(snap)
	return slices.ContainsFunc(find.Nodes(snap), func(n *api.Node) bool { return planned.Reboots(n.ID) && chosen.Matches(n) })
}

// lastFailure describes the newest run that has failed; "" if there is none, or if a later run has succeeded.
func lastFailure(svc *api.Service, tasks []*api.Task) string {
	for _, t := range slices.Backward(slices.SortedFunc(slices.Values(tasks), (*api.Task).CompareAge)) {
		switch state := t.Status.State; {
		case state == api.TaskComplete:
			return ""
		case t.TimedOut():
			return fmt.Sprintf("it took longer than its timeout of %v", svc.Spec.OnAddressChange.Timeout)
		case state == api.TaskFailed, state == api.TaskRejected:
			return cmp.Or(t.Status.Message, string(state))
		}
	}
	return ""
}
