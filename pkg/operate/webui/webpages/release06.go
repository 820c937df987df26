package webpages

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/passwords"
)

// hiddenFor06 hides the passwords of a spec while the cluster has a manager of 0.6.0, which sends them to `orch ui`.
func (v *visit) hiddenFor06(spec *api.ServiceSpec) *api.ServiceSpec {
	isOld := func(n api.NodeEntry) bool { return n.Role == api.RoleManager && n.Info.Speaks() < api.ThisProtocol }
	if !slices.ContainsFunc(v.Nodes, isOld) {
		return spec
	}
	known := passwords.New()
	known.Add(spec, nil)
	return known.Spec(spec)
}
