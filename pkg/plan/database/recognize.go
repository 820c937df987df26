package database

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Certainty says how sure it is that a spec starts a server of MySQL, PostgreSQL or MongoDB.
type Certainty int

const (
	// NoServer is a job, or a command that starts a tool or a shell.
	NoServer Certainty = iota
	// Possible is a command that could start a server, without any other sign. Most tasks without a command are that.
	Possible
	// Likely is such a command with a mounted data directory. The image or its entrypoint may still be a backup tool.
	Likely
	// Certain is such a command in a common image of a server, with or without a mount.
	Certain
)

// Server is what a spec says about the database in its tasks.
type Server struct {
	// Product is that of the image, or else that of the mounted data directory. It is nil if neither names one.
	Product   *Product
	Certainty Certainty

	spec *api.TaskSpec
	data Data // see Files
	// hasCommonImage: the image is a common one of a product that works on its files.
	hasCommonImage bool
	// hasOwnProgram: the entrypoint is not known to start a server. It may be a tool, or a wrapper.
	hasOwnProgram bool
}

// Recognize is the only function that says whether a spec has a database. It runs for each task in each plan, so
// it allocates nothing for other programs.
func Recognize(spec *api.TaskSpec) Server {
	s := Server{Product: productsByImage[imageName(spec.Image)], spec: spec, hasOwnProgram: hasOwnProgram(spec)}
	s.hasCommonImage = slices.Contains(fileProducts, s.Product)
	if !mayStartServer(spec) {
		return s
	}
	s.Certainty = Possible
	data, ofDirectory := locate(spec, s.hasCommonImage)
	if data.isWritableAndLasts() {
		s.Product = cmp.Or(s.Product, ofDirectory)
		s.Certainty = Likely
		s.data = data
	}
	if s.hasCommonImage && !s.hasOwnProgram {
		s.Certainty = Certain
	}
	return s
}

// RecognizeService is Recognize for a service. A job is no server: it prepares or repairs the files.
func RecognizeService(spec *api.ServiceSpec) Server {
	s := Recognize(&spec.Task)
	if spec.Mode.Job() {
		s.Certainty = NoServer
		s.data = Data{}
	}
	return s
}

// Files returns the place of the server's files. It returns false unless the spec starts a server that keeps them in a
// named volume or a path. Other files belong to their slot or container anyway, as in an anonymous volume.
func (s Server) Files() (Data, bool) { return s.data, s.IsMounted() }

// IsMounted reports whether Files finds a place.
func (s Server) IsMounted() bool { return s.data.Mount != nil }

// IsOn reports whether the spec starts a server with its files in this volume.
func (s Server) IsOn(volume string) bool { return s.IsMounted() && s.data.Mount.Source == volume }

// Starts reports whether the spec starts a server, also one that has no mount for its files.
func (s Server) Starts() bool { return s.Certainty >= Likely }

// IsServer is the IsMounted of a service, and is quicker for the many services without mounts.
func IsServer(spec *api.ServiceSpec) bool {
	return len(spec.Task.Mounts) > 0 && RecognizeService(spec).IsMounted()
}

// alike reports whether both images are certainly servers. The image of a backup tool may mount a server's
// directory too, and start without a command.
func alike(a, b *api.TaskSpec) bool {
	first, second := Recognize(a), Recognize(b)
	if first.hasOwnProgram || second.hasOwnProgram {
		entrypointOfA, _ := programOf(a)
		entrypointOfB, _ := programOf(b)
		if !slices.Equal(entrypointOfA, entrypointOfB) {
			return false
		}
	}
	return repository(a.Image) == repository(b.Image) || (first.hasCommonImage && second.hasCommonImage)
}

func (d Data) isWritableAndLasts() bool {
	m := d.Mount
	return m != nil && !m.ReadOnly && (m.NamedVolume() || m.Type == api.MountBind)
}

// locate returns the innermost mount with a server's files, and the product whose usual directory is mounted. Each is
// zero if there is none.
func locate(spec *api.TaskSpec, hasCommonImage bool) (data Data, product *Product) {
	for i := range spec.Mounts {
		m := &spec.Mounts[i]
		if p := productAt(path.Clean(m.Target)); p != nil && isInner(m, data.Mount) {
			data.Mount = m
			product = p
		}
	}
	if product == nil && !hasCommonImage { // all services of a file may get PGDATA
		return data, nil
	}
	return cmp.Or(dataIn(spec, chosenDir(spec)), data), product
}

// dataIn returns the innermost mount that has a directory. It is zero if there is none, or if dir is empty.
func dataIn(spec *api.TaskSpec, dir string) (data Data) {
	if dir == "" {
		return Data{}
	}
	for i := range spec.Mounts {
		m := &spec.Mounts[i]
		below, within := strings.CutPrefix(dir+"/", path.Clean(m.Target)+"/")
		if within && isInner(m, data.Mount) {
			data = Data{m, below}
		}
	}
	return data
}

// isInner reports whether m is mounted deeper than other, which may be nil.
func isInner(m, other *api.Mount) bool {
	return other == nil || len(path.Clean(m.Target)) > len(path.Clean(other.Target))
}
