package network

import (
	"maps"
	"net/netip"

	"github.com/orch-dev/orch/pkg/api"
)

// AddressList is the content of a named list.
type AddressList struct {
	Ranges []netip.Prefix `json:"ranges"` // masked, sorted and without duplicates
	// Blocked: the ranges are blocks, except for the nodes, the pool and the trusted proxies.
	Blocked bool `json:"blocked,omitempty"`
	// OpenEnded: see api.SetListRequest.
	OpenEnded bool `json:"openEnded,omitempty"`
}

// ListRecords has one record for each list. Its ID is the list's name.
var ListRecords = api.RecordKind[AddressList]{Name: api.ListKind, Shared: true}

// Lists has lists by name. A list that is missing has no addresses.
type Lists map[api.ListName]*AddressList

// Ranges returns the ranges of a list. The caller must not change them.
func (l Lists) Ranges(name api.ListName) []netip.Prefix {
	if list := l[name]; list != nil {
		return list.Ranges
	}
	return nil
}

// ListReader decodes the lists of a series of states. The zero value is ready.
type ListReader struct {
	from  map[string]*api.Record
	lists Lists
}

// Of returns all lists. A list keeps its pointer until its record changes. The caller must not change the result.
func (r *ListReader) Of(view *api.Snapshot) Lists {
	records := ListRecords.Encoded(view)
	if maps.Equal(records, r.from) {
		return r.lists
	}
	lists := make(Lists, len(records))
	for id, record := range records {
		name := api.ListName(id)
		if known := r.lists[name]; known != nil && record == r.from[id] {
			lists[name] = known
		} else if list, err := ListRecords.Get(view, id); err == nil { // `orch doctor` names an unreadable record
			lists[name] = list
		}
	}
	r.from, r.lists = records, lists
	return lists
}
