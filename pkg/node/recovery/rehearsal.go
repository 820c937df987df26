package recovery

import (
	"crypto/rand"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/addresses"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// planRehearsal marks a saved state as a rehearsal, and cuts it off from the real cluster. Without nodes, it calls
// none. With its own CA and gossip key, no real node or user believes it, also at a former manager's address.
func planRehearsal(snap *api.Snapshot) ([]api.Change, error) {
	changes, err := addresses.PlanRemoveAll(snap)
	if err != nil {
		return nil, err
	}
	changes = append(changes, volume.PlanRecord(snap)...) // so that tasks wait for their volumes
	cluster := *snap.With(changes).Cluster
	authority, err := pki.NewAuthority(rand.Reader, cluster.ID, time.Now())
	if err != nil {
		return nil, err
	}
	if cluster.Authority, err = authority.Store(); err != nil {
		return nil, err
	}
	cluster.Rotation, cluster.WorkerToken, cluster.ManagerToken = nil, api.NewID(rand.Reader), api.NewID(rand.Reader)
	cluster.GossipKey, cluster.NextGossipKey, cluster.OldGossipKey = api.NewGossipKey(rand.Reader), nil, nil
	changes = api.Merge(changes, []api.Change{{Cluster: &cluster}})
	for _, n := range api.Sorted(snap.Nodes) {
		changes = append(changes, api.Change{Node: n, Delete: true})
	}
	mark, err := api.Rehearsals.Put(snap, api.RehearsalName, &api.Rehearsal{Began: time.Now().UTC()})
	snap, changes = snap.With(mark), append(changes, mark...)
	for _, t := range api.Sorted(snap.Tasks) {
		if svc := snap.Services[t.ServiceID]; svc != nil && snap.Withholds(svc) && t.IsPending() {
			changes = append(changes, api.DeleteTask(t))
		}
	}
	return changes, err
}

// planIsolation follows planRehearsal, and keeps all tasks from calling the outside.
func planIsolation(snap *api.Snapshot) ([]api.Change, error) {
	changes, err := api.Isolations.Put(snap, api.RehearsalName, &struct{}{})
	if err != nil {
		return nil, err
	}
	snap = snap.With(changes)
	for _, t := range api.Sorted(snap.Tasks) {
		if t.IsPending() && snap.BreaksIsolation(&t.Spec) != "" {
			changes = append(changes, api.DeleteTask(t))
		}
	}
	return changes, nil
}
