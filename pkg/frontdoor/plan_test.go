package frontdoor

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestPlanDoor(t *testing.T) {
	now := time.Unix(1e9, 0)
	node := func(id api.NodeID, version, label string) *api.Node {
		n := &api.Node{ID: id, State: api.NodeReady, Info: api.NodeInfo{OrchVersion: version}}
		if label != "" {
			n.Labels = map[string]string{api.DoorLabel: label}
		}
		return n
	}
	web := &api.Service{ID: "web", Spec: api.ServiceSpec{Name: "web", HTTP: []api.HTTPRoute{{Host: "example.com", Port: 80}}}}
	plan := func(snap *api.Snapshot) []api.Change {
		return planService(snap, func() string { return "door" }, now)
	}
	snap := (&api.Snapshot{}).With([]api.Change{{Service: web}, {Node: node("a", "1", "")}, {Node: node("b", "1", "")}})

	created := plan(snap)
	if len(created) != 1 || created[0].Service == nil {
		t.Fatalf("with a route: %+v", created)
	}
	snap = snap.With(created)
	if again := plan(snap); again != nil {
		t.Errorf("the plan does not settle: %+v", again)
	}

	type result struct{ image, placement string }
	for _, tc := range []struct {
		name  string
		nodes []*api.Node
		want  result // zero: no change
	}{
		{"an upgrade has begun", []*api.Node{node("a", "2", "")}, result{}},
		{"the upgrade is complete", []*api.Node{node("a", "2", ""), node("b", "2", "")}, result{"orch/http:2", "node.labels.entrance!=false"}},
		{"one node is the entrance", []*api.Node{node("a", "1", "true")}, result{"orch/http:1", "node.labels.entrance==true"}},
		{"the entrance has the new version", []*api.Node{node("a", "v2+dirty", "true")}, result{"orch/http:v2-dirty", "node.labels.entrance==true"}},
		{"a node is no entrance", []*api.Node{node("b", "2", "false")}, result{}},
	} {
		now := snap
		for _, n := range tc.nodes {
			now = now.With([]api.Change{{Node: n}})
		}
		var got result
		for _, c := range plan(now) {
			got = result{c.Service.Spec.Task.Image, c.Service.Spec.Placement.Constraints[0].String()}
		}
		if diff := cmp.Diff(tc.want, got, cmp.AllowUnexported(result{})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}

	if removed := plan(snap.With([]api.Change{{Service: web, Delete: true}})); len(removed) != 1 || !removed[0].Delete {
		t.Errorf("without a route: %+v", removed)
	}
	own := &api.Service{ID: "own", Spec: api.ServiceSpec{Name: api.DoorServiceName}}
	if got := plan((&api.Snapshot{}).With([]api.Change{{Service: own}, {Node: node("a", "1", "")}})); got != nil {
		t.Errorf("a user's service with the name: %+v", got)
	}
}
