package change

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// RemoveServices removes services. Their tasks are drained and stopped.
type RemoveServices struct{ *api.RemoveServicesRequest }

func (e RemoveServices) apply(p *Plan) error {
	if len(e.Services) == 0 {
		return api.Errorf(api.CodeInvalid, "name the services to remove")
	}
	services, err := find.Each(p.after, e.Services, nil, find.Service)
	if err != nil {
		return err
	}
	for _, svc := range services {
		if err := svc.Editable(); err != nil {
			return err
		}
	}
	p.remove(services)
	p.stopMigrations(func(t *api.Task) bool {
		return slices.ContainsFunc(services, func(svc *api.Service) bool { return svc.ID == t.ServiceID })
	})
	p.warnings = append(p.warnings, warnDependents(p.after, services)...)
	return nil
}

// RemoveStacks removes the services and networks of stacks. Tasks are drained and stopped, then the
// networks go. Named volumes stay.
type RemoveStacks struct{ *api.RemoveStacksRequest }

func (e RemoveStacks) apply(p *Plan) error {
	if len(e.Stacks) == 0 {
		return api.Errorf(api.CodeInvalid, "name the stacks to remove")
	}
	exists := make(map[string]bool)
	goes := func(stack string) bool {
		exists[stack] = stack != ""
		return stack != "" && slices.Contains(e.Stacks, stack)
	}
	p.remove(slices.DeleteFunc(find.Services(p.after, ""), func(svc *api.Service) bool { return !goes(svc.Stack) }))
	p.stopMigrations(func(t *api.Task) bool { return t.Stack != "" && slices.Contains(e.Stacks, t.Stack) })
	for _, n := range api.Sorted(p.after.Networks) {
		if !n.Removing && goes(n.Stack) {
			next := *n
			next.Removing = true
			p.Add(api.Change{Network: &next})
		}
	}
	for _, stack := range e.Stacks {
		files := adoptFiles(p.after, stack, func(f *api.File) bool { return f.Labels[stackLabel] == stack }) // the leader removes them once unused
		if !exists[stack] && len(files) == 0 {
			return find.NoStack(stack)
		}
		p.Add(files...)
		for _, f := range api.Sorted(p.after.Files) {
			if f.Stack == "" && StackOfFile(f) == stack {
				p.Warn("%s %s came from Docker Swarm, and stays: `orch %[1]s rm %[2]s` removes it", f.Class, shell.Word(f.Name))
			}
		}
	}
	return nil
}

func (p *Plan) remove(services []*api.Service) {
	p.Add(removals(services)...)
	for _, svc := range services {
		p.Outcomes = append(p.Outcomes, Outcome{Service: svc, Action: api.ActionRemoved})
	}
}

func removals(services []*api.Service) (changes []api.Change) {
	for _, svc := range services {
		changes = append(changes, api.Change{Service: svc, Delete: true})
	}
	return changes
}

// warnDependents warns about services that depend on removed ones.
func warnDependents(snap *api.Snapshot, removed []*api.Service) (warnings []string) {
	for _, svc := range find.Services(snap, "") {
		if step := svc.Spec.PreStartStep; step != nil && snap.ServiceByName(step.Of) == nil {
			continue // it is removed with its service
		}
		for _, d := range svc.Spec.DependsOn {
			if slices.ContainsFunc(removed, func(r *api.Service) bool { return r.Spec.Name == d.Service }) {
				warnings = append(warnings, fmt.Sprintf("%s depends on %s: its first start and its updates wait until %s is deployed again", svc.Spec.Name, d.Service, d.Service))
			}
		}
		owner := svc.Spec.Task.NetworkMode.Owner()
		if slices.ContainsFunc(removed, func(r *api.Service) bool { return r.Spec.Name == owner }) {
			warnings = append(warnings, fmt.Sprintf("%s has the network of %s: it stops until %s is deployed again", svc.Spec.Name, owner, owner))
		}
	}
	return warnings
}
