package network

import (
	"encoding/json"
	"runtime"
	"sync"
	"weak"

	"github.com/orch-dev/orch/pkg/api"
)

// ListSize returns the number of ranges in a list's record; 0 if it is unreadable. Only the first call for a record is slow.
func ListSize(list *api.Record) int { return listSummaries.of(list).size }

// IsBlockedList returns AddressList.Blocked of a list's record; false if it is unreadable. Only the first call for a
// record is slow.
func IsBlockedList(list *api.Record) bool { return listSummaries.of(list).blocked }

// CountBlocks returns the number of blocks in one of BlockRecords; 0 if it is unreadable. Only the first call for a
// record is slow.
func CountBlocks(blocks *api.Record) int { return blockSummaries.of(blocks).size }

// summary has the facts about a large record that most changes of the state need.
type summary struct {
	size    int
	blocked bool
}

var (
	listSummaries  = newSummaries(summarizeList)
	blockSummaries = newSummaries(summarizeBlocks)
)

// skipped takes the place of a value that is counted, but not parsed.
type skipped struct{}

func (*skipped) UnmarshalJSON([]byte) error { return nil }

func summarizeList(value []byte) summary {
	var list struct {
		AddressList
		Ranges []skipped `json:"ranges"` // hides the field of AddressList
	}
	if json.Unmarshal(value, &list) != nil { // `orch doctor` names an unreadable record
		return summary{}
	}
	return summary{size: len(list.Ranges), blocked: list.Blocked}
}

func summarizeBlocks(value []byte) summary {
	var blocks map[string]skipped
	if json.Unmarshal(value, &blocks) != nil {
		return summary{}
	}
	return summary{size: len(blocks)}
}

// summaries remembers the summary of each record for as long as the record is in memory. A record never changes, so
// its address identifies it. Its ID does not: a manager and its agent each have a copy, and plans have later versions.
type summaries struct {
	decode func(value []byte) summary

	mu    sync.Mutex
	known map[weak.Pointer[api.Record]]summary
}

func (s *summaries) of(record *api.Record) summary {
	key := weak.Make(record)
	s.mu.Lock()
	found, isKnown := s.known[key]
	s.mu.Unlock()
	if isKnown {
		return found
	}
	found = s.decode(record.Value) // without the lock: readers of other records do not wait
	s.mu.Lock()
	s.known[key] = found
	s.mu.Unlock()
	runtime.AddCleanup(record, s.forget, key)
	return found
}

func (s *summaries) forget(key weak.Pointer[api.Record]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.known, key)
}

func newSummaries(decode func(value []byte) summary) *summaries {
	return &summaries{decode: decode, known: make(map[weak.Pointer[api.Record]]summary)}
}
