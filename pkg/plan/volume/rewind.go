package volume

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// rewind says how old the state was from which the cluster was last restored or recovered. The files of a mirror that
// were written later are news to that state. Earlier ones are leftovers.
type rewind struct {
	// StateOf is the latest timestamp in that state.
	StateOf time.Time `json:"stateOf"`
}

// rewindRecords has one record, with the ID rewindID.
var rewindRecords = api.RecordKind[rewind]{Name: "rewind"}

const rewindID = "last"

// PlanRewind is PlanRecord for a state that is being restored or recovered. It also notes the age of that state.
func PlanRewind(snap *api.Snapshot, now time.Time) []api.Change {
	r := Read(snap)
	changes := r.changes()
	if len(r.byName) == 0 || r.awaitsChoiceOfRetired() {
		return changes
	}
	put, _ := rewindRecords.Put(snap, rewindID, &rewind{r.latestTime(now)}) // a newer version's record stays as it is
	return append(put, changes...)
}

// awaitsChoiceOfRetired reports whether a dispute rests on the record of an earlier rewind, which must then stay.
func (r *Records) awaitsChoiceOfRetired() bool {
	for _, v := range r.byName {
		for _, c := range v.Copies {
			if d := r.Dispute(v.Name, c.Slot); d != nil && d.Unproven && d.Retired != nil {
				return true
			}
		}
	}
	return false
}

// latestTime returns the latest time in the state's tasks, backups and names of volumes. It skips the times after now,
// which a wrong clock has made.
func (r *Records) latestTime(now time.Time) (latest time.Time) {
	note := func(at time.Time) {
		if at.After(latest) && !at.After(now) {
			latest = at.UTC()
		}
	}
	for _, t := range r.snap.Tasks {
		note(t.CreatedAt)
	}
	backups, _ := Backups(r.snap) // the backups report an unreadable record
	for _, ofVolume := range backups {
		for _, b := range ofVolume {
			note(b.At)
		}
	}
	for _, n := range r.snap.Nodes {
		for _, name := range n.Info.Volumes {
			for _, mark := range []string{retiredMark, plainMark} {
				_, at, _ := cutDate(name, mark)
				note(at)
			}
		}
	}
	return latest
}

// isNews reports whether a retired copy was written after the time of the last restored or recovered state.
func (r *Records) isNews(retired *RetiredCopy) bool {
	last, _ := rewindRecords.Get(r.snap, rewindID) // an unreadable record is like none
	return last != nil && retired.At.After(last.StateOf)
}
