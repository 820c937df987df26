package change

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/passwords"
)

// Unbuilt is the pin of an image that a deploy would build. A plan assumes that it differs from the running one.
var Unbuilt = api.ImagePin{ID: "(built by the deploy)"}

// Describe returns the plan for users: what changes, field by field, and the consequences.
func (p *Plan) Describe() *api.Plan {
	outline := p.Outline()
	plan := &api.Plan{Services: []api.PlannedService{}, Objects: outline.Volumes, Consequences: outline.Consequences}
	if refusal := p.Refusal(); refusal != nil {
		plan.Refusal, plan.Accept = refusal.Error(), api.Unaccepted(refusal)
	}
	before, known := p.in.Snapshot, p.knownPasswords()
	named := make(map[api.ServiceID]api.PlannedService)
	for i, o := range p.Outcomes {
		named[o.Service.ID] = outline.Services[i]
		if o.Action == api.ActionRemoved {
			plan.Services = append(plan.Services, outline.Services[i])
		}
	}
	for _, svc := range p.services() {
		planned := named[svc.ID]
		planned.Name, planned.Action = svc.Spec.Name, cmp.Or(planned.Action, api.ActionUpdated)
		old := before.Services[svc.ID]
		switch {
		case old == nil:
			planned.Action, planned.Fields = api.ActionCreated, []api.FieldChange{{Field: "image", To: svc.Spec.Task.Image}}
		case old != svc:
			planned.Fields = specDifference(&old.Spec, &svc.Spec, known(svc.Stack))
			planned.Note = withScaleNote(planned.Note, old, svc)
		}
		plan.Services = append(plan.Services, planned)
		if svc.InCanary() && taskSpec(&old.Spec, &svc.Spec) && !old.Spec.Task.Singleton {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("service %s first gets a canary, with %v; its other tasks wait", svc.Spec.Name, *svc.Spec.Canary))
		}
	}
	for _, c := range p.Changes {
		if o := describeObject(before, c); o.Action != api.ActionUnchanged {
			plan.Objects = append(plan.Objects, o)
		}
	}
	return plan
}

// withScaleNote adds to a note that a deploy reverts a number of replicas that a user has set by hand.
func withScaleNote(note string, old, next *api.Service) string {
	wasScaled := old.Deployed != nil && old.Deployed.Replicas != old.Spec.Replicas
	if !wasScaled || next.Deployed != nil || next.Spec.Replicas == old.Spec.Replicas {
		return note
	}
	reverts := fmt.Sprintf("reverts --replicas %d, set since the last deploy", old.Spec.Replicas)
	if note == "" {
		return reverts
	}
	return note + "; " + reverts
}

// Reverts returns the settings that the plan's first outcome changes, if that is a rollback.
func (p *Plan) Reverts() []api.FieldChange {
	o := p.Outcomes[0]
	if o.Action != api.ActionRollingBack {
		return nil
	}
	return specDifference(&p.in.Snapshot.Services[o.Service.ID].Spec, &o.Service.Spec, p.knownPasswords()(o.Service.Stack))
}

// describeObject describes the change of a node, a network or a file. Other objects count as unchanged.
func describeObject(before *api.Snapshot, c api.Change) api.PlannedObject {
	o := api.PlannedObject{Action: api.ActionUpdated}
	switch {
	case c.Node != nil:
		o.Kind, o.Name = "node", c.Node.Hostname
		old := before.Nodes[c.Node.ID]
		o.Fields = append(difference(nodeFields(old), nodeFields(c.Node)), labelDifference(old.Labels, c.Node.Labels)...)
		slices.SortFunc(o.Fields, func(a, b api.FieldChange) int { return cmp.Compare(a.Field, b.Field) })
	case c.Network != nil:
		o.Kind, o.Name = "network", c.Network.Name
		switch old := before.Networks[c.Network.ID]; {
		case c.Network.Removing && !old.Removing:
			o.Action = api.ActionRemoved
		case old == nil || old.Removing && !c.Network.Removing:
			o.Action = api.ActionCreated
		default:
			o.Fields = difference(networkFields(old.Internal, old.Encrypted), networkFields(c.Network.Internal, c.Network.Encrypted))
		}
	case c.File != nil && !cmp.Or(before.Files[c.File.ID], c.File).Class.Hidden(): // a deletion does not name the class
		o.Kind, o.Name = string(c.File.Class), c.File.Name
		switch old := before.Files[c.File.ID]; {
		case old != nil:
			o.Fields = labelDifference(old.Labels, c.File.Labels)
		case before.FileByName(c.File.Class, c.File.Name) != nil:
			o.Fields = []api.FieldChange{{Field: "content", From: api.Hidden, To: api.Hidden}}
		default:
			o.Action = api.ActionCreated
		}
	}
	if o.Action == api.ActionUpdated && len(o.Fields) == 0 {
		o.Action = api.ActionUnchanged
	}
	return o
}

// Compare lists the services that differ between two lists, by name, in the words of a plan. known has the
// passwords of both lists.
func Compare(old, next []api.ServiceSpec, known *passwords.Known) []api.PlannedService {
	pairs := make(map[string][2]*api.ServiceSpec)
	for side, specs := range [2][]api.ServiceSpec{old, next} {
		for i := range specs {
			pair := pairs[specs[i].Name]
			pair[side] = &specs[i]
			pairs[specs[i].Name] = pair
		}
	}
	list := []api.PlannedService{}
	for _, name := range api.SortedKeys(pairs) {
		switch was, is := pairs[name][0], pairs[name][1]; {
		case was == nil:
			list = append(list, api.PlannedService{Name: name, Action: api.ActionCreated, Fields: []api.FieldChange{{Field: "image", To: is.Task.Image}}})
		case is == nil:
			list = append(list, api.PlannedService{Name: name, Action: api.ActionRemoved})
		case !reflect.DeepEqual(was, is):
			if fields := specDifference(was, is, known); len(fields) > 0 {
				list = append(list, api.PlannedService{Name: name, Action: api.ActionUpdated, Fields: fields})
			}
		}
	}
	return list
}

// CompareNetworks lists the settings that differ between two versions of a network.
func CompareNetworks(old, next api.NetworkSpec) []api.FieldChange {
	return difference(networkFields(old.Internal, old.Encrypted), networkFields(next.Internal, next.Encrypted))
}
