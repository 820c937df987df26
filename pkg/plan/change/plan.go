package change

import (
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/capacity"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/ipam"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
)

// Input is everything that a plan depends on, apart from the edits.
type Input struct {
	Snapshot *api.Snapshot
	Now      time.Time
	By       api.Author
	// NewID returns a new unique identifier at each call.
	NewID func() string
	// Consent has the lapses that the user has accepted.
	Consent api.Consent
	// Checks, Announcers and Steps are those of the features.
	Checks     []Check
	Announcers []Announcer
	Steps      []reconcile.Step
}

// Edit is a change that a user asks for.
type Edit interface {
	// apply adds the edit's own changes to the plan.
	apply(p *Plan) error
}

// Plan is the result of edits.
type Plan struct {
	// Changes must be committed as one entry. There are none if the state is as the edits want it.
	Changes []api.Change
	// Outcomes describe the services that the edits name.
	Outcomes []Outcome

	in        Input
	edits     []Edit
	after     *api.Snapshot  // with Changes
	orphans   []*api.Service // see orphans.go
	survey    Survey         // see Learn
	lapses    []Lapse
	warnings  []string
	shown     func(*api.Service) bool       // see ShowOnly; nil: all
	stored    map[api.ServiceID][]*api.Task // see storedTasks
	rehearsal *rehearsal                    // see rehearsed
}

// Outcome is what an edit does to a service.
type Outcome struct {
	Service *api.Service // after the edit; if it is removed, before
	Action  api.Action
	// Tasks names the restarted tasks, if not all are.
	Tasks []string
	// ByHand is the service before a deploy, if a user has changed it since the previous deploy.
	ByHand *api.Service
}

// Make plans the edits, each on top of the previous ones. It refuses all of them or none.
func Make(in Input, edits ...Edit) (*Plan, error) {
	p := &Plan{in: in, edits: edits, after: in.Snapshot}
	for _, edit := range edits {
		if err := edit.apply(p); err != nil {
			return nil, err
		}
	}
	p.followFiles()
	p.followPreStart()
	p.reopenSlots()
	p.warnEnded()
	p.noteSharedPaths()
	if err := p.planDirectories(); err != nil {
		return nil, err
	}
	if err := p.planImports(); err != nil {
		return nil, err
	}
	if err := p.check(); err != nil {
		return nil, err
	}
	if len(p.ChangedIn(Ports)) > 0 {
		p.Add(ipam.Ports(p.after)...)
	}
	if err := p.useLists(); err != nil {
		return nil, err
	}
	touched, err := touchUsed(in.Snapshot, p.after, p.Changes)
	if err != nil {
		return nil, err
	}
	p.Changes = Stamped(in.Snapshot, in.Snapshot.InStopOrder(append(p.Changes, touched...)), in.Now)
	if err := capacity.Check(in.Snapshot, p.Changes); err != nil { // as the commit will, but also for --plan
		return nil, err
	}
	if err := p.checkSuccessors(); err != nil { // late: it rehearses the changes
		return nil, err
	}
	if err := p.settleLapses(); err != nil {
		return nil, err
	}
	return p, nil
}

// Add adds changes that are based on p.after.
func (p *Plan) Add(changes ...api.Change) {
	// Merge drops the deletion of an object that has no version. But an earlier edit of the same Raft entry may have
	// created a release, and the leader's queue needs the deletion to drop both.
	var expired []api.Change
	for _, c := range slices.Concat(p.Changes, changes) {
		if c.Delete && c.Expected() == 0 && p.in.Snapshot.ChangesHistory(c) {
			expired = append(expired, c)
		}
	}
	p.Changes, p.after = append(api.Merge(p.Changes, changes), expired...), p.after.With(changes)
}

// Put stores the next version of a service, unless the state has it already. If the number of replicas
// changes, the service's sidecars follow.
func (p *Plan) Put(next *api.Service, action api.Action) {
	p.Outcomes = append(p.Outcomes, Outcome{Service: next, Action: action})
	old := p.after.Services[next.ID]
	if next == old {
		return
	}
	p.Add(api.Change{Service: next})
	if old != nil && old.Spec.Replicas != next.Spec.Replicas {
		p.Add(scaleSidecars(p.after, old, next.Spec.Replicas, p.in.Now)...)
	}
}

// storedTasks returns the tasks before the plan by their service, in no order. Most tasks of a cluster have ended and
// concern no plan, so all parts of a plan share this one pass.
func (p *Plan) storedTasks() map[api.ServiceID][]*api.Task {
	if p.stored == nil {
		p.stored = find.TasksByService(p.in.Snapshot)
	}
	return p.stored
}

// tasksOf returns a service's tasks with the changes so far, in no order. No edit creates a task.
func (p *Plan) tasksOf(id api.ServiceID) (tasks []*api.Task) {
	for _, stored := range p.storedTasks()[id] {
		if t := p.after.Tasks[stored.ID]; t != nil {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// Warn adds a warning for the user, once.
func (p *Plan) Warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.warnings, text) {
		p.warnings = append(p.warnings, text)
	}
}
