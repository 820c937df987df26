// Package decoded keeps the values of records, so that a planner decodes each record once.
package decoded

import (
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
)

// Records has the values of one kind of records, in groups. It remembers the records of the last state, and decodes
// only the records that differ in the next one. This changes no result, because records are immutable.
type Records[T any] struct {
	Kind    api.RecordKind[T]
	Group   func(*T) string   // nil: the group's name is the record's ID
	Compare func(a, b *T) int // sorts a group; nil if each group has one value

	mu      sync.Mutex
	mark    api.Snapshot // of the last state
	records map[string]*api.Record
	values  map[string]*T // by ID
	groups  map[string][]*T
}

// Of returns the groups of a state. The caller must change neither the groups nor the values.
func (d *Records[T]) Of(snap *api.Snapshot) (map[string][]*T, error) {
	records := d.Kind.Encoded(snap)
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(records) == 0 {
		d.mark, d.records, d.values, d.groups = api.Snapshot{}, nil, nil, nil
		return nil, nil
	}
	if reflect.ValueOf(records).Pointer() != reflect.ValueOf(d.records).Pointer() {
		next := map[string]*T{} // nil: deleted
		for id := range d.mayDiffer(snap, records) {
			if records[id] == d.records[id] {
				continue
			}
			var err error
			if next[id], err = d.Kind.Get(snap, id); err != nil {
				return nil, err
			}
		}
		d.update(next)
	}
	d.mark, d.records = snap.Mark(), records
	return d.groups, nil
}

// mayDiffer yields at least the IDs of the records that differ from those of the last state.
func (d *Records[T]) mayDiffer(snap *api.Snapshot, records map[string]*api.Record) iter.Seq[string] {
	refs, known := snap.Since(&d.mark)
	if !known {
		return slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(records)), maps.Keys(d.records)))
	}
	return func(yield func(string) bool) {
		for _, ref := range refs {
			if id, is := strings.CutPrefix(ref.ID, d.Kind.Name+"/"); is && ref.Kind == api.KindRecord && !yield(id) {
				return
			}
		}
	}
}

// update replaces values, and their groups. Earlier callers keep the groups that they got.
func (d *Records[T]) update(next map[string]*T) {
	if d.values == nil {
		d.values, d.groups = map[string]*T{}, map[string][]*T{}
	}
	gone, changed := map[*T]bool{}, map[string][]*T{}
	for id, value := range next {
		if old := d.values[id]; old != nil {
			gone[old], changed[d.groupOf(id, old)] = true, changed[d.groupOf(id, old)]
			delete(d.values, id)
		}
		if value != nil {
			d.values[id], changed[d.groupOf(id, value)] = value, append(changed[d.groupOf(id, value)], value)
		}
	}
	d.groups = maps.Clone(d.groups)
	for name, added := range changed {
		values := slices.DeleteFunc(slices.Concat(d.groups[name], added), func(v *T) bool { return gone[v] })
		if d.Compare != nil {
			slices.SortFunc(values, d.Compare)
		}
		if d.groups[name] = values; len(values) == 0 {
			delete(d.groups, name)
		}
	}
}

func (d *Records[T]) groupOf(id string, value *T) string {
	if d.Group == nil {
		return id
	}
	return d.Group(value)
}
