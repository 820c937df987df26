// Package jobs runs the jobs of compose files: on a schedule, on request, and for services that depend on them.
//
// A job is a service with an api.JobSpec, so images, secrets, volumes, placement and logs are the core's. This
// package keeps the service's api.JobState. The orchestrator creates the task of the current run.
package jobs

import (
	"reflect"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// New returns the feature.
func New() feature.Feature {
	return feature.Feature{Name: "jobs", Check: check, Plan: plan, Problems: problems, ServeManager: serve}
}

// check refuses jobs that cannot work, and restarts that would do nothing.
func check(p *change.Plan) error {
	for _, svc := range p.ChangedIn(func(old, next *api.ServiceSpec) bool { return next.Job != nil && !reflect.DeepEqual(old, next) }) {
		if svc.Spec.Job == nil {
			continue
		}
		if err := checkSpec(&svc.Spec); err != nil {
			return err
		}
	}
	for _, o := range p.Outcomes {
		isChanged := o.Action != api.ActionUnchanged && o.Action != api.ActionRemoved
		if isChanged && o.Service.Spec.Mode.Job() && p.After().Withholds(o.Service) {
			p.Warn("this cluster is a rehearsal of a restore, and runs no job: %s does not run, and what depends on it waits", o.Service.Spec.Name)
		}
		if o.Action == api.ActionRestarted && o.Service.Spec.Job != nil && len(p.After().Awaiting(o.Service)) == 0 {
			return api.Errorf(api.CodeInvalid, "%s is a job with triggers: use `orch job run %[1]s` or `orch job stop %[1]s`", o.Service.Spec.Name)
		}
	}
	return nil
}

func checkSpec(spec *api.ServiceSpec) error {
	switch {
	case spec.Mode != api.ModeReplicatedJob || spec.OnAddressChange != nil || spec.Job.Timeout < 0:
		return api.Errorf(api.CodeInvalid, "job %s needs the mode replicated-job and a timeout that is not negative, and cannot be an address hook", spec.Name)
	case spec.Replicas > 1:
		return api.Errorf(api.CodeInvalid, "job %s has one run at a time: scale it to 0 to pause its schedule, and to 1 to resume", spec.Name)
	case len(spec.Job.Schedules) > api.MaxSchedules:
		return api.Errorf(api.CodeInvalid, "job %s has %d schedules: give at most %d", spec.Name, len(spec.Job.Schedules), api.MaxSchedules)
	}
	if _, err := parse(spec.Job.Schedules); err != nil {
		return api.Errorf(api.CodeInvalid, "job %s: %v", spec.Name, err)
	}
	return nil
}
