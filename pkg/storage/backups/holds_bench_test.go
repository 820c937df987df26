package backups

import (
	"fmt"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// largeState has 1,000 nodes with 20 tasks each. The first 500 nodes each run a replica of db, with the volume "data".
func largeState() *api.Snapshot {
	snap := &api.Snapshot{
		Cluster: &api.Cluster{}, Nodes: map[api.NodeID]*api.Node{}, Tasks: map[api.TaskID]*api.Task{},
		Services: map[api.ServiceID]*api.Service{"db": {ID: "db", Spec: api.ServiceSpec{Replicas: 1000}}},
	}
	for i := range 1000 {
		n := &api.Node{ID: api.NodeID(fmt.Sprint("n", i)), State: api.NodeReady}
		snap.Nodes[n.ID] = n
		for j := range 20 {
			t := &api.Task{ID: api.TaskID(fmt.Sprint(n.ID, ".", j)), NodeID: n.ID, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}}
			if j == 0 && i < 500 {
				t.ServiceID, t.Slot, t.Spec.Mounts = "db", i+1, []api.Mount{{Type: api.MountVolume, Source: "data"}}
				n.Info.Volumes = []string{"data"}
				n.Info.Stamps = map[string]api.VolumeStamp{"data": {Generation: api.Generation{Number: 1, Origin: 1}, Latest: 1, Slots: []int{t.Slot}}}
			}
			snap.Tasks[t.ID] = t
		}
	}
	return snap
}

// The leader asks after each commit while a transfer stops its tasks.
func BenchmarkInTheWay(b *testing.B) {
	snap := largeState()
	t := &api.Transfer{ID: "t", To: "n999", Volumes: []api.TransferVolume{{Name: "other", From: "n998", Slots: []int{1}}}}
	changes, err := api.VolumeHolds.Put(snap, "other", holdFor(snap, t, &t.Volumes[0]))
	if err != nil {
		b.Fatal(err)
	}
	snap = snap.With(changes)
	for b.Loop() {
		if why := inTheWay(snap, t); why != "" {
			b.Fatal(why)
		}
	}
}

// One plan of the scheduler finds the homes of 100 further replicas.
func BenchmarkHomesOfNewReplicas(b *testing.B) {
	snap := largeState()
	for b.Loop() {
		records := volume.Read(snap)
		for slot := 501; slot <= 600; slot++ {
			if home := records.Home("data", &api.Task{ServiceID: "db", Slot: slot}, nil); home != nil {
				b.Fatal(home)
			}
		}
	}
}
