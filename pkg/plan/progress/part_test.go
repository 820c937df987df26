package progress

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// words returns an outcome's phase, with its cause or "busy".
func words(o api.Outcome) string {
	switch parts := o.Decisive(); {
	case o.Busy:
		return string(o.Phase) + ", busy"
	case len(parts) > 0 && parts[0].Cause != "":
		return string(o.Phase) + ", " + string(parts[0].Cause)
	case len(o.Troubled) > 0:
		return string(o.Phase) + ", but " + o.Troubled[0].Service
	}
	return string(o.Phase)
}

// judged returns the outcome of a change with the index 7, some time after it.
func judged(after time.Duration, aims map[string]api.Aim, services ...facts) string {
	known := make(map[string]*facts)
	for _, f := range services {
		f.isInPlace = f.isInPlace || f.Converged
		known[f.Name] = &f
	}
	c := Change{Goal: api.Goal{Index: 7, Services: aims}, At: t0}
	return words(newJudge(c, t0.Add(after), func(name string) *facts { return known[name] }).report(7).Outcome)
}

func update(state api.UpdateState) *api.UpdateStatus { return &api.UpdateStatus{State: state} }

type status = api.ServiceStatus

func TestOneService(t *testing.T) {
	const changed, runs, scaled, repaired = api.AimChanged, api.AimRuns, api.AimScaled, api.AimRepaired
	const soon, later, aMinute = time.Second, api.NoNodePatience, repairPatience
	running, paused := update(api.UpdateRunning), update(api.UpdatePaused)
	canary := func(wait time.Duration) *api.CanaryStatus {
		return &api.CanaryStatus{Canary: api.Canary{Percent: 10, Wait: wait}, Serves: true}
	}
	thrice := []time.Time{t0.Add(1), t0.Add(2), t0.Add(3)}
	for name, tt := range map[string]struct {
		aim   api.Aim
		after time.Duration
		web   facts
		want  string
	}{
		"it runs":                         {changed, 0, facts{ServiceStatus: status{Converged: true}}, "done"},
		"old tasks still stop":            {changed, 0, facts{isInPlace: true}, "done, busy"},
		"new tasks are monitored":         {changed, 0, facts{ServiceStatus: status{Converged: true, MonitorLeft: soon}}, "under-way"},
		"a crash loop runs for a moment":  {runs, 0, facts{ServiceStatus: status{Converged: true}, provenAt: t0.Add(soon)}, "under-way"},
		"a task has failed twice":         {changed, aMinute, facts{ServiceStatus: status{SpecVersion: 7, Failures: 2}}, "under-way"},
		"a task has failed three times":   {changed, 0, facts{ServiceStatus: status{SpecVersion: 7, Failures: 3}}, "failed, crashes"},
		"a task may not be restarted":     {changed, 0, facts{ServiceStatus: status{Failures: 1, GaveUp: true}}, "failed, gave-up"},
		"a migration has failed":          {changed, 0, facts{ServiceStatus: status{GaveUp: true, Update: paused}, awaiting: []string{"x"}}, "failed, migration"},
		"a server has exited":             {changed, 0, facts{ServiceStatus: status{Converged: true}, exited: &api.OutcomePart{}}, "failed, useless"},
		"it listens only on loopback":     {changed, 0, facts{unreachable: &api.OutcomePart{}}, "failed, useless"},
		"a task starts for long":          {changed, soon, facts{starting: &api.Task{CreatedAt: t0}, deadline: aMinute}, "under-way"},
		"a task never becomes ready":      {changed, aMinute, facts{starting: &api.Task{CreatedAt: t0}, deadline: aMinute}, "failed, overdue"},
		"an update decides by itself":     {changed, 0, facts{ServiceStatus: status{SpecVersion: 7, Failures: 3, Update: running}}, "under-way"},
		"an update monitors its tasks":    {changed, 0, facts{ServiceStatus: status{Converged: true, Update: running}}, "under-way"},
		"an update is paused":             {changed, 0, facts{ServiceStatus: status{Update: paused}}, "failed, paused"},
		"a user has paused it":            {changed, 0, facts{ServiceStatus: status{Update: &api.UpdateStatus{State: api.UpdatePaused, Message: api.ReasonRequested.Text()}}}, "held, paused"},
		"it is being rolled back":         {changed, 0, facts{ServiceStatus: status{SpecVersion: 8, Update: update(api.RollbackRunning)}}, "rolled-back, busy"},
		"it was rolled back":              {changed, 0, facts{ServiceStatus: status{SpecVersion: 8, Converged: true, Update: update(api.RollbackComplete)}}, "rolled-back, undone"},
		"its constraints were undone":     {changed, 0, facts{ServiceStatus: status{SpecVersion: 6, Converged: true, Update: &api.UpdateStatus{State: api.RollbackComplete, Undoes: 7}}}, "rolled-back, undone"},
		"an earlier update was undone":    {changed, 0, facts{ServiceStatus: status{SpecVersion: 6, Converged: true, Update: update(api.RollbackComplete)}}, "done"},
		"a later update has replaced it":  {changed, 0, facts{ServiceStatus: status{SpecVersion: 8, Converged: true}}, "replaced, replaced"},
		"no node takes a successor":       {changed, 0, facts{isKept: true}, "incomplete, kept"},
		"a task has no node for a moment": {changed, soon, facts{ServiceStatus: status{Unplaceable: true}}, "under-way"},
		"a task has no node":              {changed, later, facts{ServiceStatus: status{Unplaceable: true}}, "incomplete, no-node"},
		"the other replicas still start":  {changed, later, facts{ServiceStatus: status{Unplaceable: true, MonitorLeft: soon}}, "under-way"},
		"an update passes that replica":   {changed, aMinute, facts{ServiceStatus: status{Desired: 3, Unplaceable: true, Update: running}, passed: 1}, "under-way"},
		"an update waits for a node":      {changed, later, facts{ServiceStatus: status{Desired: 3, Unplaceable: true, Update: running}}, "incomplete, no-node"},

		"a canary is monitored":           {changed, 0, facts{ServiceStatus: status{Canary: canary(0), Update: running, MonitorLeft: soon}}, "under-way"},
		"a canary waits for a user":       {changed, 0, facts{ServiceStatus: status{Canary: canary(0), Update: running}}, "canary"},
		"an old replica starts beside it": {changed, 0, facts{ServiceStatus: status{Canary: canary(0), Update: running}, oldStarts: true}, "under-way"},
		"the old one never becomes ready": {changed, aMinute, facts{ServiceStatus: status{Canary: canary(0), Update: running}, oldStarts: true}, "canary"},
		"a canary waits for a time":       {changed, 0, facts{ServiceStatus: status{Canary: canary(time.Hour), Update: running}}, "under-way"},
		"another command has begun it":    {scaled, 0, facts{ServiceStatus: status{Canary: canary(time.Hour), Update: running}}, "canary"},
		"a replica starts beside it":      {scaled, 0, facts{ServiceStatus: status{Canary: canary(time.Hour), Update: running, Desired: 2, Running: 1}}, "under-way"},
		"a replica beside it has no node": {scaled, later, facts{ServiceStatus: status{Canary: canary(time.Hour), Update: running, Desired: 3, Running: 2, Unplaceable: true}, passed: 1}, "incomplete, no-node"},

		"failures from before a repair":   {repaired, soon, facts{ServiceStatus: status{Failures: 5}}, "under-way"},
		"three failures after a repair":   {repaired, soon, facts{ServiceStatus: status{Failures: 5}, failed: thrice}, "failed, crashes"},
		"no recovery after a repair":      {repaired, aMinute, facts{ServiceStatus: status{Failures: 5}}, "failed, crashes"},
		"a repair beside a paused update": {repaired, 0, facts{ServiceStatus: status{Update: paused}, isOnHold: true, isSteady: true}, "done"},
		"a repair of a held singleton":    {repaired, 0, facts{ServiceStatus: status{Update: paused, Running: 1}, isOnHold: true, isHeldAtOne: true}, "done"},
		"a scale beside a rollback":       {scaled, 0, facts{ServiceStatus: status{SpecVersion: 8, Converged: true, Update: update(api.RollbackComplete)}}, "done"},
		"a repair after a rollback":       {repaired, 0, facts{ServiceStatus: status{SpecVersion: 8, Converged: true, Update: update(api.RollbackComplete)}}, "done"},
	} {
		tt.web.Name = "web"
		if got := judged(tt.after, map[string]api.Aim{"web": tt.aim}, tt.web); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

// With failure_action continue, the deadline completes the update, although no task was replaced.
func TestWaitForARemovedDependencyEnds(t *testing.T) {
	overdue := &api.UpdateStatus{State: api.UpdateCompleted, Message: "failed in 3 of 3 slots"}
	for u, want := range map[*api.UpdateStatus]string{update(api.UpdateRunning): "under-way", overdue: "incomplete, dependency"} {
		web := facts{ServiceStatus: status{Name: "web", SpecVersion: 7, Update: u}, isBlocked: true, isOnHold: true, dependsOn: []api.Dependency{{Service: "db"}}}
		if got := judged(time.Hour, map[string]api.Aim{"web": api.AimChanged}, web); got != want {
			t.Errorf("while the update is %s: %s, want %s", u.State, got, want)
		}
	}
}

func TestOtherServices(t *testing.T) {
	updated := facts{ServiceStatus: status{Name: "web", SpecVersion: 7, Converged: true}}
	updating := facts{ServiceStatus: status{Name: "web", SpecVersion: 7, Update: update(api.UpdateRunning)}}
	blocked := updating
	blocked.isOnHold = true
	blocked.isBlocked = true
	blocked.dependsOn = []api.Dependency{{Service: "db"}}
	crashing := facts{ServiceStatus: status{Name: "db", Failures: 5}}
	starting := facts{ServiceStatus: status{Name: "db"}, starting: &api.Task{CreatedAt: t0}}
	homeless := facts{ServiceStatus: status{Name: "db", Unplaceable: true}}
	for name, tt := range map[string]struct {
		aim     api.Aim
		after   time.Duration
		web, db facts
		want    string
	}{
		"an unchanged service starts":        {api.AimUnchanged, time.Hour, updated, facts{ServiceStatus: status{Name: "db"}}, "done, busy"},
		"the goal does not name it":          {aimBeside, 0, updated, starting, "done, busy"},
		"it is not named, and has no node":   {aimBeside, 0, updated, homeless, "done"},
		"it starts for a minute":             {aimBeside, repairPatience, updated, starting, "done"},
		"it is held up":                      {api.AimUnchanged, time.Hour, updated, facts{ServiceStatus: status{Name: "db", Reason: "waits for n2"}}, "done, but db"},
		"it has no node":                     {api.AimUnchanged, time.Hour, updated, homeless, "done, but db"},
		"it has failed once":                 {api.AimUnchanged, 0, updated, facts{ServiceStatus: status{Name: "db", Failures: 1}}, "done, busy"},
		"it keeps failing":                   {api.AimUnchanged, 0, updated, crashing, "done, but db"},
		"it was removed":                     {api.AimUnchanged, 0, updated, facts{}, "done, but db"},
		"the whole stack was removed":        {api.AimUnchanged, 0, facts{}, facts{}, "replaced, removed"},
		"the change waits for it in vain":    {api.AimUnchanged, time.Hour, blocked, homeless, "incomplete, dependency"},
		"a dependant fails during an update": {aimDependant, time.Hour, updating, crashing, "under-way"},
		"it may recover after the update":    {aimDependant, 0, updated, crashing, "under-way"},
		"it keeps failing after the update":  {aimDependant, time.Hour, updated, crashing, "failed, crashes"},
		"it only lacks a node":               {aimDependant, time.Hour, updated, homeless, "done, but db"},
		"the added service runs nowhere":     {aimAdded, time.Hour, updated, facts{ServiceStatus: status{Name: "db", Desired: 2, Failures: 5}}, "incomplete, crashes"},
		"it fails on one node":               {aimAdded, time.Hour, updated, facts{ServiceStatus: status{Name: "db", Desired: 2, Running: 1, Failures: 5}}, "done, but db"},
	} {
		if got := judged(tt.after, map[string]api.Aim{"web": api.AimChanged, "db": tt.aim}, tt.web, tt.db); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}
