package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
)

// entry is a record that a manager keeps.
type entry struct {
	Record
	// number grows with each record that the manager takes. Readers continue after a number.
	number uint64
}

// shelf has the records of one class, in memory and as lines of JSON in a file.
type shelf struct {
	room int
	file string // "": only memory

	entries []*entry // oldest first
	byID    map[string][]*entry
	owned   map[string]int // the number of entries, by owner
	lines   int            // in the file, which also has records that were dropped since
}

func newShelf(class Class, dir string) *shelf {
	s := &shelf{room: room[class], byID: make(map[string][]*entry), owned: make(map[string]int)}
	if dir != "" {
		s.file = filepath.Join(dir, "audit-"+string(class))
	}
	return s
}

// repeated reports whether the shelf has a record of the same call that r does not replace.
func (s *shelf) repeated(r *Record) bool {
	return slices.ContainsFunc(s.byID[r.ID], func(e *entry) bool { return e.repeats(r) && !r.replaces(&e.Record) })
}

// take adds an entry that is not repeated, and reports whether the entry has stayed. The entry replaces the record of
// another attempt.
func (s *shelf) take(e *entry) bool {
	if i := slices.IndexFunc(s.byID[e.ID], func(old *entry) bool { return old.repeats(&e.Record) }); i >= 0 {
		s.drop(s.byID[e.ID][i])
	}
	at := len(s.entries)
	for at > 0 && s.entries[at-1].At.After(e.At) {
		at--
	}
	s.entries = slices.Insert(s.entries, at, e)
	s.byID[e.ID] = append(s.byID[e.ID], e)
	s.owned[e.Owner]++
	if len(s.entries) <= s.room {
		return true
	}
	surplus := s.surplus()
	s.drop(surplus)
	return surplus != e
}

// surplus returns the entry that a full shelf gives up: the oldest one if it has expired, and otherwise the oldest of
// the owner with the most entries. So a flood displaces mainly the records of its own caller.
func (s *shelf) surplus() *entry {
	oldest, newest := s.entries[0], s.entries[len(s.entries)-1]
	if newest.At.Sub(oldest.At) > api.MaxHistory {
		return oldest
	}
	most := 0
	for _, n := range s.owned {
		most = max(most, n)
	}
	return s.entries[slices.IndexFunc(s.entries, func(e *entry) bool { return s.owned[e.Owner] == most })]
}

func (s *shelf) drop(e *entry) {
	s.entries = without(s.entries, e)
	s.byID[e.ID] = without(s.byID[e.ID], e)
	if len(s.byID[e.ID]) == 0 {
		delete(s.byID, e.ID)
	}
	s.owned[e.Owner]--
	if s.owned[e.Owner] == 0 {
		delete(s.owned, e.Owner)
	}
}

func without(entries []*entry, e *entry) []*entry {
	i := slices.Index(entries, e)
	return slices.Delete(entries, i, i+1)
}

// read returns the records in the file. It skips damaged lines.
func (s *shelf) read() (records []Record, _ error) {
	if s.file == "" {
		return nil, nil
	}
	data, err := os.ReadFile(s.file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for line := range bytes.Lines(data) {
		var r Record
		if json.Unmarshal(line, &r) == nil {
			records = append(records, r)
		}
	}
	s.lines = len(records)
	return records, err
}

// write appends new entries to the file. If the file would then have too many dropped records, write replaces it.
func (s *shelf) write(added []*entry) error {
	if s.file == "" {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(s.file), 0o700); err != nil {
		return err
	}
	s.lines += len(added)
	if s.lines > s.room*3/2 {
		s.lines = len(s.entries)
		return atomicfile.Write(s.file, linesOf(s.entries), atomicfile.Options{Sync: true})
	}
	f, err := os.OpenFile(s.file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(linesOf(added))
	return errors.Join(err, f.Close())
}

// linesOf puts the line break before each record, because a crash or a full disk may have left a part of a line.
func linesOf(entries []*entry) (lines []byte) {
	for _, e := range entries {
		if line, err := json.Marshal(&e.Record); err == nil { // only a time beyond the year 9999 fails
			lines = append(append(lines, '\n'), line...)
		}
	}
	return lines
}
