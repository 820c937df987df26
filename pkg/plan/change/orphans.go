package change

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// orphans returns the services of a stack that a deploy does not define, by ID: they were taken
// out of the compose file, or renamed in it.
func orphans(snap *api.Snapshot, req *api.DeployRequest) []*api.Service {
	defined := make(map[string]bool, len(req.Services))
	for i := range req.Services {
		defined[req.Services[i].Name] = true
	}
	for _, name := range req.Disabled {
		defined[name] = true
	}
	return slices.DeleteFunc(api.Sorted(snap.Services), func(s *api.Service) bool {
		return s.Stack != req.Stack || defined[s.Spec.Name] || s.Spec.PreStartStep != nil // see followPreStart
	})
}

func names(services []*api.Service) string {
	var list []string
	for _, s := range services {
		list = append(list, s.Spec.Name)
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

// settleOrphans removes the orphans of a deploy, or warns that they run on.
func (p *Plan) settleOrphans(req *api.DeployRequest) {
	left := orphans(p.after, req)
	switch {
	case req.Prune:
		p.remove(left)
	case len(left) > 0:
		p.orphans = append(p.orphans, left...)
		p.Warn("stack %s also has services that this deploy does not define: %s; they run on, and --prune removes them", req.Stack, names(left))
	}
}

// IsOrphan reports whether a service stays in a deployed stack whose file does not define it any more.
func (p *Plan) IsOrphan(svc *api.Service) bool { return slices.Contains(p.orphans, svc) }

// CheckClaims returns the conflict that check finds in the state with all changes. So a port or a host name can move
// from one service to another. If only the stack's orphans cause the conflict, the error says so.
func (p *Plan) CheckClaims(check func(*api.Snapshot) error) error {
	conflict := check(p.after)
	if conflict == nil || len(p.orphans) == 0 || check(p.after.With(removals(p.orphans))) != nil {
		return conflict
	}
	return api.Errorf(api.CodeOf(conflict), "%v; this deploy does not define %s any more: remove it with --prune", conflict, names(p.orphans))
}
