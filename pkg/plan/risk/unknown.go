package risk

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// openQuestions returns what the forecast assumes about this cluster without knowing it.
func openQuestions(in Input) (questions []api.OpenQuestion) {
	add := func(stack, text string) {
		if q := (api.OpenQuestion{Stack: stack, Text: text}); text != "" && !slices.Contains(questions, q) {
			questions = append(questions, q)
		}
	}
	if len(in.Unanswered) > 0 {
		add("", "which images are on "+overview.Enumerate(in.Unanswered, "and")+": there was no answer")
	}
	for _, s := range in.Stores {
		if s.Unsure {
			add("", "which machine has the files of the store "+s.Name)
		}
	}
	shared, homes := in.Snapshot.SharedVolumes(), home.Read(in.Snapshot)
	for _, svc := range usersServices(in.Snapshot) {
		for _, image := range svc.Spec.Task.Images() {
			add(svc.Stack, questionOnRegistry(in, svc, image))
		}
		for i := range svc.Spec.Task.Mounts {
			m := &svc.Spec.Task.Mounts[i]
			switch {
			case accepts(svc, api.RiskKey{Kind: api.RiskDataLoss, Volume: m.Source}):
			case m.NamedVolume() && shared.Has(m, m.Source):
				add(svc.Stack, "whether the storage behind the volume "+m.Source+" outlives a machine")
			case m.Type == api.MountBind && holdsItsTasks(homes, svc, m):
			case m.Type == api.MountBind && !svc.Spec.Mode.Global() && !home.IsOfSystem(m.Source) && !home.HasLogs(m):
				add(svc.Stack, "whether "+svc.Spec.Name+" finds the same files in "+m.Source+" on another node")
			default:
				add(svc.Stack, questionOnFiles(in.Snapshot, svc, m))
			}
		}
	}
	return questions
}

// holdsItsTasks reports whether a service's tasks wait for the node of a directory.
func holdsItsTasks(homes *home.State, svc *api.Service, m *api.Mount) bool {
	return slices.ContainsFunc(homes.Of(svc, 1), func(h *home.Home) bool { return !h.IsAnonymous() && h.Path == m.Source })
}
