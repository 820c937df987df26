// Package database keeps each database server alone on its own files. It is a planner. It recognises MySQL, MariaDB,
// PostgreSQL and MongoDB by a task's mounts and command:
//
//	server.go     says whether a task is a server, and which directory it has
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
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

var (
	// dataDir matches the data directories of the common images. Other paths below them have settings or archives.
	dataDir = regexp.MustCompile(`^/(var/lib/mysql(/data)?|var/lib/postgresql(/\d+)?(/(data|main|docker))?(/pgdata)?|data/db|` +
		`bitnami/(mysql|mariadb|postgresql|mongodb)(/data(/db)?)?)$`)
	// dataFlag matches a server's option that names its directory.
	dataFlag = regexp.MustCompile(`(?:^|\s)(?:--datadir|--dbpath|-D)[= ](/[^\s;]+)`)
	// startsServer matches a command or a line for a shell that starts a server.
	startsServer = regexp.MustCompile(`(^|[;&\n]|sh -\w*c\s|exec\s|entrypoint\.sh\s|(gosu|su-exec|numactl)\s\S+\s)\s*(\S*/)?(postgres|mysqld|mysqld_safe|mariadbd|mongod)(\s|$)`)
	// serverImage matches the common images of servers, from any registry.
	serverImage = regexp.MustCompile(`(^|/)(mysql|mariadb|percona|postgres|postgresql|postgis|pgvector|timescaledb|mongo|mongodb)` +
		`(-server|-community-server|-ha)?(:[^/]*)?(@.*)?$`)
)

// Data is the place of a server's files in its spec.
type Data struct {
	Mount *api.Mount
	below string // the path from the mount point; may have placeholders
}

// Find returns the data of a task that runs a server. It returns false for other tasks, and for a server whose files
// belong to its slot or container anyway, as in an anonymous volume.
func Find(spec *api.TaskSpec) (Data, bool) {
	if len(spec.Mounts) == 0 || informs(spec) {
		return Data{}, false
	}
	data := locate(spec)
	m := data.Mount
	if m == nil || m.ReadOnly || !runsServer(spec) {
		return Data{}, false
	}
	return data, m.NamedVolume() || m.Type == api.MountBind
}

// locate returns the innermost mount with the server's files. Data.Mount is nil if there is none.
func locate(spec *api.TaskSpec) (data Data) {
	for i := range spec.Mounts {
		m := &spec.Mounts[i]
		if dataDir.MatchString(path.Clean(m.Target)) && isInner(m, data.Mount) {
			data.Mount = m
		}
	}
	chosen := chosenDir(spec)
	if chosen == "" || data.Mount == nil && !serverImage.MatchString(spec.Image) { // all services of a file may get PGDATA
		return data
	}
	var holder Data
	for i := range spec.Mounts {
		m := &spec.Mounts[i]
		below, within := strings.CutPrefix(chosen+"/", path.Clean(m.Target)+"/")
		if within && isInner(m, holder.Mount) {
			holder = Data{m, below}
		}
	}
	return cmp.Or(holder, data)
}

// isInner reports whether m is mounted deeper than other, which may be nil.
func isInner(m, other *api.Mount) bool {
	return other == nil || len(path.Clean(m.Target)) > len(path.Clean(other.Target))
}

// chosenDir returns the directory that the spec tells its server to use; "" for the image's default.
func chosenDir(spec *api.TaskSpec) string {
	if dir := flaggedDir(spec); dir != "" {
		return dir
	}
	for _, variable := range spec.Env {
		if dir, is := strings.CutPrefix(variable, "PGDATA="); is && path.IsAbs(dir) {
			return path.Clean(dir)
		}
	}
	return ""
}

// flaggedDir returns the directory that the command names; "" if there is none.
func flaggedDir(spec *api.TaskSpec) string {
	_, command := programOf(spec)
	if match := dataFlag.FindStringSubmatch(strings.Join(command, " ")); match != nil {
		return path.Clean(match[1])
	}
	return ""
}

// runsServer reports whether a task of a database's image starts the server, and not a tool or a shell.
func runsServer(spec *api.TaskSpec) bool {
	_, command := programOf(spec)
	if len(command) == 0 || strings.HasPrefix(command[0], "-") {
		return true
	}
	return startsServer.MatchString(strings.Join(command, " "))
}

// alike reports whether both images are certainly servers. The image of a backup tool may mount a server's
// directory too, and start without a command.
func alike(a, b *api.TaskSpec) bool {
	first, _ := programOf(a)
	second, _ := programOf(b)
	if (hasOwnProgram(a) || hasOwnProgram(b)) && !slices.Equal(first, second) {
		return false
	}
	return repository(a.Image) == repository(b.Image) || serverImage.MatchString(a.Image) && serverImage.MatchString(b.Image)
}

// hasOwnProgram reports whether a task's entrypoint is not known to start a server. It may be a tool, or a wrapper.
func hasOwnProgram(spec *api.TaskSpec) bool {
	entrypoint, command := programOf(spec)
	if len(entrypoint) == 0 || strings.HasSuffix(entrypoint[0], "entrypoint.sh") {
		return false
	}
	return !startsServer.MatchString(strings.Join(slices.Concat(entrypoint, command), " "))
}

// repository returns an image's name without tag and digest.
func repository(image string) string {
	name, _, _ := strings.Cut(image, "@")
	if colon := strings.LastIndex(name, ":"); colon > strings.LastIndex(name, "/") {
		return name[:colon]
	}
	return name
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

// DirectoryOf returns the directory of a task on a node. It returns false if Find does.
func DirectoryOf(t *api.Task, on *api.Node) (Directory, bool) {
	data, isServer := Find(&t.Spec)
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
	data, isServer := Find(&svc.Spec.Task)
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
