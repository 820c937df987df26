package change

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/passwords"
)

// checkSecretVariables refuses a secret that cannot be its variable, whichever edit has brought the two together.
func (p *Plan) checkSecretVariables() error {
	for _, svc := range p.ChangedIn(taskSpec, environment) {
		for _, ref := range svc.Spec.Task.Files {
			if err := p.checkSecretVariable(&svc.Spec.Task, ref); err != nil {
				return api.Errorf(api.CodeInvalid, "service %s: %v", svc.Spec.Name, err)
			}
		}
	}
	return nil
}

// environment is the aspect of variables. Unlike taskSpec, it also sees a new name without a value.
func environment(old, next *api.ServiceSpec) bool { return !slices.Equal(old.Task.Env, next.Task.Env) }

func (p *Plan) checkSecretVariable(task *api.TaskSpec, ref api.FileRef) error {
	if !ref.IsVariable() {
		return nil
	}
	if task.Sets(ref.Variable) {
		return fmt.Errorf("the variable %s comes from the secret %s, and is also in the environment: remove one of them", ref.Variable, ref.Name)
	}
	file := p.after.Files[ref.ID]
	if file == nil { // touchUsed reports that
		return nil
	}
	_, err := ref.Value(file.Data)
	return err
}

// secretSettings returns a spec's secret variables as if they were in its environment.
func secretSettings(snap *api.Snapshot, spec *api.ServiceSpec) []passwords.Setting {
	var plain api.ServiceSpec
	for _, ref := range spec.Task.Files {
		if file := snap.Files[ref.ID]; file != nil && ref.IsVariable() {
			value, _ := ref.Value(file.Data) // checked when it was deployed
			plain.Task.Env = append(plain.Task.Env, ref.Variable+"="+value)
		}
	}
	return passwords.Settings(&plain)
}

// replacesValue reports whether a deploy gives a secret to a variable that has a value in its service's environment.
func replacesValue(snap *api.Snapshot, services []api.ServiceSpec, secret string) bool {
	for _, spec := range services {
		old := snap.ServiceByName(spec.Name)
		if old == nil {
			continue
		}
		for _, variable := range old.Spec.Task.Env {
			name, value, _ := strings.Cut(variable, "=")
			takesOver := func(f api.FileRef) bool { return f.Variable == name && f.Name == secret }
			if value != "" && slices.ContainsFunc(spec.Task.Files, takesOver) {
				return true
			}
		}
	}
	return false
}

// withoutOverridden returns a run's secrets and configs without the variables that the user has given another value.
func withoutOverridden(task *api.TaskSpec) (kept []api.FileRef) {
	for _, ref := range task.Files {
		if !ref.IsVariable() || !task.Sets(ref.Variable) {
			kept = append(kept, ref)
		}
	}
	return kept
}
