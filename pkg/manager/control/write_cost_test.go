//go:build !race

package control

import (
	"fmt"
	"math"
	"strconv"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// The allocations hold the leader's CPU time for a write, which tests/bench/control measures. They include the call,
// the features' checks, the rehearsal, the release and Raft's log. Each limit is a tenth above the count at its last change.
// The race detector would add its own allocations.
func TestAllocationsOfAWrite(t *testing.T) {
	for services, limit := range map[int]float64{64: 1400, 640: 2050} {
		t.Run(fmt.Sprint(services, " services"), func(t *testing.T) {
			s, ctx := newSite(t), deadline(t)
			stack := &api.DeployRequest{Stack: "shop", Resolve: api.ResolveNever}
			for i := range services {
				spec := api.ServiceSpec{Name: fmt.Sprint("shop_s", i), Mode: api.ModeReplicated, Task: api.TaskSpec{Image: "none"}}
				stack.Services = append(stack.Services, spec)
			}
			must(callLocally(ctx, s.Server, api.CallDeploy, stack))
			written := 0
			write := func() {
				written++
				label := map[string]string{"n": strconv.Itoa(written)}
				must(callLocally(ctx, s.Server, api.CallUpdate, &api.UpdateRequest{Service: "shop_s0", AddLabels: label}))
			}
			for range api.MaxReleases { // fills the stack's history
				write()
			}
			least := math.Inf(1) // timers allocate too, and more often on a slow machine
			for range 20 {
				least = min(least, testing.AllocsPerRun(1, write))
			}
			t.Logf("%.0f allocations", least)
			if least > limit {
				t.Errorf("the change of a label makes %.0f allocations, want at most %.0f", least, limit)
			}
		})
	}
}
