package network

import "github.com/orch-dev/orch/pkg/api"

// weightPerPercent makes the sum of all weights as large as a weight can be, to keep rounding errors small.
const weightPerPercent = 600

// weighCanary gives the backend with the index canary a percentage of the new flows. The other backends share the
// rest in the ratio of their weights. If no other backend takes new flows, the canary gets all.
func weighCanary(backends []api.Backend, canary, percent int) {
	others := 0
	for i, b := range backends {
		if i != canary && !b.Draining {
			others += int(b.Weight)
		}
	}
	if others == 0 || backends[canary].Draining {
		return
	}
	for i := range backends {
		switch b := &backends[i]; {
		case i == canary:
			b.Weight = uint16(weightPerPercent * percent)
		case b.Weight > 0 && !b.Draining:
			b.Weight = uint16(max(1, weightPerPercent*(100-percent)*int(b.Weight)/others))
		}
	}
}
