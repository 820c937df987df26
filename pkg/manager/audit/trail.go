package audit

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// Config is what a Trail needs from its node.
type Config struct {
	Hostname string
	// State returns the cluster's state as far as the node knows it, or nil. It has the names of users and nodes.
	State func() *api.Snapshot
	Now   func() time.Time
	Log   *slog.Logger
}

// Trail records the calls that one daemon answers. It writes them only to the log, until Open is called.
type Trail struct {
	cfg     Config
	floods  *floods
	changed wait.Signal

	mu      sync.Mutex
	shelves map[Class]*shelf // nil on a node that is no manager
	number  uint64           // of the last entry
	failing bool             // the last write to a file has failed
}

// New returns the trail of a daemon.
func New(cfg Config) *Trail {
	t := &Trail{cfg: cfg}
	t.floods = newFloods(cfg.Now, t.write)
	return t
}

// Open makes the trail store its records, as a manager does, and reads the earlier ones. Without a directory the records
// are only in memory. Open does nothing if the trail is open.
func (t *Trail) Open(dir string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.shelves != nil {
		return
	}
	t.shelves = make(map[Class]*shelf)
	for class := range room {
		s := newShelf(class, dir)
		t.shelves[class] = s
		records, err := s.read()
		if err != nil {
			t.cfg.Log.Warn("cannot read the audit trail", "err", err)
		}
		t.take(s, records)
	}
}

// Forget undoes Open, for a node that is no manager any more. The caller removes the files.
func (t *Trail) Forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.shelves = nil
}

// Flush records how many calls of floods were left out so far. A daemon calls it before it ends.
func (t *Trail) Flush() { t.floods.flush() }

// record writes a record of this node, unless it is a part of a flood.
func (t *Trail) record(r Record) {
	r.bound()
	if t.floods.admit(&r) {
		t.write(r)
	}
}

// write stores and logs a record of this node, unless the call is recorded already.
func (t *Trail) write(r Record) {
	r.At, r.Node = t.cfg.Now().UTC().Round(0), t.cfg.Hostname
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.shelves[r.Class]; s != nil {
		if s.repeated(&r) {
			return
		}
		t.store(s, []Record{r})
	}
	t.cfg.Log.Info("audit", "user", r.By.User, "from", r.By.From, "procedure", r.Procedure, "result", r.Result, "detail", r.Detail)
}

// store adds records to a shelf and to its file. The caller holds mu.
func (t *Trail) store(s *shelf, records []Record) {
	added := t.take(s, records)
	if len(added) == 0 {
		return
	}
	err := s.write(added)
	if err != nil && !t.failing {
		t.cfg.Log.Warn("records of the audit trail will be missing on this manager after a restart", "err", err)
	}
	t.failing = err != nil
	t.changed.Wake()
}

// maxAhead is how far the time of a record may be in the future. A later one would outlast all others.
const maxAhead = 24 * time.Hour

// take adds records to a shelf in memory, and returns the new entries. The caller holds mu.
func (t *Trail) take(s *shelf, records []Record) (added []*entry) {
	latest := t.cfg.Now().Add(maxAhead)
	for _, r := range records {
		r.bound()
		if r.At.After(latest) || s.repeated(&r) {
			continue
		}
		t.number++
		if e := (&entry{r, t.number}); s.take(e) {
			added = append(added, e)
		}
	}
	return added
}

// Cursor is a reader's position in a trail. The zero value is before all records.
type Cursor uint64

// Read returns the records that the trail has taken after a cursor, oldest first, and moves the cursor. It leaves out
// the records that are older than api.MaxHistory.
func (t *Trail) Read(after *Cursor) (records []Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if *after == Cursor(t.number) {
		return nil
	}
	var found []*entry
	oldest := t.cfg.Now().Add(-api.MaxHistory)
	for _, s := range t.shelves {
		for _, e := range s.entries {
			if Cursor(e.number) > *after && !e.At.Before(oldest) {
				found = append(found, e)
			}
		}
	}
	*after = Cursor(t.number)
	slices.SortFunc(found, func(a, b *entry) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.number, b.number)) })
	for _, e := range found {
		records = append(records, e.Record)
	}
	return records
}

// formerName returns the name under which a removed user has made a recorded call, or "".
func (t *Trail) formerName(user api.NodeID) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.shelves {
		if s.owned[string(user)] == 0 {
			continue
		}
		for _, e := range s.entries {
			if e.Owner == string(user) && e.By.User != string(user) {
				return e.By.User
			}
		}
	}
	return ""
}
