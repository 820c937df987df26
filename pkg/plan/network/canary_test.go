package network

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestCanaryWeights(t *testing.T) {
	const canary, onB, onC = "10.128.1.1", "10.128.1.2", "10.128.1.3"
	for name, tt := range map[string]struct {
		change func(*api.Snapshot)
		want   map[string]uint16
	}{
		"the old tasks share the rest": {func(*api.Snapshot) {}, map[string]uint16{canary: 6000, onB: 40500, onC: 13500}},
		"an old task is gone":          {func(s *api.Snapshot) { delete(s.Tasks, "2") }, map[string]uint16{canary: 6000, onC: 54000}},
		"an old task drains": {
			func(s *api.Snapshot) { s.Tasks["2"].Endpoint.State = api.EndpointDraining }, map[string]uint16{canary: 6000, onB: 3, onC: 54000},
		},
		"only the canary is local": {
			func(s *api.Snapshot) { s.Services["web"].Spec.Balance.Local = true }, map[string]uint16{canary: 6000, onB: 40500, onC: 13500},
		},
		"only an old task is local": {func(s *api.Snapshot) {
			s.Services["web"].Spec.Balance.Local, s.Tasks["1"].NodeID, s.Tasks["3"].NodeID = true, "c", "a"
		}, map[string]uint16{canary: 6000, onB: 0, onC: 54000}},
		"promoted": {func(s *api.Snapshot) { s.Services["web"].Update.Canary = false }, map[string]uint16{canary: 1, onB: 3, onC: 1}},
	} {
		snap := blog()
		snap.Tasks = map[api.TaskID]*api.Task{
			"1": task("1", "web", "a", canary, api.EndpointReady, "front"),
			"2": task("2", "web", "b", onB, api.EndpointReady, "front"),
			"3": task("3", "web", "c", onC, api.EndpointReady, "front"),
		}
		snap.Nodes["c"].State = api.NodeReady
		snap.Nodes["b"].Labels = map[string]string{api.WeightLabel: "3"}
		web := snap.Services["web"]
		web.Spec.Canary, web.Update = &api.Canary{Percent: 10}, &api.UpdateStatus{State: api.UpdateRunning, Canary: true}
		web.SpecVersion, snap.Tasks["1"].SpecVersion = 99, 99
		tt.change(snap)
		if diff := cmp.Diff(tt.want, weights(snap, "a")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
