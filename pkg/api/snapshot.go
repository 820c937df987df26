package api

import (
	"cmp"
	"maps"
	"slices"
)

// Snapshot is a consistent state of the store, as planners read it. Objects and maps are shared:
// copy them before a change. A nil map is an empty one.
type Snapshot struct {
	Index    Index                  `json:"index"`
	Cluster  *Cluster               `json:"cluster,omitempty"`
	Nodes    map[NodeID]*Node       `json:"nodes,omitempty"`
	Services map[ServiceID]*Service `json:"services,omitempty"`
	Tasks    map[TaskID]*Task       `json:"tasks,omitempty"`
	Networks map[NetworkID]*Network `json:"networks,omitempty"`
	Files    map[FileID]*File       `json:"files,omitempty"`
	Records  map[RecordKey]*Record  `json:"records,omitempty"` // read them with a RecordKind

	lineage lineage     // the calls of With that led here
	kinds   recordIndex // Records by kind
	names   nameIndexes // Services, Networks and Files by name
}

// Version returns the state's version.
func (s *Snapshot) Version() Version {
	v := Version{Index: s.Index}
	if s.Cluster != nil {
		v.Epoch = s.Cluster.Epoch
	}
	return v
}

// Change inserts, replaces or deletes one object of the store. Exactly one of the pointers is set.
//
// The object's Meta.Modified is the version that the change is based on, 0 for a new object. The
// store applies a list of changes only if all these versions are current. It then sets Meta,
// Service.SpecVersion (if Spec.Task or Spec.Networks changed) and Endpoint.Since (if
// Endpoint.State changed) to the entry's index.
type Change struct {
	Cluster *Cluster `json:"cluster,omitempty"`
	Node    *Node    `json:"node,omitempty"`
	Service *Service `json:"service,omitempty"`
	Task    *Task    `json:"task,omitempty"`
	Network *Network `json:"network,omitempty"`
	File    *File    `json:"file,omitempty"`
	Record  *Record  `json:"record,omitempty"`

	// Delete removes the object. Only its ID and Meta are read.
	Delete bool `json:"delete,omitempty"`
}

// Kind is a type of object in the store.
type Kind string

const (
	KindCluster Kind = "cluster"
	KindNode    Kind = "node"
	KindService Kind = "service"
	KindTask    Kind = "task"
	KindNetwork Kind = "network"
	KindFile    Kind = "file"
	KindRecord  Kind = "record"
	// KindVolume is only the kind of a Problem. The state has a volume as a record.
	KindVolume Kind = "volume"
	// KindAddress is only the kind of a Problem, whose name is a floating address.
	KindAddress Kind = "address"
)

// Ref identifies an object of the store.
type Ref struct {
	Kind Kind
	ID   string // empty for the cluster; the RecordKey of a record
}

// DeleteTask returns the change that deletes t. It omits the spec.
func DeleteTask(t *Task) Change {
	return Change{Task: &Task{ID: t.ID, Meta: t.Meta}, Delete: true}
}

// DeleteFile returns the change that deletes f. It omits the content.
func DeleteFile(f *File) Change {
	return Change{File: &File{ID: f.ID, Meta: f.Meta}, Delete: true}
}

// Ref identifies the changed object. It is zero for an empty change.
func (c Change) Ref() Ref {
	ref, _ := c.object()
	return ref
}

// Expected is the version (Meta.Modified) that the change is based on, 0 for a new object.
func (c Change) Expected() Index {
	_, version := c.object()
	return version
}

func (c Change) object() (Ref, Index) {
	switch {
	case c.Cluster != nil:
		return Ref{Kind: KindCluster}, c.Cluster.Meta.Modified
	case c.Node != nil:
		return Ref{KindNode, string(c.Node.ID)}, c.Node.Meta.Modified
	case c.Service != nil:
		return Ref{KindService, string(c.Service.ID)}, c.Service.Meta.Modified
	case c.Task != nil:
		return Ref{KindTask, string(c.Task.ID)}, c.Task.Meta.Modified
	case c.Network != nil:
		return Ref{KindNetwork, string(c.Network.ID)}, c.Network.Meta.Modified
	case c.File != nil:
		return Ref{KindFile, string(c.File.ID)}, c.File.Meta.Modified
	case c.Record != nil:
		return Ref{KindRecord, string(c.Record.Key())}, c.Record.Meta.Modified
	}
	return Ref{}, 0
}

// Merge joins lists of changes, each planned on top of the previous one (see Snapshot.With), into
// one list for the store. It keeps the last change of each object, in the place of the first.
// An object that the lists both create and delete has no change.
func Merge(lists ...[]Change) []Change {
	var merged []Change
	at := map[Ref]int{}
	for _, c := range slices.Concat(lists...) {
		ref := c.Ref()
		if i, seen := at[ref]; seen {
			merged[i] = c
			continue
		}
		at[ref] = len(merged)
		merged = append(merged, c)
	}
	return slices.DeleteFunc(merged, func(c Change) bool { return c.Delete && c.Expected() == 0 })
}

// With returns the snapshot with the changes applied, as input for the next planner. Unchanged
// parts are shared. Index and the fields that the store sets stay as they are.
func (s *Snapshot) With(changes []Change) *Snapshot {
	if len(changes) == 0 {
		return s
	}
	next := *s
	next.lineage = s.lineage.with(changes)
	var nodes, services, tasks, networks, files, records bool // maps that are copied already
	for _, c := range changes {
		switch {
		case c.Cluster != nil:
			next.Cluster = c.Cluster
			if c.Delete {
				next.Cluster = nil
			}
		case c.Node != nil:
			set(&next.Nodes, &nodes, c.Node.ID, c.Node, c.Delete)
		case c.Service != nil:
			set(&next.Services, &services, c.Service.ID, c.Service, c.Delete)
		case c.Task != nil:
			set(&next.Tasks, &tasks, c.Task.ID, c.Task, c.Delete)
		case c.Network != nil:
			set(&next.Networks, &networks, c.Network.ID, c.Network, c.Delete)
		case c.File != nil:
			set(&next.Files, &files, c.File.ID, c.File, c.Delete)
		case c.Record != nil:
			set(&next.Records, &records, c.Record.Key(), c.Record, c.Delete)
		}
	}
	if records {
		next.kinds = s.recordIndex().with(changes, next.Records)
	}
	next.names = s.indexNames(&next, changes)
	return &next
}

// set changes one entry of *m. It replaces *m by a copy first, unless *copied.
func set[K comparable, V any](m *map[K]V, copied *bool, k K, v V, remove bool) {
	if !*copied {
		*copied = true
		*m = maps.Clone(*m)
		if *m == nil {
			*m = map[K]V{}
		}
	}
	if remove {
		delete(*m, k)
		return
	}
	(*m)[k] = v
}

// Sorted returns the values of m in the order of their keys. Planners need a stable order.
func Sorted[K cmp.Ordered, V any](m map[K]V) []V {
	out := make([]V, 0, len(m))
	for _, k := range SortedKeys(m) {
		out = append(out, m[k])
	}
	return out
}

// SortedKeys returns the keys of m in ascending order.
func SortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	keys := slices.Grow([]K(nil), len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// Managers returns the nodes with the manager role, sorted by ID.
func (s *Snapshot) Managers() []*Node {
	return slices.DeleteFunc(Sorted(s.Nodes), func(n *Node) bool { return n.Role != RoleManager })
}

// ManagerAddrs returns the managers' API addresses, sorted by node ID.
func (s *Snapshot) ManagerAddrs() []string {
	var addrs []string
	for _, n := range s.Managers() {
		addrs = append(addrs, n.APIAddr())
	}
	return addrs
}

// TaskName is Task.Name with the hostname in place of the node's ID, if the node is known.
func (s *Snapshot) TaskName(t *Task) string {
	if n := s.Nodes[t.NodeID]; t.Slot == 0 && n != nil {
		return t.ServiceName + "." + n.Hostname
	}
	return t.Name()
}

// ServiceByName returns the service with this full name, or nil.
func (s *Snapshot) ServiceByName(name string) *Service {
	if ids := s.names.services.find(s.Services, name); len(ids) > 0 {
		return s.Services[ids[0]]
	}
	return nil
}

// NetworkByName returns the network with this full name, or nil.
func (s *Snapshot) NetworkByName(name string) *Network {
	if ids := s.names.networks.find(s.Networks, name); len(ids) > 0 {
		return s.Networks[ids[0]]
	}
	return nil
}
