package news

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/progress"
)

// Deploy identifies a service's deploy and the state of its update. It has none of the update's times, because the
// leader corrects them when the clock jumps.
type Deploy struct {
	Version api.Index       `json:"version"`
	State   api.UpdateState `json:"state,omitempty"` // empty: the first deploy, or a job
	// Changed takes the place of Version for a job without triggers: when a user last changed it, in Unix nanoseconds.
	// A run that the cluster starts, as of an address hook, has a new version but is no deploy.
	Changed int64 `json:"changed,omitempty"`
}

func deployOf(s *api.Service) Deploy {
	switch {
	case s.Spec.Job != nil: // its runs keep the version, and to pause it is no deploy
		return Deploy{Version: s.SpecVersion}
	case s.Spec.Mode.Job() && !s.UpdatedAt.IsZero():
		return Deploy{Changed: s.UpdatedAt.UnixNano()}
	case s.Update == nil:
		return Deploy{Version: s.SpecVersion}
	}
	return Deploy{Version: max(s.SpecVersion, s.Update.Undoes), State: s.Update.State}
}

// Moment is the cluster at one time.
type Moment struct {
	View *progress.View
	// Judge is the leader's verdict on a change. See feature.Feature.
	Judge func(*progress.View, progress.Change) progress.Report
}

// Overtaken returns the stacks in which a change deploys or removes a service, and such services outside of stacks. Their
// last deploy may have ended between two looks.
func Overtaken(before, after *api.Snapshot) map[Subject]bool {
	subjects := make(map[Subject]bool)
	for _, s := range before.Services {
		if next := after.Services[s.ID]; next == nil || deployOf(next).Version != deployOf(s).Version {
			subjects[subjectOf(s)] = true
		}
	}
	return subjects
}

// Past is the last moment of deploys that were overtaken.
type Past struct {
	Moment
	Subjects map[Subject]bool
}

// Subject is what one message about a deploy is about: a stack, or a service outside of stacks.
type Subject struct{ stack, service string }

func subjectOf(s *api.Service) Subject {
	if s.Stack != "" {
		return Subject{stack: s.Stack}
	}
	return Subject{service: s.Spec.Name}
}

func (s Subject) String() string {
	if s.stack != "" {
		return "stack " + s.stack
	}
	return "service " + s.service
}

// Start returns what a new target knows. It hears of present problems, but not of past deploys.
func Start(snap *api.Snapshot) Told {
	told := Told{Deploys: make(map[api.ServiceID]Deploy), Returns: snap.Returns()}
	for _, s := range snap.Services {
		deploy := deployOf(s)
		if s.Update.Running() {
			deploy.State = "" // its outcome is news
		}
		told.Deploys[s.ID] = deploy
	}
	return told
}

// isNoDeploy reports whether the cluster starts a service by itself, such as the loader of a dump: its failures are
// problems. The task of `orch run` is no deploy either.
func isNoDeploy(s *api.Service) bool {
	return s.Editable() != nil || strings.HasPrefix(s.Spec.Name, api.ScratchPrefix) || s.Spec.Task.Attended != nil
}

// untold is a deploy that has not been reported to the target.
type untold struct {
	Subject
	services []*api.Service // by name
	paused   []*api.Service // in an aftermath: those of the stack whose update is still paused
	returned api.Index      // of the leader's return from an atomic release; 0: none
	isPast   bool
}

// planDeploys plans a message for each deploy that has ended. past is nil for the present.
func (p *planner) planDeploys(m Moment, past map[Subject]bool) {
	deploys := make(map[string]*untold)
	deployOn := func(subject Subject) *untold {
		if deploys[subject.String()] == nil {
			deploys[subject.String()] = &untold{Subject: subject, isPast: past != nil}
		}
		return deploys[subject.String()]
	}
	for _, s := range find.Services(m.View.Snap, "") {
		if (past == nil || past[subjectOf(s)]) && p.isUntold(s, past != nil) {
			d := deployOn(subjectOf(s))
			d.services = append(d.services, s)
		}
	}
	for stack, index := range m.View.Snap.Returns() {
		if subject := (Subject{stack: stack}); index > p.told.Returns[stack] && (past == nil || past[subject]) {
			deployOn(subject).returned = index
		}
	}
	for _, d := range api.Sorted(deploys) {
		if d.stack != "" && p.isAftermath(d) {
			d.paused = slices.DeleteFunc(find.Services(m.View.Snap, d.stack), func(s *api.Service) bool { return !s.Update.Paused() })
		}
		p.planDeploy(m, d)
	}
}

// isUntold reports whether a service has a deploy that has not been reported to the target.
func (p *planner) isUntold(s *api.Service, isPast bool) bool {
	was, isKnown := p.told.Deploys[s.ID]
	now := deployOf(s)
	switch {
	case isNoDeploy(s), isKnown && was == now, isPast && was.Version > now.Version:
		return false
	case !isKnown && p.Present.View.Snap.Services[s.ID] == nil:
		return false // an earlier look may have seen its removal, and have forgotten that its deploy is old
	case now.ends(was, api.RollbackRunning, api.RollbackComplete):
		p.told.Deploys[s.ID] = now // the rollback was told while it ran
		return false
	}
	return true
}

// ends reports whether d is the version of was, and has gone from one state to another.
func (d Deploy) ends(was Deploy, from, to api.UpdateState) bool {
	return d.State == to && was == Deploy{Version: d.Version, State: from}
}

// isAftermath reports whether a deploy was told as failed, and its other updates have only come to their end since.
// That is news if the deploy has succeeded after all.
func (p *planner) isAftermath(d *untold) bool {
	isNews := func(s *api.Service) bool {
		return !deployOf(s).ends(p.told.Deploys[s.ID], api.UpdateRunning, api.UpdateCompleted)
	}
	return d.returned == 0 && !slices.ContainsFunc(d.services, isNews)
}

// change returns the deploy as the leader judges it.
func (d *untold) change() progress.Change {
	c := progress.Change{Stack: d.stack, Follows: true, Goal: api.Goal{Index: d.returned, Services: make(map[string]api.Aim)}}
	for _, s := range d.services {
		c.Services[s.Spec.Name] = api.AimChanged
		index, at := s.SpecVersion, s.UpdatedAt
		if s.Update.IsRollback() { // the deploy is the one that it undoes
			index = cmp.Or(s.Update.Undoes, s.SpecVersion-1)
		}
		if s.Update != nil && s.Update.Since.After(at) {
			at = s.Update.Since
		}
		c.Index = min(cmp.Or(c.Index, index), index)
		if at.After(c.At) {
			c.At = at
		}
	}
	for _, s := range d.paused {
		c.Services[s.Spec.Name] = cmp.Or(c.Services[s.Spec.Name], api.AimRuns)
	}
	return c
}

// planDeploy sends one message when a deploy has ended. A bad outcome waits for the other services, so that the
// message has them too, but no longer than the patience.
func (p *planner) planDeploy(m Moment, d *untold) {
	report := m.Judge(m.View, d.change())
	event, words := wordsFor(&report.Outcome)
	isUnderWay := func(part api.OutcomePart) bool { return part.Phase == api.PhaseUnderWay }
	isBusy := report.Busy || slices.ContainsFunc(report.Parts, isUnderWay)
	if !d.isPast { // an overtaken deploy has no time left
		isBad := event != "" && event.Bad()
		isDue := (isBad || p.before[d.String()].Lasted > 0) && p.observe(d.String(), isBad).Due(p.Settings.After)
		if isBusy && !isDue {
			return
		}
	}
	if event == "" && report.Phase != api.PhaseReplaced {
		return
	}
	p.timers[d.String()] = Timer{}
	var items []Item
	switch {
	case event == DeploySucceeded:
		items = goodItems(&report, d)
	case event != "" && !p.isAftermath(d):
		items = p.badItems(&report)
	}
	for _, s := range d.services {
		p.told.Deploys[s.ID] = deployOf(s)
	}
	if d.returned != 0 {
		p.told.Returns[d.stack] = d.returned
	}
	if len(items) > 0 && (event.Bad() || p.Settings.Deploys) {
		message := newMessage(event, "the deploy of "+d.String()+" "+words, items)
		message.Stack = d.stack
		message.Note = line(report.Note, maxWhy)
		p.messages = append(p.messages, message)
	}
}
