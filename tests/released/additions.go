package released

import (
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// SlowStart stands for a key that is new in this release, since api.Additions may be empty.
var SlowStart = api.Addition{Name: "`x-orch.slow_start`", Spec: func(s *api.ServiceSpec) bool { return s.Balance.SlowStart != 0 }}

// Add gives api.Additions a row until the test ends. The test must not be parallel, and must call Add before it starts
// anything.
func Add(t *testing.T, row api.Addition) {
	before := api.Additions
	api.Additions = append(slices.Clone(before), row)
	t.Cleanup(func() { api.Additions = before })
}

// NodeInfo returns what a node of a release has said about itself.
func NodeInfo(t *testing.T, commit string) api.NodeInfo {
	t.Helper()
	return Objects(t, commit).Managers()[0].Info
}
