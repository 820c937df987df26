package leader

import (
	"sync"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
)

// logged is the state at the end of a manager's log, as it was found at the start.
type logged struct {
	mu   sync.Mutex
	read bool
	snap *api.Snapshot // nil: unreadable, or not needed any more
	last consensus.Replayed
}

// LastKnown returns the newest state that this manager has, to show it to users. Nothing may be planned
// from it: its last changes may never be committed.
//
// It differs from Snapshot only between a manager's start and its first leader. Until then Raft does not
// apply the log, so Snapshot is empty, or as old as Raft's last snapshot.
func (r *Replica) LastKnown() *api.Snapshot {
	l := &r.logged
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.read && r.Raft != nil && !r.Raft.HasApplied() {
		state := store.New()
		if last, err := r.Raft.Replay(state); err == nil { // otherwise the older state is the best there is
			l.snap, l.last = state.Snapshot(), last
		}
	}
	l.read = true
	snap := r.Snapshot()
	if l.snap != nil && snap.Index < l.snap.Index && r.Raft.Keeps(l.last) {
		return l.snap
	}
	l.snap = nil
	return snap
}
