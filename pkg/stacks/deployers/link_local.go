package deployers

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// A stack is confined unless all its deployers have api.GrantLinkLocal, because each of them can change all its tasks.
// A stack that loses its last deployer still runs that user's code. So it stays confined until an admin deploys or
// removes it.

// lackLinkLocal has each stack with a deployer, and whether one of its deployers lacks the grant.
func lackLinkLocal(cluster *api.Cluster) map[string]bool {
	lacks := make(map[string]bool)
	for _, u := range cluster.Users {
		if u.Scope == nil {
			continue
		}
		for _, stack := range u.Scope.Stacks {
			lacks[stack] = lacks[stack] || !u.Scope.Allows(api.Grant(api.GrantLinkLocal))
		}
	}
	return lacks
}

// planConfinement keeps the records of network.ConfinedStacks.
func planConfinement(snap *api.Snapshot, _ time.Time, _ func() string) (changes []api.Change, _ time.Time) {
	if snap.Cluster == nil {
		return nil, time.Time{}
	}
	lacks, confined := lackLinkLocal(snap.Cluster), network.ConfinedStacks.Encoded(snap)
	for _, stack := range api.SortedKeys(lacks) {
		if lacks[stack] && confined[stack] == nil {
			put, _ := network.ConfinedStacks.Put(snap, stack, &struct{}{}) // a stack's name is a valid ID
			changes = append(changes, put...)
		}
	}
	for _, stack := range api.SortedKeys(confined) {
		isLacking, hasDeployer := lacks[stack]
		isGranted, isGone := hasDeployer && !isLacking, !hasDeployer && !exists(snap, stack)
		if isGranted || isGone {
			changes = append(changes, network.ConfinedStacks.Delete(snap, stack)...)
		}
	}
	return changes, time.Time{}
}

// exists reports whether a stack has a service, or a task that may run.
func exists(snap *api.Snapshot, stack string) bool {
	for _, svc := range snap.Services {
		if svc.Spec.Task.CountsFor(svc.Stack) == stack {
			return true
		}
	}
	for _, t := range snap.Tasks {
		if t.Spec.CountsFor(t.Stack) == stack && t.MayRun() {
			return true
		}
	}
	return false
}

// endConfinement frees a stack without deployers when an admin deploys it. A rollback may bring a deployer's code back,
// and frees nothing.
func endConfinement(p *change.Plan) error {
	for _, edit := range p.Edits() {
		deploy, isDeploy := edit.(change.Deploy)
		if !isDeploy || deploy.RollbackTo != 0 {
			continue
		}
		freed := network.ConfinedStacks.Delete(p.After(), deploy.Stack)
		if len(freed) == 0 {
			continue
		}
		if _, hasDeployer := lackLinkLocal(p.After().Cluster)[deploy.Stack]; !hasDeployer {
			p.Add(freed...)
		}
	}
	return nil
}
