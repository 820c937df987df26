package change

import (
	"bytes"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// findEmptiedSecrets finds the deployed secrets that a deploy replaces by an empty file, as a failed `decrypt > FILE`
// leaves it, and the empty secrets that replace a variable's value. Rollbacks and missing variables have their own lapses.
func (p *Plan) findEmptiedSecrets() {
	deploy, isDeploy := p.deploy()
	if !isDeploy || deploy.RollbackTo != 0 {
		return
	}
	for _, spec := range deploy.Files {
		if spec.Class != api.ClassSecret || spec.External || !isBlank(spec.Data) {
			continue
		}
		lacksVariable := func(use api.VariableUse) bool { return use.Unset && use.Owner == api.FileOwner(spec.Class, spec.Name) }
		old := deployedFile(p.in.Snapshot, deploy.Stack, spec)
		losesContent := old != nil && !isBlank(old.Data) && !slices.ContainsFunc(deploy.Variables, lacksVariable)
		if !losesContent && !replacesValue(p.in.Snapshot, deploy.Services, spec.Name) {
			continue
		}
		p.Lapse(Lapse{
			Loss: LossSecret, Name: spec.Name, Stack: deploy.Stack, Kind: api.KindService, Object: userOf(spec, deploy.Services),
			State: "has an empty secret", Cause: "a deploy has emptied the secret " + spec.Name,
			Why: "secret " + spec.Name + " loses its content, and becomes empty",
			Do:  "Has the command failed that writes its file? Fill the file, and deploy again",
		})
	}
}

func isBlank(data []byte) bool { return len(bytes.TrimSpace(data)) == 0 }
