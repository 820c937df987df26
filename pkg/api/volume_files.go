package api

import (
	"path"
	"slices"
	"strings"
	"time"
)

// FilledFor is how long a node reports a volume as filled without another look. So a spool causes few reports.
const FilledFor = 5 * time.Minute

// MountPoints lists paths in a container, sorted: "/data, /srv/extra". It is a string, so that statuses can be compared.
type MountPoints string

// JoinMountPoints returns a list of these paths.
func JoinMountPoints(targets []string) MountPoints {
	return MountPoints(strings.Join(slices.Sorted(slices.Values(targets)), ", "))
}

// All returns the paths.
func (m MountPoints) All() []string {
	if m == "" {
		return nil
	}
	return strings.Split(string(m), ", ")
}

// Has reports whether a path is in the list.
func (m MountPoints) Has(target string) bool { return slices.Contains(m.All(), path.Clean(target)) }

// VolumeFiles says which volumes of a task have files, by their mount points. A volume is in neither list if its node
// cannot tell: it has a driver or options, its disk is slow to answer, or the node is older.
type VolumeFiles struct {
	Filled MountPoints `json:"filled,omitempty"`
	Empty  MountPoints `json:"empty,omitempty"`
	// PGData is the container's variable PGDATA, which may be the image's.
	PGData string `json:"pgdata,omitempty"`
}

// bounded returns unknown files in place of lists that are too long. A cut list would name other paths.
func (f VolumeFiles) bounded() VolumeFiles {
	if len(f.Filled)+len(f.Empty)+len(f.PGData) > maxMessage {
		return VolumeFiles{}
	}
	return f
}

// AnonymousData returns the mount points of the task's anonymous volumes that may have files. It leaves out a volume
// that the node has found empty.
func (s TaskStatus) AnonymousData() MountPoints {
	return JoinMountPoints(slices.DeleteFunc(MountPoints(s.AnonymousVolumes).All(), s.Files.Empty.Has))
}
