package store

import (
	"encoding/json"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Receipt says that a client's call has changed the state. The leader uses it to answer a repeated call.
//
// A receipt is a part of the call's log entry, so the store has both or neither. It never decides whether an entry
// is applied.
type Receipt struct {
	Call string    `json:"call"`
	At   time.Time `json:"at"` // by the leader's clock
	// Index is that of the entry. The store sets it.
	Index api.Index `json:"index,omitempty"`
	// Result must have no token and no key.
	Result json.RawMessage `json:"result,omitempty"`
	// Final is set if Result is the call's whole response.
	Final bool `json:"final,omitempty"`
}

// A new receipt removes the oldest ones that exceed these limits.
const (
	maxReceipts     = 10_000
	maxReceiptBytes = 4 << 20 // of the results
	maxReceiptAge   = time.Hour
)

// receipts has the latest receipts. Its zero value is ready for use.
type receipts struct {
	List []*Receipt `json:"receipts,omitempty"` // oldest first; its elements never change
	// Forgotten is the time of the last receipt that was removed.
	Forgotten time.Time `json:"forgotten,omitzero"`

	byCall map[string]*Receipt
	bytes  int
}

func (r *receipts) add(next *Receipt) {
	if r.byCall == nil {
		r.byCall = make(map[string]*Receipt)
	}
	r.List, r.byCall[next.Call], r.bytes = append(r.List, next), next, r.bytes+len(next.Result)
	for len(r.List) > 1 && (len(r.List) > maxReceipts || r.bytes > maxReceiptBytes || next.At.Sub(r.List[0].At) > maxReceiptAge) {
		oldest := r.List[0]
		delete(r.byCall, oldest.Call)
		r.List, r.Forgotten, r.bytes = r.List[1:], oldest.At, r.bytes-len(oldest.Result)
	}
}

// indexed returns receipts that were decoded from a saved state, ready for use.
func (r *receipts) indexed() receipts {
	next := receipts{Forgotten: r.Forgotten}
	for _, one := range r.List {
		if one != nil {
			next.add(one)
		}
	}
	return next
}

// Receipt returns the receipt of a call, or nil. A nil result says nothing about calls up to the time forgotten.
func (s *Store) Receipt(call string) (_ *Receipt, forgotten time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.receipts.byCall[call], s.receipts.Forgotten
}
