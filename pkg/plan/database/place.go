package database

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Place is the directory of the first server of a service. It is zero if the files belong to the container, as in an
// anonymous volume.
type Place struct {
	// Volume is empty for a path of the node.
	Volume string `json:"volume,omitempty"`
	// Path is the node's path, or the relative one in Volume.
	Path string `json:"path,omitempty"`
	// Shared: the volume is on a file server.
	Shared bool `json:"shared,omitempty"`
}

// String names the place in messages.
func (p Place) String() string {
	return cmp.Or(path.Join(p.Volume, p.Path), "one outside any named volume")
}

// Relocation is a change of a server's directory.
type Relocation struct {
	From, To Place
	// Anonymous is set if the server leaves that volume. From is then zero.
	Anonymous *AnonymousVolume
}

// AnonymousVolume is a node's anonymous volume with a server's files.
type AnonymousVolume struct {
	Path     string // the mount point
	Node     api.NodeID
	Hostname string
}

// Origin names the old directory in messages.
func (r Relocation) Origin() string {
	if r.Anonymous != nil {
		return "an anonymous volume"
	}
	return r.From.String()
}

// Relocated reports whether next, a later form of a server, has another directory. home has the files of old, or is nil.
func Relocated(home *AnonymousVolume, old, next *api.Service) (Relocation, bool) {
	if home == nil {
		return RelocatedBySpec(old, next)
	}
	dirOf := func(svc *api.Service) string {
		imageDir, _ := postgresLayout(svc.Spec.Task.Image)
		return cmp.Or(chosenDir(&svc.Spec.Task), imageDir, home.Path)
	}
	keepsVolume := next.ID == old.ID && !MountsOver(&next.Spec.Task, home.Path)
	if !relocates(&next.Spec, Possible) || (keepsVolume && dirOf(old) == dirOf(next)) {
		return Relocation{}, false
	}
	r := Relocation{Anonymous: home}
	if after, isMounted := mountedDirectory(next); isMounted {
		r.To = after.place()
	} else if m := mountAt(&next.Spec.Task, home.Path); m != nil && api.IsWithin(dirOf(next), home.Path) {
		r.To = Data{Mount: m}.Of(taskOf(next, api.SlotKey{Slot: 1}), nil).place()
	}
	return r, true
}

// RelocatedBySpec reports whether next has another directory than old. Unlike Relocated, it compares only their specs,
// and ignores what nodes have reported about the files.
func RelocatedBySpec(old, next *api.Service) (Relocation, bool) {
	needed := Likely
	if repository(old.Spec.Task.Image) == repository(next.Spec.Task.Image) {
		needed = Possible
	}
	if !relocates(&old.Spec, Likely) || !relocates(&next.Spec, needed) {
		return Relocation{}, false
	}
	before, wasMounted := mountedDirectory(old)
	after, isMounted := mountedDirectory(next)
	var r Relocation
	if wasMounted {
		r.From = before.place()
	}
	if isMounted {
		r.To = after.place()
	}
	if wasMounted && isMounted {
		return r, !before.Same(after)
	}
	return r, wasMounted || isMounted
}

// Succeeds reports whether both services run servers of the same program, so that one may replace the other.
func Succeeds(old, next *api.ServiceSpec) bool {
	return IsServer(old) && repository(old.Task.Image) == repository(next.Task.Image)
}

// relocates reports whether a change of a service's directory concerns a server that is at least so certain.
// Redis does not count, although some files mount its volume at MongoDB's path.
func relocates(spec *api.ServiceSpec, least Certainty) bool {
	s := RecognizeService(spec)
	return s.Certainty >= least && s.Product != Redis && spec.Task.Attended == nil
}

// mountedDirectory returns the directory of the first server, if that is in a named volume or a path of the node.
func mountedDirectory(svc *api.Service) (Directory, bool) {
	data, isServer := RecognizeService(&svc.Spec).Files()
	if !isServer {
		return Directory{}, false
	}
	target := path.Clean(data.Mount.Target) + "/"
	imageDir, imageVolume := postgresLayout(svc.Spec.Task.Image)
	if dir := cmp.Or(chosenDir(&svc.Spec.Task), imageDir); dir != "" {
		below, isInMount := strings.CutPrefix(dir+"/", target)
		isHidden := len(imageVolume) > len(target) && strings.HasPrefix(dir+"/", imageVolume)
		if !isInMount || isHidden {
			return Directory{}, false
		}
		data.below = below
	}
	return data.Of(taskOf(svc, api.SlotKey{Slot: 1}), nil), true
}

func (d Directory) place() Place {
	if d.NodePath() != "" {
		return Place{Path: d.outside}
	}
	below := strings.TrimPrefix(strings.TrimPrefix(d.inVolume, d.Source), "/")
	return Place{Volume: d.Source, Path: below, Shared: d.Mount.Shared || d.export() != ""}
}

// Contents says whether places have files. A place has no entry if that is unknown.
type Contents map[Place]bool

// HasFiles says whether a place has files, from the nodes' answers or else from the state.
func (c Contents) HasFiles(snap *api.Snapshot, p Place) (has, known bool) {
	if has, known := c[p]; known {
		return has, true
	}
	if p == (Place{}) {
		return false, true
	}
	if p.Volume == "" || p.Shared || p.DependsOnNode() {
		return false, false
	}
	return false, !slices.ContainsFunc(api.Sorted(snap.Nodes), p.MayBeOn)
}

// DependsOnNode reports whether the place still has placeholders.
func (p Place) DependsOnNode() bool { return strings.Contains(p.String(), "{{") }

// CanBeSeen reports whether a node can look into the place. Only tasks mount a file server.
func (p Place) CanBeSeen() bool { return !p.Shared && !p.DependsOnNode() }

// MayBeOn returns false for a volume that a node does not have.
func (p Place) MayBeOn(n *api.Node) bool {
	if p.Volume == "" || p.Shared {
		return true
	}
	return n.Info.HasVolume(p.Volume) || slices.Contains(n.Info.SharedVolumes, p.Volume)
}
