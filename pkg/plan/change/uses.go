package change

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// followFiles gives a service that rolls back to a removed secret or config the one that has its name today.
func (p *Plan) followFiles() {
	for _, o := range p.Outcomes {
		old, svc := p.in.Snapshot.Services[o.Service.ID], p.after.Services[o.Service.ID]
		if old == nil || svc == nil {
			continue
		}
		next := *svc
		next.Spec.Task.Files = slices.Clone(next.Spec.Task.Files)
		for i, ref := range next.Spec.Task.Files {
			if p.after.Files[ref.ID] != nil || old.Spec.Task.Uses(ref.ID) {
				continue
			}
			if today := p.after.FileByName(ref.Class, ref.Name); today != nil {
				next.Spec.Task.Files[i].ID = today.ID
				p.Warn("%s %s has today's content: the earlier one was removed", ref.Class, ref.Name)
				p.Add(api.Change{Service: &next})
			}
		}
	}
}

// useLists refuses a rule whose list is missing, as the commit will. It also makes a removal of the list at the same
// time fail as a conflict.
func (p *Plan) useLists() error {
	if network.StartsUsingList(p.in.Snapshot, p.Changes) {
		p.Add(api.Change{Cluster: p.after.Cluster})
	}
	return network.CheckLists(p.in.Snapshot, p.Changes)
}

// touchUsed returns unchanged copies of the files and networks that services start to use
// with these changes, which lead from snap to after. Writing them makes a removal at the same time fail as a conflict.
func touchUsed(snap, after *api.Snapshot, changes []api.Change) ([]api.Change, error) {
	written := make(map[api.Ref]bool)
	for _, c := range changes {
		written[c.Ref()] = true
	}
	var touched []api.Change
	touch := func(c api.Change) {
		if !written[c.Ref()] {
			written[c.Ref()] = true
			touched = append(touched, c)
		}
	}
	for _, c := range changes {
		if c.Service == nil || c.Delete {
			continue
		}
		var old api.ServiceSpec
		if svc := snap.Services[c.Service.ID]; svc != nil {
			old = svc.Spec
		}
		for _, ref := range c.Service.Spec.Task.Files {
			file := after.Files[ref.ID]
			switch {
			case old.Task.Uses(ref.ID):
			case file == nil: // a rollback needs it
				return nil, api.Errorf(api.CodeNotFound, "service %s needs the %s %s, which was removed: create it again with `orch %[2]s create %[3]s FILE`", c.Service.Spec.Name, ref.Class, shell.Word(ref.Name))
			default:
				touch(api.Change{File: file})
			}
		}
		for _, name := range c.Service.Spec.RouteSecrets() {
			file := after.FileByName(api.ClassSecret, name)
			switch {
			case slices.Contains(old.RouteSecrets(), name):
			case file == nil:
				return nil, api.Errorf(api.CodeNotFound, "an HTTP route of service %s needs the secret %s, which does not exist: create it with `orch secret create %s FILE`", c.Service.Spec.Name, name, shell.Word(name))
			default:
				touch(api.Change{File: file})
			}
		}
		for _, name := range c.Service.Spec.Networks {
			used := after.NetworkByName(name)
			switch {
			case slices.Contains(old.Networks, name):
			case used == nil: // a rollback needs it
				return nil, api.Errorf(api.CodeNotFound, "service %s needs the network %s, which was removed: deploy the stack to create it again", c.Service.Spec.Name, name)
			default:
				touch(api.Change{Network: used})
			}
		}
	}
	return touched, nil
}
