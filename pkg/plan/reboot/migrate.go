package reboot

import "github.com/orch-dev/orch/pkg/api"

// Migrate completes a round of version 0.5, which does not say what its turn has affected. So it may be any service.
func Migrate(snap *api.Snapshot) []api.Change {
	r, _ := rounds.Get(snap, roundID) // the next run reports an unreadable record
	if r == nil || r.HasAffected {
		return nil
	}
	r.Affected, r.HasAffected = api.SortedKeys(snap.Services), true
	put, _ := rounds.Put(snap, roundID, r) // a newer version's record stays as it is
	return put
}
