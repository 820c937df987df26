package releases

import (
	"maps"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/progress"
)

// A release answers for the services that it has changed. A deploy also answers for the unproven ones: an earlier
// release has changed them, and they have not worked since. So a pipeline that repeats a failed deploy fails again.

func (s stored) stack() string { return s.Labels[labelStack] }

func (s stored) isDeploy() bool { return s.Labels[labelDeploy] != "" }

func (s stored) unproven() []string { return strings.Fields(s.Labels[labelUnproven]) }

// changed returns the names of the services that the release has changed. If a release does not list them, all count.
func (s stored) changed(v *progress.View) (names []string) {
	if listed, isListed := s.Labels[labelChanged]; isListed {
		return strings.Fields(listed)
	}
	for _, svc := range find.Services(v.Snap, s.stack()) {
		names = append(names, svc.Spec.Name)
	}
	return names
}

func (s stored) answersFor(v *progress.View) []string {
	if !s.isDeploy() {
		return s.changed(v)
	}
	return slices.Concat(s.changed(v), s.unproven())
}

// change returns the release as the change that package progress judges.
func (s stored) change(v *progress.View) progress.Change {
	goal := api.Goal{Index: s.Meta.Created, Deploy: s.isDeploy(), Services: aiming(api.AimRuns, s.answersFor(v))}
	maps.Copy(goal.Services, aiming(api.AimChanged, s.changed(v)))
	if s.Meta.Created == 0 { // all that an inherited release has is older than it
		goal.Index = v.Snap.Index + 1
	}
	return progress.Change{Goal: goal, Stack: s.stack(), At: s.CreatedAt, Follows: true}
}

func aiming(aim api.Aim, services []string) map[string]api.Aim {
	aims := make(map[string]api.Aim, len(services))
	for _, name := range services {
		aims[name] = aim
	}
	return aims
}

// inDoubt returns the services that the release does not show to work.
func (s stored) inDoubt(v *progress.View) []string {
	switch {
	case s.outcome() != api.ReleaseSucceeded:
		return slices.Concat(s.changed(v), s.unproven())
	case s.isDeploy():
		return nil
	}
	return s.unproven()
}

// stillUnproven returns the unproven services of the next release. A service that only lacks a node for some of its
// tasks is none.
func (s stored) stillUnproven(v *progress.View) (names []string) {
	doubtful := s.inDoubt(v)
	if len(doubtful) == 0 {
		return nil
	}
	goal := api.Goal{Index: v.Snap.Index + 1, Services: aiming(api.AimRuns, doubtful)}
	report := progress.Of(v, progress.Change{Goal: goal, At: s.CreatedAt, Follows: true})
	for _, p := range report.Parts {
		if p.Phase != api.PhaseIncomplete && goal.Services[p.Service] != "" {
			names = append(names, p.Service)
		}
	}
	return names
}

// answering returns a new release with the services that it answers for. changed has those with another spec.
func (s stored) answering(p *change.Plan, changed map[string]bool, unproven []string) stored {
	own := maps.Clone(changed)
	for _, o := range p.Outcomes {
		if o.Service.Stack == s.stack() && o.Action != api.ActionRemoved && isSeen(p, o) {
			own[o.Service.Spec.Name] = true // also if it is only resumed or restarted
		}
	}
	unproven = slices.DeleteFunc(slices.Clone(unproven), func(name string) bool { return own[name] })
	isDeploy := func(edit change.Edit) bool {
		_, is := edit.(change.Deploy)
		return is
	}
	next := *s.File
	next.Labels = maps.Clone(s.Labels)
	next.Labels[labelChanged] = strings.Join(api.SortedKeys(own), " ")
	setLabel(next.Labels, labelUnproven, strings.Join(unproven, " "))
	setFlag(next.Labels, labelDeploy, slices.ContainsFunc(p.Edits(), isDeploy))
	return stored{&next}
}
