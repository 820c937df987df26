package api

import (
	"path"
	"slices"
	"strings"
)

// VolumeImport is the copy of a service's files into the named volume that replaces their directory or their anonymous
// volume. A deploy stores it. Tasks stay stopped until the copy is complete, and the old files stay where they are.
type VolumeImport struct {
	ID     string `json:"id"`
	Volume string `json:"volume"`
	Stack  string `json:"stack,omitempty"`
	// Node has the sources, and gets the volume.
	Node     NodeID `json:"node"`
	Hostname string `json:"hostname"`
	// Sources are sorted by their subpaths.
	Sources []ImportSource `json:"sources,omitempty"`
	// Services may write to the sources.
	Services []ServiceID `json:"services,omitempty"`
	// Together is set if all replicas have shared the files. They then also share the volume.
	Together bool `json:"together,omitempty"`
	// Stopped is set once no task can write to the sources or to the volume.
	Stopped bool `json:"stopped,omitempty"`
	// Failure is the error of the last attempt.
	Failure string `json:"failure,omitempty"`
}

// ImportSource is a path of a node, or the anonymous volume of a service's first replica.
type ImportSource struct {
	// Path is the node's path, or the mount point of the anonymous volume. It is clean.
	Path string `json:"path"`
	// Owner is set for an anonymous volume.
	Owner ServiceID `json:"owner,omitempty"`
	// Subpath is the place of the files in the volume. It is empty for the volume's root.
	Subpath string `json:"subpath,omitempty"`
}

// VolumeImports has the imports that have not ended, by the names of their volumes.
var VolumeImports = RecordKind[VolumeImport]{Name: "volume import"}

// String names the source in messages.
func (s ImportSource) String() string {
	if s.Owner != "" {
		return "the anonymous volume at " + s.Path
	}
	return s.Path
}

// IsWithin reports whether a path is dir, or is below it.
func IsWithin(name, dir string) bool {
	rest, hasPrefix := strings.CutPrefix(path.Clean(name), strings.TrimSuffix(path.Clean(dir), "/"))
	return hasPrefix && (rest == "" || rest[0] == '/')
}

// PathBelow returns the part of a path that is below dir, which is empty for dir itself. It returns false for a path
// outside dir.
func PathBelow(name, dir string) (rest string, isWithin bool) {
	rest, isWithin = strings.CutPrefix(path.Clean(name)+"/", strings.TrimSuffix(path.Clean(dir), "/")+"/")
	return strings.TrimSuffix(rest, "/"), isWithin
}

// SubpathOf returns the place in the volume for the files of a bind mount. It returns false if the source lacks them.
func (s ImportSource) SubpathOf(m *Mount) (subpath string, has bool) {
	rest, isWithin := PathBelow(m.Source, s.Path)
	if s.Owner != "" || m.Type != MountBind || !isWithin {
		return "", false
	}
	return path.Join(s.Subpath, rest), true
}

// SubpathOf is ImportSource.SubpathOf for the last source with the files.
func (v *VolumeImport) SubpathOf(m *Mount) (subpath string, has bool) {
	for _, s := range slices.Backward(v.Sources) {
		if subpath, has = s.SubpathOf(m); has {
			break
		}
	}
	return subpath, has
}

// From names the sources and their node in messages.
func (v *VolumeImport) From() string {
	var names []string
	for _, s := range v.Sources {
		names = append(names, s.String())
	}
	return strings.Join(names, " and ") + " on " + v.Hostname
}

// String names the work in messages.
func (v *VolumeImport) String() string {
	return "the copy of " + v.From() + " into the volume " + v.Volume
}

// WayBack says how the services go on without the copy.
func (v *VolumeImport) WayBack() string {
	if v.Stack == "" {
		return "`orch service rollback` returns to the old files"
	}
	return "`orch stack rollback " + v.Stack + "` returns to the old files"
}

// IsMountedBy reports whether a task has the volume.
func (v *VolumeImport) IsMountedBy(spec *TaskSpec) bool {
	return slices.ContainsFunc(spec.Mounts, func(m Mount) bool { return m.NamedVolume() && m.Source == v.Volume })
}

// Holds reports whether a task must not run on a node until the import has ended.
func (v *VolumeImport) Holds(t *Task, on NodeID) bool {
	return v.IsMountedBy(&t.Spec) || (on == v.Node && slices.Contains(v.Services, t.ServiceID))
}

// ImportOn returns an import that keeps t from node on, or nil. It prefers one that has failed.
func (s *Snapshot) ImportOn(t *Task, on *Node) (holding *VolumeImport, _ error) {
	if len(s.Records) == 0 || on == nil {
		return nil, nil
	}
	for _, name := range SortedKeys(VolumeImports.Encoded(s)) {
		v, err := VolumeImports.Get(s, name)
		switch {
		case err != nil && (&VolumeImport{Volume: name}).IsMountedBy(&t.Spec):
			return nil, err
		case err != nil || !v.Holds(t, on.ID):
		case holding == nil || v.Failure != "":
			holding = v
		}
	}
	return holding, nil
}
