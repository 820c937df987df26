package feature

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// n3 is down, or too old to tell.
func TestJudgePaths(t *testing.T) {
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"n1": {Hostname: "n1"}, "n2": {Hostname: "n2"}, "n3": {Hostname: "n3"}}}
	anywhere, onN1 := &api.ServiceSpec{}, &api.ServiceSpec{}
	onN1.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: "n1"}}
	users := map[string][]*api.ServiceSpec{"/shared": {anywhere}, "/unknown": {anywhere}, "/local": {onN1}}
	answers := map[api.NodeID]*api.Paths{"n1": {}, "n2": {Paths: []string{"/shared", "/local"}}}
	if diff := cmp.Diff(database.Paths{"/shared": true, "/local": false}, judgePaths(snap, users, answers)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
