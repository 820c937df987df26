package change

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// A step of pre_start is a job on which its service depends: see api.PreStartStep. So a step is placed, awaited
// and reported like any migration. This file keeps the steps in line with their service, whatever the edit.

// followPreStart runs the steps of each service that gets a new version, and removes the steps that no
// service needs any more.
func (p *Plan) followPreStart() {
	steps := make(map[api.ServiceID]*api.Service)
	for id, svc := range p.after.Services {
		if svc.Spec.PreStartStep != nil {
			steps[id] = svc
		}
	}
	for _, step := range api.Sorted(steps) {
		owner := p.after.ServiceByName(step.Spec.PreStartStep.Of)
		needed := api.Dependency{Service: step.Spec.Name, Condition: api.DependencyCompleted}
		if owner == nil || !slices.Contains(owner.Spec.DependsOn, needed) {
			p.remove([]*api.Service{step})
		} else if old := p.in.Snapshot.Services[owner.ID]; old != nil && isNewVersion(old, owner) {
			p.repeatStep(step, &old.Spec, &owner.Spec)
		}
	}
	for _, svc := range p.services() {
		p.forgetRemovedSteps(svc)
		p.warnSecondWriter(svc)
	}
}

// warnSecondWriter warns if a step is about to write to a volume of its service's old version, which serves meanwhile.
func (p *Plan) warnSecondWriter(step *api.Service) {
	before := p.in.Snapshot
	if old := before.Services[step.ID]; step.Spec.PreStartStep == nil || old != nil && old.Spec.SameTasks(&step.Spec) {
		return
	}
	owner := before.ServiceByName(step.Spec.PreStartStep.Of)
	if owner == nil || !slices.ContainsFunc(find.Tasks(before, owner.ID), (*api.Task).MayRun) {
		return
	}
	next, shared := p.after.ServiceByName(owner.Spec.Name), p.after.SharedVolumes()
	for _, m := range step.Spec.Task.Mounts {
		writes := func(o api.Mount) bool { return o.NamedVolume() && !o.ReadOnly && o.Source == m.Source }
		if writes(m) && slices.ContainsFunc(owner.Spec.Task.Mounts, writes) && !shared.Has(&m, m.Source) && !next.Spec.AllowsManyWriters(m.Source) {
			p.Warn("a pre_start step of %s can write to the volume %s while the old version runs, which destroys a database. Give the step per_replica: true, "+
				"or mount the volume read-only in it. If both may write, give the volume x-orch: {writers: many}", owner.Spec.Name, m.Source)
		}
	}
}

// isNewVersion reports whether next has other tasks than old. A restart and a rollback are no new version.
func isNewVersion(old, next *api.Service) bool {
	spec := next.Spec
	spec.Task.Forced = old.Spec.Task.Forced
	return !next.Update.IsRollback() && !old.Spec.SameTasks(&spec)
}

// repeatStep makes a step run for the next version of its service.
func (p *Plan) repeatStep(step *api.Service, old, next *api.ServiceSpec) {
	spec := step.Spec
	named := slices.IndexFunc(p.Outcomes, func(o Outcome) bool { return o.Service.ID == step.ID })
	if named < 0 { // the service was changed by hand
		spec = inherited(spec, old, next)
	}
	if before := p.in.Snapshot.Services[step.ID]; before != nil && before.Spec.SameTasks(&spec) {
		spec.Task.Forced++
	} else if named >= 0 {
		return // it runs anyway
	}
	repeated := step.WithSpec(spec, p.in.Now)
	if named < 0 {
		p.Put(repeated, api.ActionUpdated)
		return
	}
	p.Outcomes[named].Service, p.Outcomes[named].Action = repeated, api.ActionUpdated
	p.Add(api.Change{Service: repeated})
}

// inherited returns a step's spec after its service has changed from old to next. The step keeps the settings
// in which it differs from the service.
func inherited(step api.ServiceSpec, old, next *api.ServiceSpec) api.ServiceSpec {
	task := &step.Task
	if !step.PreStartStep.OwnImage {
		task.Image, task.Pin, task.RegistryAuth = next.Task.Image, next.Task.Pin, next.Task.RegistryAuth
	}
	follow(&task.Files, old.Task.Files, next.Task.Files)
	follow(&task.Mounts, old.Task.Mounts, next.Task.Mounts)
	follow(&task.ClusterSocket, old.Task.ClusterSocket, next.Task.ClusterSocket)
	follow(&task.User, old.Task.User, next.Task.User)
	follow(&task.WorkingDir, old.Task.WorkingDir, next.Task.WorkingDir)
	follow(&task.Entrypoint, old.Task.Entrypoint, next.Task.Entrypoint)
	follow(&task.Limits, old.Task.Limits, next.Task.Limits)
	follow(&step.Networks, old.Networks, next.Networks)
	follow(&step.Placement.Constraints, old.Placement.Constraints, next.Placement.Constraints)
	step.Reach = next.Reach // a rollback may have changed only the service's
	own := slices.DeleteFunc(slices.Clone(task.Env), func(v string) bool { return slices.Contains(old.Task.Env, v) })
	task.Env = changedEnv(next.Task.Env, own, nil)
	return step
}

func follow[T any](field *T, old, next T) {
	if reflect.DeepEqual(*field, old) {
		*field = next
	}
}

// forgetRemovedSteps ends a service's dependency on steps that do not exist. A rollback can bring such a
// dependency back, and the next restart would wait forever.
func (p *Plan) forgetRemovedSteps(svc *api.Service) {
	var kept []api.Dependency
	for _, d := range svc.Spec.DependsOn {
		if !api.IsStepName(d.Service, svc.Spec.Name) || p.after.ServiceByName(d.Service) != nil {
			kept = append(kept, d)
		}
	}
	if len(kept) < len(svc.Spec.DependsOn) {
		next := *svc
		next.Spec.DependsOn = kept
		p.Add(api.Change{Service: &next})
	}
}

// addHookFields adds the settings of hooks to the fields of a spec.
func (out fields) addHookFields(all api.Hooks) {
	for i, c := range all.PreStart {
		at := fmt.Sprintf("pre_start[%d]", i)
		out.addEnv(at+".", c.Env)
		out[at+".image content"] = shortPin(c.Pin)
		c.Env, c.Pin = nil, api.ImagePin{}
		out.add(at, reflect.ValueOf(c))
	}
	for key, list := range map[string][]api.Hook{"post_start": all.PostStart, "pre_stop": all.PreStop} {
		for i, h := range list {
			at := fmt.Sprintf("%s[%d]", key, i)
			out.addEnv(at+".", h.Env)
			h.Env = nil
			out.add(at, reflect.ValueOf(h))
		}
	}
}
