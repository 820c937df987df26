package backups

import (
	"cmp"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// A store keeps the newest keptStates of the cluster's state, and the last one of each day for keptStateTime.
const (
	keptStates    = 10
	keptStateTime = 30 * 24 * time.Hour
)

// stateRecords says which saved states each store keeps, by the store's name. Only leaders write these records. The
// repository cannot tell, because a worker can write snapshots with any tags and times there.
var stateRecords = api.RecordKind[savedStates]{Name: "saved states"}

// savedStates has the states that leaders have saved in a store, and that stay.
type savedStates struct {
	Kept []savedState `json:"kept"` // in the order of their saving
	// Since: leaders have recorded all states that the newest one's epoch has saved from this time on.
	Since time.Time `json:"since"`
}

// savedState is a snapshot with the cluster's state.
type savedState struct {
	ID    string    `json:"id"`
	At    time.Time `json:"at"`
	Epoch uint64    `json:"epoch,omitempty"`
}

// planSavedState records a new state in a store, whose record does not have that success yet.
func planSavedState(snap *api.Snapshot, name string, saved savedState) ([]api.Change, error) {
	st, errStore := findStore(snap, name)
	states, err := stateRecords.Get(snap, name)
	if err := cmp.Or(errStore, err); err != nil {
		return nil, err
	}
	states = cmp.Or(states, &savedStates{})
	states.add(saved, st.State.Succeeded)
	return stateRecords.Put(snap, name, states)
}

// add records a state, and drops those that it makes needless. lastSuccess is the time of the previous saving, which
// an older version may have done without a record.
func (s *savedStates) add(saved savedState, lastSuccess time.Time) {
	if last, has := s.newest(); !has || last.Epoch != saved.Epoch || lastSuccess.After(last.At) {
		s.Since = saved.At
	}
	all := append(s.Kept, saved)
	s.Kept = nil
	for i, one := range all {
		isRecent := saved.At.Sub(one.At) <= keptStateTime
		if i >= len(all)-keptStates || (isRecent && one.endsItsDay(all[i+1])) {
			s.Kept = append(s.Kept, one)
		}
	}
}

// endsItsDay reports whether a state is the last one of its day or of its epoch, given the next one.
func (s savedState) endsItsDay(next savedState) bool {
	const day = 24 * time.Hour
	return s.Epoch != next.Epoch || !s.At.Truncate(day).Equal(next.At.Truncate(day))
}

func (s *savedStates) newest() (_ savedState, has bool) {
	if len(s.Kept) == 0 {
		return savedState{}, false
	}
	return s.Kept[len(s.Kept)-1], true
}

// goes reports whether a snapshot that claims to be the cluster's state is garbage. No other snapshot has a say in that.
// Outside the recorded time, it may be a real state of an older version or of a restored copy of the cluster. Then it
// stays for keptStateTime.
func (s *savedStates) goes(sn restic.Snapshot, now time.Time) bool {
	last, has := s.newest()
	if !has || slices.ContainsFunc(s.Kept, func(kept savedState) bool { return kept.ID == sn.ID }) {
		return false
	}
	inRecordedTime := !sn.Time.Before(s.Since) && !sn.Time.After(last.At)
	if inRecordedTime && sn.Tags.Epoch == last.Epoch {
		return true
	}
	return len(s.Kept) >= keptStates && now.Sub(sn.Time) > keptStateTime
}
