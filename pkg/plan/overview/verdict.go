package overview

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// Standing says how well a service is.
type Standing string

const (
	Idle     Standing = "idle"     // no task runs, and none should
	Well     Standing = "well"     // all tasks run
	Busy     Standing = "busy"     // tasks start, stop or are replaced, and nothing has gone wrong
	Impaired Standing = "impaired" // it has a problem, but some tasks serve
	Broken   Standing = "broken"   // it has a problem, and no task serves
)

// Verdict says how a service stands. All commands, the web UI, the metrics and the notifications show it.
type Verdict struct {
	Standing Standing
	// Planned: a reboot that goes as planned concerns the service, and explains all that is wrong with it.
	Planned bool
	// Code, Cause and Do are empty unless the service has a problem, which may be planned.
	Code  api.ProblemCode
	Cause Cause
	Why   string // one line; without a problem, what the service is busy with
	Do    string // the advice, if it depends on the problem; see Investigate
	Run   int    // see api.Problem
	// Wanted is the number of tasks that should run now.
	Wanted int
}

// HasProblem reports whether the service needs a user's attention.
func (v Verdict) HasProblem() bool { return v.Standing == Impaired || v.Standing == Broken }

// Judge returns the verdict on a service. c must have the services that depend on s.
// Its other parts are optional.
func Judge(s *api.ServiceEntry, c *Cluster) Verdict {
	exited := exitedServers(s, c)
	v := Verdict{Wanted: wantedTasks(&s.Status, exited)}
	serves := s.Status.Running > 0
	if doubt := c.doubts[s.ID].String(); doubt != "" {
		v.Cause, v.Code, v.Why = CauseQuorum, api.ProblemNoLeader, doubt
	} else if code, why := taskProblem(s, c, exited); why != "" {
		v.Cause, v.Code, v.Why, v.Do = CauseService, code, OneLine(why), adviceFor(s, code)
	}
	v.Planned = c.isExcused(s, v.Code)
	if f, isPlanned := c.foundIn(s); f != nil {
		isWorse := v.Planned && !isPlanned
		isMoreExact := !isPlanned && v.Cause == CauseService && knowsMore(f, &s.Spec)
		if v.Why == "" || isWorse || isMoreExact {
			v.Cause, v.Code, v.Why, v.Run = CauseService, f.Code, OneLine(f.Why), f.Run
			v.Do, v.Planned = f.Do, isPlanned
			serves = serves && !f.FailsClients
		}
	}
	switch {
	case v.Why == "":
		v.Standing, v.Why = activity(&s.Status)
		v.Planned = s.Status.Reboot != api.RebootEffects{}
	case v.Planned:
		v.Standing, v.Why = Busy, "during a reboot: "+v.Why
	case serves:
		v.Standing = Impaired
	default:
		v.Standing = Broken
	}
	return v
}

// activity returns the standing of a service without a problem.
func activity(status *api.ServiceStatus) (_ Standing, why string) {
	why = FirstLine(cmp.Or(status.Reason, status.Stopping))
	switch {
	case status.Update.Running():
		return Busy, cmp.Or(why, string(status.Update.State))
	case !status.Converged:
		return Busy, why
	case status.Running == 0:
		return Idle, why
	}
	return Well, why
}

// taskProblem says what is wrong with a service's tasks. Why is empty if nothing is.
func taskProblem(s *api.ServiceEntry, c *Cluster, exited int) (code api.ProblemCode, why string) {
	status := &s.Status
	lacksTasks := status.Running+status.Completed < status.Desired && !status.Mode.Job()
	// A task that waits for a reboot needs nobody, so the service's other problems come first.
	hidesWorse := status.Reboot.Displaced && (status.CrashLoops > 0 || exited > 0)
	switch {
	case status.Update.Paused():
		return api.ProblemUpdatePaused, cmp.Or(FirstLine(status.Reason), "its update is paused")
	case !status.Converged && (status.Failures > 0 || status.GaveUp):
		return api.ProblemTasksFailing, cmp.Or(FirstLine(status.Reason), "its tasks fail")
	case !status.Converged && status.Unplaceable && !hidesWorse:
		return api.ProblemNoNode, cmp.Or(status.Reason, "no node suits its tasks")
	case status.CrashLoops > 0:
		return api.ProblemTasksFailing, "its tasks fail again and again" + c.lastFailureOf(s.Spec.Name)
	case exited > 0:
		return api.ProblemServerExited, fmt.Sprintf("%d of %d tasks exited with 0, and the restart policy starts no others", exited, status.Desired)
	case !status.Converged && lacksTasks && !status.Update.Running():
		return api.ProblemTasksWaiting, status.Reason
	}
	return "", ""
}

// exitedServers counts the completed slots of a service that clients expect to run: one with a port or a route.
// Jobs, migrations and other one-off containers may complete.
func exitedServers(s *api.ServiceEntry, c *Cluster) int {
	if s.Status.Completed == 0 || !s.Spec.Published() || s.Spec.Mode.Job() {
		return 0
	}
	awaited := api.Dependency{Service: s.Spec.Name, Condition: api.DependencyCompleted}
	for i := range c.Services {
		if slices.Contains(c.Services[i].Spec.DependsOn, awaited) {
			return 0
		}
	}
	return s.Status.Completed
}

// wantedTasks leaves out the slots that have rightly completed, and workers between two runs.
func wantedTasks(status *api.ServiceStatus, exited int) int {
	betweenRuns := max(0, status.UpToDate-status.Running)
	wanted := max(0, status.Desired-status.Completed+exited-betweenRuns)
	if status.Mode.Job() {
		return min(wanted, status.MaxConcurrent)
	}
	return wanted
}

// Investigate is the advice for a service whose verdict has none of its own.
func Investigate(service string) string {
	return fmt.Sprintf("`orch why %[1]s` explains it; `orch service logs %[1]s` has the output of its tasks", shell.Word(service))
}

// adviceFor returns the advice for a problem of a service's tasks; "" if there is only Investigate.
func adviceFor(s *api.ServiceEntry, code api.ProblemCode) string {
	name := s.Spec.Name
	switch {
	case code == api.ProblemServerExited:
		return fmt.Sprintf("`orch restart %[1]s` starts it again; `orch service logs %[1]s` may say why it has exited", shell.Word(name))
	case code == api.ProblemUpdatePaused:
		return fmt.Sprintf("`orch why %s` explains it; %s", shell.Word(name), Unpause(s))
	case code == api.ProblemTasksFailing && s.Status.GaveUp && s.Spec.Job == nil:
		return fmt.Sprintf("%s; `orch restart %s` tries again", Investigate(name), shell.Word(name))
	}
	return ""
}

// Unpause says how to end the pause of a service's update.
func Unpause(s *api.ServiceEntry) string {
	name := s.Spec.Name
	switch {
	case s.Update.IsRollback():
		return fmt.Sprintf("`orch service resume %s` continues the rollback", shell.Word(name))
	case s.Before() == nil:
		return fmt.Sprintf("`orch service resume %s` continues the update", shell.Word(name))
	}
	return fmt.Sprintf("`orch service rollback %[1]s` reverts the update; `orch service resume %[1]s` continues it", shell.Word(name))
}

// foundIn returns the first problem that a feature has found in a service; nil if there is none.
// Problems that a reboot explains come last.
func (c *Cluster) foundIn(s *api.ServiceEntry) (found *api.Problem, isPlanned bool) {
	for i := range c.Found {
		f := &c.Found[i]
		if f.Kind != api.KindService || f.Name != s.Spec.Name {
			continue
		}
		if !isExcusedByFinder(f) && !c.isExcused(s, f.Code) {
			return f, false
		}
		found = cmp.Or(found, f)
	}
	return found, found != nil
}

// knowsMore reports whether a feature's problem explains a service's state better than the core's problem.
func knowsMore(found *api.Problem, spec *api.ServiceSpec) bool {
	secondServerFails := found.Code == api.ProblemDatabaseShared // as MySQL and MongoDB do on a locked directory
	return secondServerFails || spec.OnAddressChange != nil || spec.Job != nil
}

// lastFailureOf returns the last failure of a service's task, as the end of a sentence; "" if no event has one.
func (c *Cluster) lastFailureOf(service string) string {
	for _, e := range slices.Backward(c.Events) {
		if e.What == string(api.TaskFailed) && e.Service == service {
			return "; " + e.Name + ": " + cmp.Or(e.Why, e.What)
		}
	}
	return ""
}
