package news

import (
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// Input is one look at the cluster, for one target.
type Input struct {
	Target    string
	Settings  api.NotifySettings
	Problems  []overview.Problem // what `orch top` calls broken
	Planned   []overview.Problem // follow from a reboot: they are neither broken nor mended
	Present   Moment
	Overtaken []Past // since the last look, the oldest first
	Now       time.Time
}

// ToldRecords has what each target knows, by the target's name.
var ToldRecords = api.RecordKind[Told]{Name: "notification memory"}

// Told is what a target knows. It is replicated, so that a new leader repeats nothing.
type Told struct {
	// Problems has the objects that were reported as broken, by KIND/NAME.
	Problems map[string]Reported `json:"problems,omitempty"`
	// Deploys has each service's last deploy that needs no further message.
	Deploys map[api.ServiceID]Deploy `json:"deploys,omitempty"`
	// Returns has each stack's last automatic return that needs no further message; see api.Snapshot.Returns.
	Returns map[string]api.Index `json:"returns,omitempty"`
}

// Watch has the timers of the patience. A new leader continues them from a Saved.
type Watch struct {
	last   time.Time        // of the previous look
	timers map[string]Timer // by the key of a problem, of an object or of a stack's deploy
	rest   time.Duration    // until the next message about problems
}

// Timer measures a condition that may come and go.
type Timer struct {
	Lasted time.Duration `json:"lasted,omitempty"` // how long the condition has held, without its pauses
	Gone   time.Duration `json:"gone,omitempty"`   // the length of the present pause
	Holds  bool          `json:"holds,omitempty"`
}

// Next returns the timer after a further look. A pause as long as reset starts the timer again.
func (t Timer) Next(holds bool, elapsed, reset time.Duration) Timer {
	switch {
	case holds && t.Holds:
		t.Lasted += elapsed
	case holds:
		t.Gone = 0
	case !t.Holds:
		if t.Gone += elapsed; t.Gone >= reset {
			t.Lasted = 0
		}
	}
	t.Holds = holds
	return t
}

// Due reports whether the condition holds, and has lasted for the patience.
func (t Timer) Due(patience time.Duration) bool { return t.Holds && t.Lasted >= patience }

// Plan returns the messages that are due, without ID and time, and what the target knows once it has them. It
// does not change its arguments.
func Plan(in Input, told Told, watch Watch) ([]Message, Told, Watch) {
	p := &planner{Input: in, before: watch.timers, timers: map[string]Timer{}}
	p.told = Told{Problems: map[string]Reported{}, Deploys: map[api.ServiceID]Deploy{}, Returns: map[string]api.Index{}}
	maps.Copy(p.told.Problems, told.Problems)
	if !watch.last.IsZero() {
		p.elapsed = max(in.Now.Sub(watch.last), 0)
	}
	p.rest = max(watch.rest-p.elapsed, 0)
	// A failing target could only hear of its own failure after the end.
	p.Problems = slices.DeleteFunc(slices.Clone(in.Problems), func(o overview.Problem) bool { return o.Kind == api.KindNotify && o.Name == in.Target })

	maps.Copy(p.told.Deploys, told.Deploys)
	maps.Copy(p.told.Returns, told.Returns)
	for _, past := range in.Overtaken {
		p.planDeploys(past.Moment, past.Subjects)
	}
	p.planDeploys(in.Present, nil) // before the problems, because a failed deploy's message covers the problems of its services
	p.forgetRemoved()
	p.planBroken()
	p.planMended()
	for key, t := range p.before {
		if _, seen := p.timers[key]; !seen && t.Lasted > 0 {
			p.observe(key, false)
		}
	}
	return p.messages, p.told, Watch{last: in.Now, timers: p.timers, rest: p.rest}
}

// planner holds the results while Plan runs.
type planner struct {
	Input
	elapsed, rest  time.Duration
	before, timers map[string]Timer
	told           Told
	messages       []Message
}

// observe advances the timer of a condition.
func (p *planner) observe(key string, holds bool) Timer {
	p.timers[key] = p.before[key].Next(holds, p.elapsed, p.Settings.After)
	return p.timers[key]
}

// forgetRemoved drops the deploys of removed services, and the returns that have left the history.
func (p *planner) forgetRemoved() {
	snap := p.Present.View.Snap
	returns := snap.Returns()
	maps.DeleteFunc(p.told.Deploys, func(id api.ServiceID, _ Deploy) bool { return snap.Services[id] == nil })
	maps.DeleteFunc(p.told.Returns, func(stack string, _ api.Index) bool { return returns[stack] == 0 })
}
