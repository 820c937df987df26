package backups

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// chooseState returns the newest state that a request selects, and a warning or "". It never guesses the cluster.
func chooseState(found []restic.Snapshot, req *api.RestoreFromStoreRequest) (none restic.Snapshot, warning string, _ error) {
	states, err := statesOfCluster(found, req.Cluster)
	if err != nil {
		return none, "", err
	}
	oldest := states[0].Time
	if states = slices.DeleteFunc(states, func(sn restic.Snapshot) bool { return !req.At.IsZero() && sn.Time.After(req.At) }); len(states) == 0 {
		return none, "", api.Errorf(api.CodeNotFound, "the store has no state from %s or before: the oldest is from %s", utc(req.At), utc(oldest))
	}
	last := lastOfEpochs(states)
	var described []string
	for _, sn := range last {
		if req.Epoch != nil && *req.Epoch == sn.Tags.Epoch {
			return sn, "", nil
		}
		described = append(described, fmt.Sprintf("%d (last saved by %s at %s)", sn.Tags.Epoch, sn.Host, utc(sn.Time)))
	}
	switch choices := strings.Join(described, ", "); {
	case req.Epoch != nil:
		return none, "", api.Errorf(api.CodeNotFound, "the store has no such state of epoch %d. Its epochs are: %s", *req.Epoch, choices)
	case forked(last):
		return none, "", api.Errorf(api.CodeInvalid, "a restored copy of the cluster has run beside the original, and both have saved their states. Choose one with --epoch NUMBER: %s", choices)
	case len(last) > 1:
		warning = "the cluster was restored or recovered before, and this is the state of its last epoch. If that was only a test, " +
			"run `orch leave --force`, and restore again with --epoch NUMBER: " + choices
	}
	return last[len(last)-1], warning, nil
}

// lastOfEpochs returns the newest state of each epoch, sorted by epoch. states are of one cluster, oldest first.
func lastOfEpochs(states []restic.Snapshot) []restic.Snapshot {
	byEpoch := map[uint64]restic.Snapshot{}
	for _, sn := range states {
		byEpoch[sn.Tags.Epoch] = sn
	}
	return api.Sorted(byEpoch)
}

// forked reports whether an earlier epoch has saved a state after the last epoch began. It takes the result of
// lastOfEpochs. An epoch's number is the time of its start: see api.Group.
func forked(last []restic.Snapshot) bool {
	if len(last) < 2 {
		return false
	}
	began := time.Unix(int64(last[len(last)-1].Tags.Epoch), 0)
	return slices.ContainsFunc(last[:len(last)-1], func(sn restic.Snapshot) bool { return sn.Time.After(began) })
}

// statesOfCluster returns the states of the only cluster whose ID has the prefix, oldest first.
func statesOfCluster(found []restic.Snapshot, cluster string) ([]restic.Snapshot, error) {
	byCluster := map[string][]restic.Snapshot{}
	for _, sn := range found {
		if sn.Tags.State {
			byCluster[sn.Tags.Cluster] = append(byCluster[sn.Tags.Cluster], sn)
		}
	}
	var states []restic.Snapshot
	var described []string
	matches := 0
	for _, id := range api.SortedKeys(byCluster) {
		last := byCluster[id][len(byCluster[id])-1]
		described = append(described, fmt.Sprintf("%s (last saved by %s at %s)", id, last.Host, utc(last.Time)))
		if strings.HasPrefix(id, cluster) {
			states, matches = byCluster[id], matches+1
		}
	}
	switch {
	case len(byCluster) == 0:
		return nil, api.Errorf(api.CodeNotFound, "the store has no state of a cluster. To restore its volumes, run `orch init` and `orch volume store create NAME LOCATION --key-file FILE`")
	case matches != 1:
		return nil, api.Errorf(api.CodeInvalid, "choose one of the store's clusters with --cluster ID: %s", strings.Join(described, ", "))
	}
	return states, nil
}
