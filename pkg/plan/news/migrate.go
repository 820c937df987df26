package news

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Migrate converts what versions before 0.5 have remembered for each target.
func Migrate(snap *api.Snapshot) (changes []api.Change) {
	for _, target := range api.SortedKeys(ToldRecords.Encoded(snap)) {
		told, _ := ToldRecords.Get(snap, target) // the target's watch reports an unreadable record
		if told == nil {
			continue
		}
		told.forgetUncoded()
		told.versionJobs(snap)
		put, _ := ToldRecords.Put(snap, target, told) // a newer version's record stays as it is
		changes = append(changes, put...)
	}
	return changes
}

// forgetUncoded drops the faults of version 0.3, which are texts. The target hears once more of a problem that lasts.
func (t *Told) forgetUncoded() {
	isUncoded := func(fault string) bool { return !strings.HasPrefix(fault, coded) }
	for object, r := range t.Problems {
		if !slices.ContainsFunc(r.Faults, isUncoded) {
			continue
		}
		r.Faults = slices.DeleteFunc(r.Faults, isUncoded)
		t.Problems[object] = r
		if len(r.Faults) == 0 {
			delete(t.Problems, object)
		}
	}
}

// versionJobs identifies the known deploys of jobs with triggers by their versions. Version 0.4 has used their times.
func (t *Told) versionJobs(snap *api.Snapshot) {
	for id, known := range t.Deploys {
		if svc := snap.Services[id]; svc != nil && svc.Spec.Job != nil && known.Changed == svc.UpdatedAt.UnixNano() {
			t.Deploys[id] = deployOf(svc)
		}
	}
}
