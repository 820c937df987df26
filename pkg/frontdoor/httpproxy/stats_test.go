package httpproxy

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestStats(t *testing.T) {
	d := New(Config{})
	route := func(services ...string) {
		plan := &api.DoorPlan{}
		for _, name := range services {
			plan.Routes = append(plan.Routes, api.DoorRoute{Service: name, HTTPRoute: api.HTTPRoute{Host: name + ".test"}})
		}
		if err := d.Apply(t.Context(), plan); err != nil {
			t.Fatal(err)
		}
	}
	route("api", "idle", "removed", "web")
	d.stats.count("removed", 200, 0, false)
	route("api", "idle", "web")
	d.stats.count("web", 200, time.Millisecond, false)
	d.stats.count("web", 204, time.Millisecond+1, false)
	d.stats.count("web", 404, time.Hour, false)
	d.stats.count("api", 503, 0, false)
	buckets := func(at int) []uint64 {
		b := make([]uint64, len(api.DoorBuckets)+1)
		b[at]++
		return b
	}
	ok := buckets(0)
	ok[1]++
	want := api.DoorStats{Services: []api.DoorServiceUse{
		{Class: "2xx"},
		{Service: "api", Class: "5xx", Buckets: buckets(0)},
		{Service: "idle", Class: "2xx"},
		{Service: "web", Class: "2xx", Buckets: ok, Total: 2*time.Millisecond + 1},
		{Service: "web", Class: "4xx", Buckets: buckets(len(api.DoorBuckets)), Total: time.Hour},
	}}
	if diff := cmp.Diff(want, d.Stats()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
