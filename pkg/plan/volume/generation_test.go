package volume

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// Slot 1 has a dispute between n1 and n2, and slot 2 has just been moved from n3 to n4. Without stamps for that move, a
// state from before it would start slot 2 on the old copy.
func TestDisputeKeepsNoStampFromOtherSlots(t *testing.T) {
	generation := func(number uint64) api.Generation { return api.Generation{Number: number, Origin: 10} }
	stamp := func(slot int, number, latest uint64) api.VolumeStamp {
		return api.VolumeStamp{Generation: generation(number), Slots: []int{slot}, Latest: latest}
	}
	node := func(id api.NodeID, stamps map[string]api.VolumeStamp) *api.Node {
		return &api.Node{ID: id, State: api.NodeReady, Info: api.NodeInfo{Volumes: []string{"data"}, Stamps: stamps}}
	}
	copyOn := func(id api.NodeID, slot int, number uint64, abandoned bool) Copy {
		return Copy{
			VolumeCopy: api.VolumeCopy{Volume: "data", Node: id, Slot: slot, Abandoned: abandoned},
			Content:    Content{Generation: generation(number)},
		}
	}
	r := Read(&api.Snapshot{Cluster: &api.Cluster{Epoch: 1}, Nodes: map[api.NodeID]*api.Node{
		"n1": node("n1", map[string]api.VolumeStamp{"data": stamp(1, 10, 20)}),
		"n2": node("n2", map[string]api.VolumeStamp{"data": stamp(1, 20, 20)}),
		"n3": node("n3", map[string]api.VolumeStamp{"data": stamp(2, 11, 11)}),
		"n4": node("n4", map[string]api.VolumeStamp{}),
	}})
	r.byName["data"] = &Volume{Name: "data", Copies: []Copy{copyOn("n1", 1, 10, false), copyOn("n3", 2, 11, true), copyOn("n4", 2, 30, false)}}
	if r.Dispute("data", 1) == nil {
		t.Fatal("slot 1 has no dispute")
	}
	want := map[api.NodeID]map[string]api.VolumeStamp{"n3": {"data": stamp(2, 11, 30)}, "n4": {"data": stamp(2, 30, 30)}}
	if diff := cmp.Diff(want, r.MissingStamps()); diff != "" {
		t.Error(diff)
	}
}

// After the time of the state, slot 1 has moved from n1 to n2, and slot 2 has taken its old directory.
func TestCopyThatWasGivenAwayIsOutdated(t *testing.T) {
	node := func(id api.NodeID, slot int, number uint64) *api.Node {
		stamp := api.VolumeStamp{Generation: api.Generation{Number: number, Origin: number}, Slots: []int{slot}, Latest: number}
		return &api.Node{ID: id, Hostname: string(id), State: api.NodeReady, Info: api.NodeInfo{Volumes: []string{"data"}, Stamps: map[string]api.VolumeStamp{"data": stamp}}}
	}
	r := Read(&api.Snapshot{Cluster: &api.Cluster{Epoch: 1}, Nodes: map[api.NodeID]*api.Node{"n1": node("n1", 2, 30), "n2": node("n2", 1, 20)}})
	r.byName["data"] = &Volume{Name: "data", Copies: []Copy{{
		VolumeCopy: api.VolumeCopy{Volume: "data", Node: "n1", Slot: 1, Abandoned: true},
		Content:    Content{Generation: api.Generation{Number: 10, Origin: 10}},
	}}}
	for id, want := range map[api.NodeID]bool{"n1": true, "n2": false} {
		if got := r.IsOutdated("data", 1, id); got != want {
			t.Errorf("slot 1 is outdated on %s: %v, want %v", id, got, want)
		}
	}
}
