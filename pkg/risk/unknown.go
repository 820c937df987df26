package risk

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/overview"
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
	shared := in.Snapshot.SharedVolumes()
	for _, svc := range usersServices(in.Snapshot) {
		for i := range svc.Spec.Task.Mounts {
			m := &svc.Spec.Task.Mounts[i]
			switch {
			case accepts(svc, api.RiskKey{Kind: api.RiskDataLoss, Volume: m.Source}):
			case m.NamedVolume() && shared.Has(m, m.Source):
				add(svc.Stack, "whether the storage behind the volume "+m.Source+" outlives a machine")
			case m.Type == api.MountBind && !svc.Spec.Mode.Global() && !isOfSystem(m.Source):
				add(svc.Stack, "whether "+svc.Spec.Name+" finds the same files in "+m.Source+" on another node")
			default:
				add(svc.Stack, questionOnFiles(in.Snapshot, svc, m))
			}
		}
	}
	return questions
}

// isOfSystem reports whether a path is one that every machine has for itself.
func isOfSystem(source string) bool {
	return slices.ContainsFunc([]string{"/proc/", "/sys/", "/run/", "/var/run/", "/etc/localtime/", "/etc/timezone/"}, func(dir string) bool {
		return strings.HasPrefix(source+"/", dir)
	})
}
