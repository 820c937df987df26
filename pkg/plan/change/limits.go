package change

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// warnIgnoredLimits warns if a service starts tasks, and a node that may get one cannot enforce one of its limits.
func (f *forecast) warnIgnoredLimits(svc *api.Service) (warnings []string) {
	spec := &svc.Spec
	ignores := func(n *api.Node) bool {
		return len(n.Info.Unenforced) > 0 && n.Availability == api.AvailabilityActive && find.Suits(&spec.Placement, n)
	}
	nodes := map[api.LimitKind][]string{}
	for _, n := range find.ReadyNodes(f.after, ignores) {
		for _, kind := range n.Info.IgnoredLimits(&spec.Task) {
			nodes[kind] = append(nodes[kind], n.Hostname)
		}
	}
	isStart := func(e event) bool { return e.verb == api.StepStart && e.task.ServiceID == svc.ID }
	if len(nodes) == 0 || !slices.ContainsFunc(f.events, isStart) {
		return nil
	}
	for _, kind := range api.SortedKeys(nodes) {
		warnings = append(warnings, fmt.Sprintf("service %s: its limit %q has no effect on %s, because the kernel lacks that controller; `orch doctor` says what to do",
			spec.Name, kind, some(nodes[kind])))
	}
	return warnings
}
