// Package database keeps each database server alone on its own files. It is a planner. It recognises MySQL, MariaDB,
// PostgreSQL and MongoDB by a task's mounts and command:
//
//	products.go   has a row for each product
//	recognize.go  turns a spec into a Server, which all other code reads; command.go reads its command
//	server.go     says which directory a server has
//	protection.go says which preset can dump a server, and whether it flushes its commits
//	state.go      says which nodes see the same directory
//	conflicts.go  finds specs whose servers cannot have a directory each; a change must not add one
//	tasks.go      says which task keeps a new server off a node, and which servers share a directory today
//	run.go        says whether a task of `orch run` would be a second server
//	misplaced.go  finds servers that write beside their volume, or to an anonymous one
//	singleton.go  says which servers must be singletons
//	place.go      says whether a change gives a server another directory, and whether that one has files
//	redis.go      reads the arguments of a Redis
//	advice.go     words the problems
package database

import (
	"cmp"
	"path"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Data is the place of a server's files in its spec.
type Data struct {
	Mount *api.Mount
	below string // the path from the mount point; may have placeholders
}

// NodePath returns the node's path that the mount shows; "" if there is none.
func (d Data) NodePath() string { return d.Mount.NodePath() }

// export returns the file server and its path that the mount's volume shows; "" if there is none.
func (d Data) export() string {
	m := d.Mount
	if !api.OnFileServer(m.Driver, m.DriverOptions) {
		return ""
	}
	for option := range strings.SplitSeq(m.DriverOptions["o"], ",") {
		if addr, is := strings.CutPrefix(option, "addr="); is {
			return addr + m.DriverOptions["device"]
		}
	}
	return m.DriverOptions["device"]
}

// AllowsMany reports whether the user lets several tasks write to a mount of a service.
func AllowsMany(spec *api.ServiceSpec, m *api.Mount) bool {
	labelled := m.Labels[api.WritersLabel] == api.ManyWriters || spec.Labels[api.WritersLabel] == api.ManyWriters
	return labelled || spec.AllowsManyWriters(m.Source)
}

// Directory is the directory of one server. Whether other nodes see it too is its Scope.
type Directory struct {
	Data
	// Source is the volume's name or the node's path, with the placeholders filled in.
	Source string

	inVolume string // the volume's name and the path in it; "" for a bind mount
	outside  string // the path on the node or the file server; "" if only the engine knows it
}

// Of returns the directory of task t on a node. With a nil node, the placeholders for nodes stay.
func (d Data) Of(t *api.Task, on *api.Node) Directory {
	dir := Directory{Data: d, Source: t.Fill(d.Mount.Source, on)}
	below := path.Join(d.Mount.Subpath, t.Fill(d.below, on))
	if d.Mount.NamedVolume() {
		dir.inVolume = path.Join(dir.Source, below)
	}
	if root := cmp.Or(t.Fill(d.NodePath(), on), d.export()); root != "" {
		dir.outside = path.Join(root, below)
	}
	return dir
}

// DirectoryOf returns the directory of a task on a node. It returns false unless the task has a mounted server.
func DirectoryOf(t *api.Task, on *api.Node) (Directory, bool) {
	if len(t.Spec.Mounts) == 0 { // the scheduler asks for each pair of a task and a node
		return Directory{}, false
	}
	data, isServer := Recognize(&t.Spec).Files()
	if !isServer {
		return Directory{}, false
	}
	return data.Of(t, on), true
}

// Same reports whether both are one directory, if one node mounts both. Volumes with different names may show
// the same path.
func (d Directory) Same(other Directory) bool {
	return d.inVolume != "" && d.inVolume == other.inVolume || d.outside != "" && d.outside == other.outside
}

// key is equal for the same directories of one spec.
func (d Directory) key() string { return cmp.Or(d.outside, d.inVolume) }

// String names the directory in messages.
func (d Directory) String() string {
	if d.Mount.NamedVolume() {
		return "the volume " + d.Source
	}
	return "the path " + d.Source
}

// HowToAllow says how a user lets several servers write to the directory.
func (d Directory) HowToAllow() string {
	if d.Mount.NamedVolume() {
		return "give the volume x-orch: {writers: many}"
	}
	return "give the service the label " + api.WritersLabel + "=" + api.ManyWriters
}

// Inherited returns the directory that a service's next task takes over from old, if both are servers. Old must
// then stop first. It returns false if the user allows several writers.
func Inherited(svc *api.Service, old *api.Task, on *api.Node) (Directory, bool) {
	data, isServer := Recognize(&svc.Spec.Task).Files()
	if !isServer || AllowsMany(&svc.Spec, data.Mount) {
		return Directory{}, false
	}
	next := data.Of(taskOf(svc, old.SlotKey()), on)
	had, wasServer := DirectoryOf(old, on)
	return next, wasServer && next.Same(had)
}

// taskOf returns the next task of a slot, as far as placeholders need it.
func taskOf(svc *api.Service, slot api.SlotKey) *api.Task {
	t := &api.Task{ServiceID: svc.ID, ServiceName: svc.Spec.Name, Slot: slot.Slot, NodeID: slot.Node}
	t.ID = api.TaskID("next-" + string(svc.ID) + "-" + t.Fill("{{.Task.Slot}}", nil))
	return t
}
