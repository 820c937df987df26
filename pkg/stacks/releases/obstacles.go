package releases

import (
	"cmp"
	"maps"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// today is what rollbacks must know of the present state. One value serves all releases of all stacks.
type today struct {
	snap         *api.Snapshot
	routeSecrets map[string]bool
	// guarded says, by stack and service, whether a port has an x-orch.allow.
	guarded map[string]map[string]bool
}

func todayOf(snap *api.Snapshot) *today {
	t := &today{snap: snap, routeSecrets: map[string]bool{}, guarded: map[string]map[string]bool{}}
	for _, svc := range snap.Services {
		for _, name := range svc.Spec.RouteSecrets() {
			t.routeSecrets[name] = true
		}
		if t.guarded[svc.Stack] == nil {
			t.guarded[svc.Stack] = map[string]bool{}
		}
		t.guarded[svc.Stack][svc.Spec.Name] = slices.ContainsFunc(svc.Spec.Ports, isGuarded)
	}
	return t
}

// checked returns the releases of one stack with CannotReturn. It does not know whether the images still exist.
func (t *today) checked(h history, known *knownNeeds) ([]api.Release, error) {
	list, err := h.releases()
	if err != nil {
		return nil, err
	}
	stack := h.last().stack()
	var blocked error // it applies to all earlier releases too
	if t.guarded[stack] == nil {
		blocked = find.NoStack(stack)
	}
	guarded := maps.Collect(maps.All(t.guarded[stack])) // in the last form of each service
	var n needs
	for i, s := range slices.Backward(h) {
		r := &list[i]
		n, err = known.of(s, n)
		blocked = cmp.Or(blocked, err)
		opensPort := n.checkPorts(r.Number, guarded)
		if why := cmp.Or(blocked, opensPort, t.checkObjects(r, n.networks, n.files)); why != nil {
			r.CannotReturn = why.Error()
		}
	}
	return list, nil
}

// checkPorts refuses a release that would open a guarded port. It adds the services that guarded does not have yet.
func (n needs) checkPorts(release int, guarded map[string]bool) (refusal error) {
	for _, svc := range n.services {
		if _, isKnown := guarded[svc.name]; !isKnown {
			guarded[svc.name] = svc.isGuarded
		}
		refusal = cmp.Or(refusal, checkNetworkMode(release, svc.name, svc.mode, guarded[svc.name]))
	}
	return refusal
}

// checkNetworkMode refuses the host's network for a service whose last form has a guarded port.
func checkNetworkMode(release int, service string, mode api.NetworkMode, isGuarded bool) error {
	if mode != api.NetworkHost || !isGuarded {
		return nil
	}
	return api.Errorf(api.CodeConflict, "release %d runs %s with network_mode: host, which would end the x-orch.allow of its port: "+
		"guard the port in the nodes' firewalls, deploy the service without allow, and roll back with --to %[1]d", release, service)
}

// checkObjects refuses a release whose networks, secrets or configs a rollback cannot provide.
func (t *today) checkObjects(r *api.Release, networks []api.NetworkSpec, files []version) error {
	for _, n := range networks {
		if n.External && t.snap.NetworkByName(n.Name) == nil {
			return api.Errorf(api.CodeNotFound, "release %[1]d needs the network %[2]s, which was removed: create it again with `orch network create %[3]s`", r.Number, n.Name, shell.Operand(n.Name))
		}
	}
	for _, v := range files {
		present := t.snap.FileByName(v.Class, v.Name)
		switch {
		case present == nil && (!t.isRestorable(r.Stack, v) || t.isInRoute(v)):
			return api.Errorf(api.CodeNotFound, "release %[1]d needs the %[2]s %[3]s, which was removed: create it again with `orch %[2]s create %[3]s FILE`", r.Number, v.Class, shell.Word(v.Name))
		case present != nil && !v.External && present.Stack != "" && present.Stack != r.Stack:
			return api.Errorf(api.CodeConflict, "release %d needs the %s %s, whose name now belongs to stack %s", r.Number, v.Class, v.Name, present.Stack)
		}
	}
	return nil
}

// isRestorable reports whether a file belongs to the stack, and the history has its content.
func (t *today) isRestorable(stack string, v version) bool {
	if v.External || dataOf(t.snap, v.ID) == nil {
		return false
	}
	present := t.snap.FileByName(v.Class, v.Name)
	return present == nil || change.OwnerOfFile(present) == stack
}

func (t *today) isInRoute(v version) bool {
	return v.Class == api.ClassSecret && t.routeSecrets[v.Name]
}
