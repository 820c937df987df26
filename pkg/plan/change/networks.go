package change

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/ipam"
)

// planNetworks creates a stack's missing networks. They get their numbers at once, so that
// running tasks can join them as soon as their service moves there.
func planNetworks(snap *api.Snapshot, req *api.DeployRequest, newID func() string) ([]api.Change, error) {
	var changes []api.Change
	for _, spec := range req.Networks {
		old := snap.NetworkByName(spec.Name)
		switch {
		case spec.External && (old == nil || old.Removing && old.Stack == ""):
			return nil, api.Errorf(api.CodeNotFound, "network %s is external but does not exist: create it with `orch network create %s`", spec.Name, shell.Operand(spec.Name))
		case old == nil:
			changes = append(changes, api.Change{Network: &api.Network{
				ID: api.NetworkID(newID()), Name: spec.Name, Stack: req.Stack, Internal: spec.Internal, Encrypted: spec.Encrypted,
			}})
		case spec.External:
		case old.Stack == "" && req.Stack != "":
			return nil, api.Errorf(api.CodeConflict, "network %s exists outside of the stack: to use it, declare it external", spec.Name)
		case old.Stack != req.Stack:
			return nil, api.Errorf(api.CodeConflict, "network %s exists and belongs to stack %q", spec.Name, old.Stack)
		case old.Internal != spec.Internal || old.Encrypted != spec.Encrypted || old.Removing:
			next := *old
			next.Internal, next.Encrypted, next.Removing = spec.Internal, spec.Encrypted, false
			changes = append(changes, api.Change{Network: &next})
		}
	}
	return api.Merge(changes, ipam.Numbers(snap.With(changes))), nil
}

// CreateNetwork creates a network.
type CreateNetwork struct {
	Spec  api.NetworkSpec
	Stack string // empty: none
}

func (e CreateNetwork) apply(p *Plan) error {
	if old := p.after.NetworkByName(e.Spec.Name); old != nil && !old.Removing {
		return api.Errorf(api.CodeConflict, "network %s already exists", e.Spec.Name)
	}
	changes, err := planNetworks(p.after, &api.DeployRequest{Stack: e.Stack, Networks: []api.NetworkSpec{e.Spec}}, p.in.NewID)
	p.Add(changes...)
	return err
}
