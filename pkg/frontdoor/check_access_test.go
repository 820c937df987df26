package frontdoor

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

func TestTakenNameKeepsOtherGuards(t *testing.T) {
	closed := func(path string) api.HTTPRoute {
		return api.HTTPRoute{Host: "a.test", Path: path, Rule: &api.RouteRule{Closed: "why"}}
	}
	taker := &api.Service{Spec: api.ServiceSpec{HTTP: []api.HTTPRoute{{Host: "a.test"}, closed("/admin")}}}
	p, root := &change.Plan{Outcomes: []change.Outcome{{Service: taker}}}, api.RouteKey{Host: "a.test"}
	if rest, _ := withoutKeys(p, []api.HTTPRoute{closed("")}, map[api.RouteKey]*api.Service{root: taker}); len(rest) != 1 {
		t.Error("a service that gives no route loses its closed one")
	}
	for path, moves := range map[string]bool{"/admin": true, "/other": false} {
		if r := closed(path); movesAlong(p, &r, []api.RouteKey{root}) != moves {
			t.Errorf("%s: want moves=%v", path, moves)
		}
	}
}
