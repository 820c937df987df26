package compose

import (
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// Habits of docker compose that mean something else to orch.

// isStackConfig reports whether a document is the output of `orch stack config`.
func isStackConfig(root *yaml.Node) bool {
	services := field(root, "services")
	return field(root, "stack") != nil && services != nil && services.Kind == yaml.SequenceNode
}

// warnSecondStack warns if the stack's name is that of a service, as in `docker compose up web`, and the deploy
// would copy a deployed stack. usual is the stack's name without the argument.
func (s *scan) warnSecondStack(model *types.Project, usual string, askDeployed func() ([]api.Service, error)) {
	stack := model.Name
	_, isService := model.Services[stack]
	if !isService || stack == usual || askDeployed == nil {
		return
	}
	deployed, err := askDeployed()
	if err != nil {
		return // the deploy reports that the cluster does not answer
	}
	exists := func(name string) bool {
		return slices.ContainsFunc(deployed, func(svc api.Service) bool { return svc.Stack == name })
	}
	if exists(stack) || !exists(usual) {
		return
	}
	s.warnAt("services."+stack,
		fmt.Sprintf("the argument %[1]s names a stack, not this service: all services go into a second stack, %[1]s, beside %[2]s", stack, usual),
		fmt.Sprintf("to update %[2]s, run `orch deploy %[2]s`, and unchanged services keep their tasks; `orch stack rm %[1]s` removes the second stack", shell.Word(stack), shell.Word(usual)))
}
