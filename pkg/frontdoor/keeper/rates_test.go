package keeper

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestRequestRates(t *testing.T) {
	var m requestMeter
	start := time.Now()
	for _, c := range []struct {
		at         time.Duration
		ok, failed uint64
		want       map[string]float64
	}{
		{0, 1000, 0, map[string]float64{}}, // the front door is older than the daemon
		{5 * time.Second, 1040, 10, map[string]float64{"web": 10}},
		{5*time.Second + time.Millisecond, 1045, 10, map[string]float64{"web": 10}},
		{10 * time.Second, 1045, 10, map[string]float64{"web": 1}},
		{15 * time.Second, 1045, 10, map[string]float64{}},
	} {
		m.add(&api.DoorStats{Services: []api.DoorServiceUse{
			{Service: "web", Class: "2xx", Buckets: []uint64{c.ok - 1, 1}}, {Service: "web", Class: "5xx", Buckets: []uint64{c.failed}},
		}}, start.Add(c.at))
		if diff := cmp.Diff(c.want, m.rates); diff != "" {
			t.Errorf("after %v (-want +got):\n%s", c.at, diff)
		}
	}
}
