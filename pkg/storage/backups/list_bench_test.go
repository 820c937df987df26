package backups

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// BenchmarkVolumeList measures the leader's answer to `orch volume ls` for 1,000 volumes. A backup is added before
// each answer, so the leader never has a list that it has seen before.
func BenchmarkVolumeList(b *testing.B) {
	for _, backups := range []int{1_000, 100_000} {
		b.Run(fmt.Sprint(backups, " backups"), func(b *testing.B) {
			now := time.Now()
			snap := withVolumes(1000, now)
			backup := func(id int) []api.Change {
				put, err := backupRecords.Put(snap, fmt.Sprintf("%064d", id), &api.VolumeBackup{
					ID: fmt.Sprintf("%064d", id), Volume: fmt.Sprint("data", id%1000), Store: "offsite", Slot: 1, At: now.Add(time.Duration(id) * time.Second), Cluster: "c", Keep: day,
				})
				if err != nil {
					b.Fatal(err)
				}
				return put
			}
			var changes []api.Change
			for id := range backups {
				changes = append(changes, backup(id)...)
			}
			snap = snap.With(changes)
			newCatalog(snap) // a manager decodes each record once
			for b.Loop() {
				b.StopTimer()
				snap = snap.With(backup(len(snap.Records) + backups))
				b.StartTimer()
				entries, err := newCatalog(snap).entries(nil, now)
				if _, errJSON := json.Marshal(entries); err != nil || errJSON != nil || len(entries) != 1000 || entries[0].LastBackup.IsZero() {
					b.Fatalf("%d entries: %v, %v", len(entries), err, errJSON)
				}
			}
		})
	}
}

// withVolumes returns a state with ten nodes, and a service for each volume.
func withVolumes(count int, now time.Time) *api.Snapshot {
	changes := []api.Change{{Cluster: &api.Cluster{ID: "c"}}}
	for i := range 10 {
		changes = append(changes, api.Change{Node: &api.Node{ID: api.NodeID(fmt.Sprint(i)), Hostname: fmt.Sprint("n", i), State: api.NodeReady}})
	}
	for i := range count {
		name, node := fmt.Sprint("data", i), changes[1+i%10].Node
		node.Info.Volumes = append(node.Info.Volumes, name)
		svc := &api.Service{ID: api.ServiceID(name), Spec: api.ServiceSpec{
			Name: name, Mode: api.ModeReplicated, Replicas: 1, Task: api.TaskSpec{Mounts: []api.Mount{{Type: api.MountVolume, Source: name, Target: "/data"}}},
			Backups: []api.BackupPolicy{{Volume: name, Store: "offsite", Every: time.Hour, Keep: day}},
		}}
		task := volume.TaskOf(svc, 1, node.ID)
		task.ID, task.Status.State = api.TaskID(name), api.TaskRunning
		changes = append(changes, api.Change{Service: svc}, api.Change{Task: task})
	}
	snap := (&api.Snapshot{}).With(changes)
	snap = snap.With(volume.Step(snap, now))
	list, _ := newCatalog(snap).statuses(now)
	stored, _ := newCatalog(snap).planStatuses(list)
	return snap.With(stored)
}
