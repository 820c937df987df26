package api

import (
	"reflect"
	"sync"
)

// nameIndex finds the objects of one kind by name, so that a look-up for each of many objects is not quadratic.
// Snapshots share the table of IDs until an object comes, goes or is renamed. The first look-up fills it.
type nameIndex[ID comparable, T named] struct {
	of    map[ID]T // the indexed map
	count int
	table *nameTable[ID]
}

type nameTable[ID comparable] struct {
	once sync.Once
	ids  map[string][]ID
}

// named is a pointer to an object with a name.
type named interface{ indexedName() string }

func (s *Service) indexedName() string { return s.Spec.Name }
func (n *Network) indexedName() string { return n.Name }
func (f *File) indexedName() string    { return f.Name }

// covers is false for a map that Snapshot.With has not made.
func (x nameIndex[ID, T]) covers(objects map[ID]T) bool {
	return x.table != nil && len(objects) == x.count && reflect.ValueOf(objects).Pointer() == reflect.ValueOf(x.of).Pointer()
}

// next returns the index of after. That map differs from before only in the objects with the changed IDs.
func (x nameIndex[ID, T]) next(before, after map[ID]T, changed []ID) nameIndex[ID, T] {
	if len(changed) == 0 {
		return x
	}
	isSame := x.covers(before)
	for _, id := range changed {
		old, existed := before[id]
		now, exists := after[id]
		if !existed || !exists || old.indexedName() != now.indexedName() {
			isSame = false
		}
	}
	if !isSame {
		x.table = new(nameTable[ID])
	}
	return nameIndex[ID, T]{of: after, count: len(after), table: x.table}
}

// find returns the IDs of the objects with a name. The caller must not change the list.
func (x nameIndex[ID, T]) find(objects map[ID]T, name string) (ids []ID) {
	if !x.covers(objects) {
		for id, object := range objects {
			if object.indexedName() == name {
				ids = append(ids, id)
			}
		}
		return ids
	}
	x.table.once.Do(func() {
		x.table.ids = make(map[string][]ID, len(objects))
		for id, object := range objects {
			x.table.ids[object.indexedName()] = append(x.table.ids[object.indexedName()], id)
		}
	})
	return x.table.ids[name]
}

// nameIndexes has the indexes of a snapshot.
type nameIndexes struct {
	services nameIndex[ServiceID, *Service]
	networks nameIndex[NetworkID, *Network]
	files    nameIndex[FileID, *File]
}

// indexNames returns the indexes of next, which is s with the changes.
func (s *Snapshot) indexNames(next *Snapshot, changes []Change) nameIndexes {
	var services []ServiceID
	var networks []NetworkID
	var files []FileID
	for _, c := range changes {
		switch {
		case c.Service != nil:
			services = append(services, c.Service.ID)
		case c.Network != nil:
			networks = append(networks, c.Network.ID)
		case c.File != nil:
			files = append(files, c.File.ID)
		}
	}
	return nameIndexes{
		services: s.names.services.next(s.Services, next.Services, services),
		networks: s.names.networks.next(s.Networks, next.Networks, networks),
		files:    s.names.files.next(s.Files, next.Files, files),
	}
}
