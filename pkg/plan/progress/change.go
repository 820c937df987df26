package progress

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// Change is what a user has asked for.
type Change struct {
	api.Goal
	Stack string // may be empty unless the goal is a deploy
	// At is when the wait for the change has begun. Earlier trouble gets time to end.
	At time.Time
	// Follows: later changes of its services belong to it, such as a restart. They do not replace it.
	Follows bool
}

// Report is the outcome of a change, with the figures behind it.
type Report struct {
	api.Outcome
	// Services has the statuses of the services that concern the change, by name.
	Services []api.ServiceStatus
	// Again is when the report changes although the state does not; zero: never.
	Again time.Time
}

// Of returns the outcome of a change.
//
// A change answers for the services that its goal names, except the unchanged ones. A deploy also answers for an
// update that it leaves paused, and for the failing tasks of a service whose dependency it has changed. All other
// trouble is only listed.
func Of(v *View, c Change) Report {
	j := newJudge(v.members(c), v.Now, v.factsOf)
	report := j.report(v.Acked)
	report.Warnings = v.dependencyWarnings(j)
	return report
}

// members returns the change with all services that concern it.
func (v *View) members(c Change) Change {
	named := c.Services
	c.Services = make(map[string]api.Aim, len(named))
	maps.Copy(c.Services, named)
	var services []*api.Service
	for name, aim := range named {
		svc := v.Service(name)
		if svc == nil {
			continue
		}
		if aim != api.AimRepaired {
			services = append(services, svc)
		}
		c.addSteps(name, svc.Update, svc.Spec.DependsOn)
	}
	if c.Deploy {
		for _, svc := range find.Services(v.Snap, c.Stack) {
			c.addInStack(v, svc)
		}
	}
	if added := v.addedFor(services); added != nil {
		c.Services[added.Spec.Name] = aimAdded
	}
	return c
}

// The rules give these aims to services that a goal leaves unchanged, or does not name.
const (
	aimDependant api.Aim = "dependant" // the change has updated one of its dependencies
	aimAdded     api.Aim = "added"     // the cluster runs it on behalf of the goal's services
	aimBeside    api.Aim = "beside"    // it is only in the same stack; see awaitsNeighbour
)

// addSteps adds the steps of pre_start that a service's update needs.
func (c *Change) addSteps(service string, u *api.UpdateStatus, needs []api.Dependency) {
	aim := c.Services[service]
	if !u.Running() || u.IsRollback() || !wantsSpec(aim) {
		return
	}
	for _, d := range needs {
		if api.IsStepName(d.Service, service) && !wantsSpec(c.Services[d.Service]) {
			c.Services[d.Service] = api.AimRuns
		}
	}
}

// addInStack gives an aim to a service that a deploy has not changed.
func (c *Change) addInStack(v *View, svc *api.Service) {
	isUpdated := func(d api.Dependency) bool {
		dep := v.Service(d.Service)
		return dep != nil && c.Services[d.Service] == api.AimChanged && dep.SpecVersion >= c.Index
	}
	switch name := svc.Spec.Name; {
	case wantsSpec(c.Services[name]):
	case svc.SpecVersion > c.Index: // a later change answers for it
	case svc.Update.Paused():
		c.Services[name] = api.AimRuns
	case svc.StartsOnce() && slices.ContainsFunc(svc.Spec.DependsOn, isUpdated):
		c.Services[name] = aimDependant
	case c.Services[name] == "":
		c.Services[name] = aimBeside
	}
}

// wantsSpec reports whether an aim is reached only when all tasks run the present spec.
func wantsSpec(aim api.Aim) bool { return aim == api.AimChanged || aim == api.AimRuns }

// severity orders the phases. The most severe part has the phase of the whole.
var severity = []api.Phase{
	api.PhaseDone, api.PhaseCanary, api.PhaseIncomplete, api.PhaseUnderWay, api.PhaseHeld, api.PhaseReplaced, api.PhaseFailed, api.PhaseRolledBack,
}

// report judges each service of the change, and sums up.
func (j *judge) report(acked api.Index) Report {
	r := Report{Outcome: api.Outcome{Phase: api.PhaseDone}}
	busy := map[api.Phase]bool{api.PhaseDone: acked < j.Index}
	for _, name := range api.SortedKeys(j.Services) {
		if j.Services[name] == aimBeside {
			busy[api.PhaseDone] = busy[api.PhaseDone] || j.awaitsNeighbour(name)
			continue
		}
		p, f := j.part(name), j.seen(name)
		if f != nil {
			r.Services = append(r.Services, f.ServiceStatus)
		}
		if f != nil && j.hasReached(f) {
			r.Reached = append(r.Reached, name)
		}
		switch {
		case p.Phase == api.PhaseDone:
			busy[api.PhaseDone] = busy[api.PhaseDone] || p.isBusy
		case j.counts(f, p):
			r.Parts = append(r.Parts, p.OutcomePart)
			busy[p.Phase] = busy[p.Phase] || p.isBusy
		case p.Phase == api.PhaseUnderWay && f.Failures >= maxFailures: // nothing depends on its recovery
			p.Why = f.Reason
			r.Troubled = append(r.Troubled, p.OutcomePart)
		case p.Phase == api.PhaseUnderWay:
			busy[api.PhaseDone] = true
		case p.Phase != api.PhaseCanary:
			r.Troubled = append(r.Troubled, p.OutcomePart)
		}
	}
	for _, p := range r.Parts {
		if slices.Index(severity, p.Phase) > slices.Index(severity, r.Phase) {
			r.Phase = p.Phase
		}
	}
	r.Busy = busy[r.Phase] || (r.Phase.Reached() && busy[api.PhaseDone])
	r.Again = j.again
	return r
}

// awaitsNeighbour reports whether a deploy stays open for an unchanged service that still starts. Its command waits for
// that service, and a crash meanwhile must fail the release in the history too. A job may run for days, so this wait ends.
func (j *judge) awaitsNeighbour(name string) bool {
	f := j.seen(name)
	isStarting := f.starting != nil && f.Failures < maxFailures
	return isStarting && j.from(j.restsSince.Add(repairPatience), done).Phase == api.PhaseUnderWay
}

// counts reports whether the change answers for a part. f is nil if the service is gone.
func (j *judge) counts(f *facts, p part) bool {
	switch j.Services[p.Service] {
	case api.AimUnchanged:
		return f == nil && j.isAllGone()
	case aimDependant:
		isFailing := p.Phase == api.PhaseUnderWay && f.Failures > 0
		return isFailing || p.Cause == api.CauseCrashes
	case aimAdded:
		return f != nil && f.Running == 0
	default:
		return true
	}
}

func (j *judge) isAllGone() bool {
	for name, aim := range j.Services {
		if aim != aimAdded && aim != aimBeside && j.lookUp(name) != nil {
			return false
		}
	}
	return true
}

// hasReached reports whether all running replicas of a service have the change.
func (j *judge) hasReached(f *facts) bool {
	hasEnded := !f.Update.Running() && !f.Update.Paused() && !j.isUndone(f)
	allAreNew := f.Running > 0 && f.UpToDate == f.Running && f.Failures == 0
	return j.hasBrought(f) && hasEnded && allAreNew
}

// blockedPatience gives the leader time to notice that tasks which run already have the new spec.
const blockedPatience = time.Second

// dependencyWarnings names --no-deps for each service that waits for a dependency which is down. A dependency that the
// change itself has changed is no reason: the service may need its new version.
func (v *View) dependencyWarnings(j *judge) (warnings []string) {
	isChanged := func(name string) bool { return j.Services[name] == api.AimChanged }
	for _, name := range api.SortedKeys(j.Services) {
		if f := j.seen(name); f == nil || !f.isBlocked || v.Now.Before(j.At.Add(blockedPatience)) {
			continue
		}
		down, isBehindMigration := v.blockers(name, 0)
		if len(down) == 0 || slices.ContainsFunc(down, isChanged) {
			continue
		}
		advice := "`orch service update --no-deps " + shell.Word(name) + "` goes on without it"
		if isBehindMigration {
			advice = "its migration or pre_start step must run first, and --no-deps does not pass that"
		}
		warnings = append(warnings, fmt.Sprintf("service %s waits for a dependency that is down (%s): %s", name, strings.Join(down, ", "), advice))
	}
	return warnings
}
