package news

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/overview"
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

// Overtaken returns the services of the stacks to which a change gives a further deploy, as they were before it.
func Overtaken(before, after *api.Snapshot) (services []api.ServiceEntry) {
	replaced := func(s *api.Service) bool {
		next := after.Services[s.ID]
		return next != nil && deployOf(next).Version != deployOf(s).Version
	}
	stacks := make(map[string]bool)
	for _, s := range before.Services {
		stacks[s.Stack] = stacks[s.Stack] || replaced(s)
	}
	for _, s := range before.Services {
		if !replaced(s) && (s.Stack == "" || !stacks[s.Stack]) {
			continue
		}
		if replaced(s) && s.Update.IsRollback() && s.Update.Running() { // the deploy is undone, however far the tasks have got
			s = s.WithUpdate(api.RollbackComplete, s.Update.Message, s.Update.Since)
		}
		services = append(services, api.ServiceEntry{Service: *s, Status: statusIn(before, s)})
	}
	slices.SortFunc(services, func(a, b api.ServiceEntry) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) })
	return services
}

// statusIn estimates a service's status in a past state, which the procedures cannot show.
func statusIn(snap *api.Snapshot, s *api.Service) api.ServiceStatus {
	ready := 0
	for _, t := range snap.Tasks {
		if t.ServiceID == s.ID && t.SpecVersion == s.SpecVersion && (t.Endpoint.State == api.EndpointReady || s.Spec.Mode.Job() && t.Status.State == api.TaskComplete) {
			ready++
		}
	}
	wanted := s.Spec.Replicas
	if s.Spec.Mode.Global() {
		wanted = max(1, ready)
	}
	return api.ServiceStatus{Running: ready, Desired: wanted, Converged: ready >= wanted || s.Spec.Job != nil}
}

// Start returns what a new target knows. It hears of present problems, but not of past deploys.
func Start(services []*api.Service) Told {
	told := Told{Deploys: make(map[api.ServiceID]Deploy)}
	for _, s := range services {
		deploy := deployOf(s)
		if s.Update.Running() {
			deploy.State = "" // its outcome is news
		}
		told.Deploys[s.ID] = deploy
	}
	return told
}

// clustersOwn reports whether the cluster starts a service by itself, such as the loader of a dump. Its failures
// are problems, not failed deploys.
func clustersOwn(s *api.Service) bool {
	return s.Editable() != nil || strings.HasPrefix(s.Spec.Name, api.ScratchPrefix)
}

// outcome is how the deploy of one service has ended.
type outcome struct {
	service *api.ServiceEntry
	event   Event // empty: it has not ended
	item    Item
}

// planDeploys finds the services whose deploy differs from the known one, and plans each stack.
func (p *planner) planDeploys(services []api.ServiceEntry, known map[api.ServiceID]Deploy, overtaken bool) {
	stacks := make(map[string][]outcome)
	for i := range services {
		s := &services[i]
		was, isKnown := known[s.ID]
		if isKnown {
			p.told.Deploys[s.ID] = was
		}
		now := deployOf(&s.Service)
		if clustersOwn(&s.Service) || isKnown && was == now || overtaken && was.Version > now.Version {
			continue
		}
		o := p.outcomeOf(s)
		if o.event == DeploySucceeded && was == (Deploy{Version: now.Version, State: api.UpdateRunning}) {
			p.told.Deploys[s.ID] = now // its stack's deploy was reported as failed meanwhile
			continue
		}
		exists := func(present api.ServiceEntry) bool { return present.ID == s.ID }
		if o.event == DeploySucceeded && overtaken && !isKnown && !slices.ContainsFunc(p.Services, exists) {
			continue // an earlier look has seen its removal, and has forgotten that its deploy is old
		}
		name := "service " + s.Spec.Name
		if s.Stack != "" {
			name = "stack " + s.Stack
		}
		stacks[name] = append(stacks[name], o)
	}
	for _, name := range api.SortedKeys(stacks) {
		p.planStack(name, stacks[name], overtaken)
	}
}

func (p *planner) outcomeOf(s *api.ServiceEntry) outcome {
	name, update := s.Spec.Name, s.Update
	ended := func(event Event, code api.ProblemCode, state, why, do string) outcome {
		item := newItem(api.KindService, name, state, why, do)
		item.Code = code
		return outcome{s, event, item}
	}
	problem := slices.IndexFunc(p.Problems, func(o overview.Problem) bool { return o.Kind == api.KindService && o.Name == name })
	switch {
	case update.Running():
	case update.Paused():
		return ended(DeployPaused, api.ProblemUpdatePaused, string(update.State), update.Message, overview.Unpause(s))
	case update.IsRollback() && (update.Reason() == api.ReasonRequested || update.Reason() == api.ReasonToRelease):
		return ended(DeployRolledBack, api.ProblemCode(update.Reason()), string(update.State), update.Message, "")
	case update.IsRollback():
		return ended(DeployRolledBack, api.ProblemTasksFailing, string(update.State), update.Message, fmt.Sprintf("`orch service ps %s` and `orch service logs %[1]s` show what failed; fix it and deploy again", name))
	case problem >= 0 && p.Problems[problem].Code == api.ProblemServerExited:
		return outcome{s, DeployFailed, itemOf(p.Problems[problem])}
	case s.Status.Converged && update != nil && update.Message != "":
		return ended(DeploySucceeded, "", overview.Replicas(s.Status), "despite failures: "+update.Message, "")
	case s.Status.Converged && s.Status.MonitorLeft <= 0:
		return ended(DeploySucceeded, "", overview.Replicas(s.Status), s.Spec.Task.Image, "")
	case !s.Status.Converged && problem >= 0 && p.Problems[problem].Code != api.ProblemTasksWaiting:
		return outcome{s, DeployFailed, itemOf(p.Problems[problem])}
	}
	return outcome{service: s}
}

// deployWords has the outcomes of a deploy, the most urgent first.
var deployWords = []struct {
	event Event
	words string
}{{DeployPaused, "is paused"}, {DeployFailed, "failed"}, {DeployRolledBack, "was rolled back"}, {DeploySucceeded, "succeeded"}}

// planStack sends one message when the deploys of a stack's services have ended. Tasks that fail get the patience
// to recover. A bad outcome waits no longer than that for the other services, which may depend on the failed one.
func (p *planner) planStack(name string, outcomes []outcome, overtaken bool) {
	has := func(event Event) bool {
		return slices.ContainsFunc(outcomes, func(o outcome) bool { return o.event == event })
	}
	bad := has(DeployPaused) || has(DeployFailed) || has(DeployRolledBack)
	due := has(DeployPaused) || has(DeployRolledBack) // an overtaken deploy has no time left
	if !overtaken {
		due = (bad || p.before[name].Lasted > 0) && p.observe(name, bad).Due(p.Settings.After) // a good deploy needs no timer
	}
	if !due && (has("") || has(DeployFailed)) {
		return
	}
	p.timers[name] = Timer{}
	var event Event
	var title string
	var items []Item
	for _, w := range deployWords {
		for _, o := range outcomes {
			if o.event == w.event && o.event.Bad() == bad {
				event, title, items = cmp.Or(event, w.event), cmp.Or(title, "the deploy of "+name+" "+w.words), append(items, o.item)
			}
		}
	}
	for _, o := range outcomes {
		p.told.Deploys[o.service.ID] = deployOf(&o.service.Service)
		for _, problem := range p.Problems {
			if (o.event == DeployPaused || o.event == DeployFailed) && problem.Kind == api.KindService && problem.Name == o.service.Spec.Name {
				p.report(problem)
			}
		}
	}
	if bad || p.Settings.Deploys {
		m := newMessage(event, title, items)
		m.Stack = outcomes[0].service.Stack
		p.messages = append(p.messages, m)
	}
}
