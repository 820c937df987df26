package api

import (
	"fmt"
	"slices"
	"strings"
)

// Use is a place where a user has written something that older versions of orch would drop.
type Use struct {
	*addition
	service *ServiceSpec // nil: the request itself
}

// Uses are checked against the cluster's nodes before anything is changed.
type Uses []Use

// Versioned is a request that may have fields which older leaders do not know. They would ignore these
// fields, so the client has to check the uses.
type Versioned interface{ Uses() Uses }

func usesIf(service *ServiceSpec, used func(*addition) bool) (uses Uses) {
	for i := range additions {
		if a := &additions[i]; used(a) {
			uses = append(uses, Use{a, service})
		}
	}
	return uses
}

// UsesSince returns what the spec uses anew, compared with old, which is nil for a new service.
func (s *ServiceSpec) UsesSince(old *ServiceSpec) Uses {
	return usesIf(s, func(a *addition) bool {
		return a.inSpec(s) && (!a.inSpec(old) || a.differs != nil && a.differs(old, s))
	})
}

// Uses implements Versioned.
func (r *DeployRequest) Uses() Uses {
	uses := usesIf(nil, func(a *addition) bool { return a.deploy != nil && a.deploy(r) })
	for i := range r.Services {
		uses = append(uses, r.Services[i].UsesSince(nil)...)
	}
	return uses
}

// Uses implements Versioned.
func (r *SetServiceRequest) Uses() Uses {
	return append(r.Spec.UsesSince(r.Was), (&DeployRequest{NoDeps: r.NoDeps}).Uses()...)
}

// Uses implements Versioned.
func (r *RestartRequest) Uses() Uses { return (&DeployRequest{NoDeps: r.NoDeps}).Uses() }

// Uses implements Versioned. A plan is refused like its request.
func (r *PlanRequest) Uses() Uses {
	switch {
	case r.Deploy != nil:
		return r.Deploy.Uses()
	case r.SetService != nil:
		return r.SetService.Uses()
	}
	return nil
}

// Uses implements Versioned.
func (r *UpdateClusterRequest) Uses() Uses {
	return usesIf(nil, func(a *addition) bool { return a.setting != nil && a.setting(r) })
}

// Uses implements Versioned.
func (r *RemoveNodeRequest) Uses() Uses {
	return usesIf(nil, func(a *addition) bool { return a.removal != nil && a.removal(r) })
}

// Uses implements Versioned.
func (r *UpdateStoreRequest) Uses() Uses {
	return usesIf(nil, func(a *addition) bool { return a.store != nil && a.store(r) })
}

// Uses implements Versioned.
func (r *CreateStoreRequest) Uses() Uses { return (&UpdateStoreRequest{Workers: r.Workers}).Uses() }

// Check returns an error with a line for each use that some of the nodes lack.
func (uses Uses) Check(nodes []*Node) error {
	var problems []string
	for _, u := range uses {
		needed := slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return !u.needs(n) })
		old := without(needed, u.feature)
		if len(old) == 0 {
			continue
		}
		problem := fmt.Sprintf("%s needs orch %s: upgrade %s first", u.name, u.since, strings.Join(old, ", "))
		if u.service != nil && u.service.Name != "" {
			problem = "service " + u.service.Name + ": " + problem
		}
		problems = append(problems, problem)
	}
	return Refuse(CodeConflict, problems)
}

// UnknownTo returns the uses that one of these managers would drop. As the leader, that manager cannot check them.
func (uses Uses) UnknownTo(managers []*Node) Uses {
	return slices.DeleteFunc(slices.Clone(uses), func(u Use) bool { return len(without(managers, u.feature)) == 0 })
}

func (u Use) needs(n *Node) bool {
	switch {
	case n.Role == RoleManager, u.needed == allNodes:
		return true
	case n.State != NodeReady, u.needed == managers:
		return false
	case u.needed == readyNodes:
		return true
	}
	_, unmet := u.service.Placement.Unmet(n)
	return !unmet
}

// EndsWayBack lists the additions that some of these managers could not read in the stored state.
func EndsWayBack(managers []*Node) (names []string) {
	for i := range additions {
		if a := &additions[i]; a.format != 0 && a.feature != "" && len(without(managers, a.feature)) > 0 {
			names = append(names, a.name)
		}
	}
	return names
}
