package network

import (
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// merged is a sorted list to which each service contributes some elements. The zero value is empty.
type merged[T any] struct {
	of  map[api.ServiceID][]T
	all []*T
}

// replace sets the contributions of some services, and reports whether the list has changed. Elements of different
// services must not compare as equal.
func (m *merged[T]) replace(fresh map[api.ServiceID][]T, compare func(a, b *T) int) (changed bool) {
	if m.of == nil {
		m.of = make(map[api.ServiceID][]T, len(fresh))
	}
	outdated := make(map[*T]bool)
	var added []*T
	for id, list := range fresh {
		old := m.of[id]
		if reflect.DeepEqual(old, list) {
			continue
		}
		for i := range old {
			outdated[&old[i]] = true
		}
		for i := range list {
			added = append(added, &list[i])
		}
		m.of[id] = list
		if len(list) == 0 {
			delete(m.of, id)
		}
	}
	if len(outdated)+len(added) == 0 {
		return false
	}
	slices.SortStableFunc(added, compare)
	kept := slices.DeleteFunc(m.all, func(element *T) bool { return outdated[element] })
	m.all = make([]*T, 0, len(kept)+len(added))
	for _, element := range added {
		at, _ := slices.BinarySearchFunc(kept, element, compare)
		m.all = append(m.all, kept[:at]...)
		m.all = append(m.all, element)
		kept = kept[at:]
	}
	m.all = append(m.all, kept...)
	return true
}
