package volume

import (
	"cmp"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// A policy arrives in the specs of the services that mount its volume. The record has the policy that a user set last.
// Left-over services may still have an earlier one, which then decides nothing.

// Wish is a policy in the spec of a service.
type Wish struct {
	api.BackupPolicy
	Service *api.Service
}

func byKeep(a, b Wish) int { return cmp.Compare(a.Keep, b.Keep) }

// policiesOf returns the policies of services, by the names of their volumes.
func policiesOf(snap *api.Snapshot, services iter.Seq[*api.Service]) map[string][]Wish {
	all := map[string][]Wish{}
	for svc := range services {
		for _, p := range svc.Spec.Backups {
			for _, name := range NamesOf(snap, svc, p.Volume) {
				all[name] = append(all[name], Wish{p, svc})
			}
		}
	}
	return all
}

// NamesOf returns the volumes that a mount's source stands for in a service.
func NamesOf(snap *api.Snapshot, svc *api.Service, source string) []string {
	if !strings.Contains(source, "{{") {
		return []string{source}
	}
	var names []string
	if !svc.Spec.Mode.Global() && !strings.Contains(source, "Task.ID") {
		for slot := range max(svc.Spec.Replicas, 1) {
			names = append(names, TaskOf(svc, slot+1, "").Fill(source, nil))
		}
	}
	for _, t := range snap.Tasks {
		if t.ServiceID == svc.ID && t.NodeID != "" && t.IsLive() {
			names = append(names, t.Fill(source, snap.Nodes[t.NodeID]))
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return strings.Contains(name, "{{") })
}

// TaskOf returns a task that a slot could have, to fill in placeholders.
func TaskOf(svc *api.Service, slot int, node api.NodeID) *api.Task {
	return &api.Task{ServiceID: svc.ID, ServiceName: svc.Spec.Name, Stack: svc.Stack, Slot: slot, NodeID: node, Spec: svc.Spec.Task}
}

// followPolicies keeps each record's policy while a service has it. Otherwise the volume gets another service's
// policy, or none.
func (r *Records) followPolicies() {
	wishes := policiesOf(r.snap, maps.Values(r.snap.Services))
	for name := range wishes {
		r.edit(name)
	}
	r.policies = make(map[string]Wish, len(wishes))
	for name, v := range r.byName {
		if len(wishes[name]) == 0 {
			v.setPolicy(nil)
			continue
		}
		r.policies[name] = slices.MinFunc(wishes[name], v.prefer)
		v.setPolicy(new(r.policies[name]))
	}
}

// prefer ranks policies: the record's own, the owner's, a dump, and then the shorter interval.
func (v *Volume) prefer(a, b Wish) int {
	first := func(is func(Wish) bool) int {
		switch {
		case is(a) == is(b):
			return 0
		case is(a):
			return -1
		}
		return 1
	}
	return cmp.Or(
		first(func(w Wish) bool { return reflect.DeepEqual(&w.BackupPolicy, v.Policy) }),
		first(func(w Wish) bool { return v.Policy != nil && w.Service.Stack == v.Owner }),
		first(func(w Wish) bool { return w.Dump != nil }),
		cmp.Compare(a.Every, b.Every),
		cmp.Compare(a.Service.Spec.Name, b.Service.Spec.Name),
	)
}

// setPolicy replaces the policy; next may be nil. Existing backups keep the life that the previous policy gave them.
func (v *Volume) setPolicy(next *Wish) {
	if v.Policy != nil && (next == nil || next.Keep < v.Policy.Keep) {
		v.promise(v.Policy.Keep)
	}
	if v.Policy = nil; next != nil {
		v.Policy, v.Owner = &next.BackupPolicy, next.Service.Stack
	}
}

// Policies returns the policy of each volume that has one, with a service that has the policy.
func (r *Records) Policies() map[string]Wish { return r.policies }

// PlanPolicies gives volumes the policies of services that a user has just set. It refuses a second policy for
// another stack's volume.
func PlanPolicies(before, after *api.Snapshot, services []*api.Service) ([]api.Change, error) {
	r, was, set := Read(after), Read(before), policiesOf(after, slices.Values(services))
	for _, name := range api.SortedKeys(set) {
		next, has, had := slices.MinFunc(set[name], new(Volume).prefer), r.policies[name], was.policies[name]
		if had.Service != nil && has.Service.ID == had.Service.ID && has.Service.Stack != next.Service.Stack && !reflect.DeepEqual(has.BackupPolicy, next.BackupPolicy) {
			return nil, api.Errorf(api.CodeConflict, "service %s: volume %s has a backup policy already, from the service %s (%s), and a volume has only one: "+
				"remove x-orch.backup from one of the two files", next.Service.Spec.Name, name, has.Service.Spec.Name, has.BackupPolicy)
		}
		if has.Service.Stack == next.Service.Stack || had.Service == nil {
			r.edit(name).setPolicy(&next)
		}
	}
	return r.changes(), nil
}
