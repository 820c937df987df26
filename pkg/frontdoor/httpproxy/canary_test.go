package httpproxy

import (
	"math"
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestCanaryShare(t *testing.T) {
	p, addr := newPool(poolKey{port: 80}), netip.MustParseAddr("127.0.0.1")
	p.update(api.DoorService{Backends: []api.DoorBackend{{Task: "a", Addr: addr}, {Task: "canary", Addr: addr, Percent: 10}, {Task: "b", Addr: addr}}})
	m := p.members.Load()
	m.canary.open.Store(100) // its load does not matter
	for name, tt := range map[string]struct {
		sticky  api.TaskID
		refused []*target
		want    float64
	}{
		"new clients":                {want: 0.1},
		"a session on the canary":    {sticky: "canary", want: 1},
		"a session on an old task":   {sticky: "a", want: 0},
		"the canary has refused":     {refused: []*target{m.canary}, want: 0},
		"an old task has refused":    {refused: m.ready[:1], want: 0.1},
		"all old tasks have refused": {refused: m.ready[:2], want: 1},
	} {
		const requests = 100_000 // the tolerance is ten standard deviations
		got := 0.0
		for range requests {
			if m.pick(tt.sticky, tt.refused).task == "canary" {
				got += 1.0 / requests
			}
		}
		if math.Abs(got-tt.want) > 0.01 {
			t.Errorf("%s: the canary gets %.3f, want %v", name, got, tt.want)
		}
	}
}
