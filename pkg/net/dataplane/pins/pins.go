// Package pins keeps the data plane's eBPF objects in a directory of a BPF file
// system, where they outlive the daemon: the maps, and the programs that are
// attached to interfaces. If programs of a new version need maps of another layout,
// the package copies the entries, so that no flow is lost.
//
// All functions work on the interfaces of the calling thread's network namespace.
package pins

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

const (
	mapsDir     = "maps"
	linksDir    = "links"
	systemMount = "/sys/fs/bpf"
)

// Set is the maps and programs of this version, opened from a pin directory.
type Set struct {
	Maps     map[string]*ebpf.Map // by the names in the C source
	Programs *bpf.OrchPrograms
	Links    Links

	// Ready reports whether the programs can be attached. If not, the maps lack a part
	// of the plan, and the attached programs of another version still work: attach the
	// new ones after the next plan is in the maps.
	Ready bool

	dir     string
	lock    *os.File
	spec    *ebpf.CollectionSpec
	created []string    // maps that are not pinned yet
	copying []*transfer // from maps of another layout, until Switch
	carried []Carried
}

// Open locks the pin directory, opens its maps and loads the programs. It creates
// missing maps, and fills them from maps of another layout. The attached programs stay.
func Open(dir string, spec *ebpf.CollectionSpec) (*Set, error) {
	if err := mountAbove(dir); err != nil {
		return nil, err
	}
	s := &Set{Links: Links(filepath.Join(dir, linksDir)), dir: dir, spec: spec}
	err := s.open()
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Set) open() (err error) {
	for _, dir := range []string{mapsDir, linksDir} {
		if err := os.MkdirAll(filepath.Join(s.dir, dir), 0o700); err != nil {
			return fmt.Errorf("create pin directory: %w", err)
		}
	}
	if s.lock, err = os.Open(s.dir); err != nil {
		return fmt.Errorf("open pin directory: %w", err)
	}
	err = unix.Flock(int(s.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = errors.New("another process runs the data plane there; stop it first")
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", s.dir, err)
	}
	if err := s.openMaps(); err != nil {
		return err
	}
	if s.Programs, err = loadPrograms(s.spec, s.Maps); err != nil {
		return err
	}
	return s.beginCopying()
}

// Switch pins new maps and calls attach, which must attach the programs to all
// interfaces. Then it copies what the previous programs have written since Open, and
// removes their maps. now is the programs' clock: see node_config.moved_at in types.h.
func (s *Set) Switch(now uint32, attach func() error) error {
	for _, name := range s.created {
		if err := s.Maps[name].Pin(s.pinPath(s.spec.Maps[name])); err != nil {
			return fmt.Errorf("pin map %s: %w", name, err)
		}
	}
	s.created = nil
	if len(s.copying) > 0 {
		if err := errors.Join(s.copyChanges(false), s.holdReplies(max(1, now))); err != nil {
			return err
		}
	}
	if err := attach(); err != nil {
		return err
	}
	if err := errors.Join(s.finishCopying(), s.holdReplies(0)); err != nil {
		return err
	}
	return s.removeOldMaps()
}

// Path returns where a map is pinned. A new map is there after Switch.
func (s *Set) Path(name string) string { return s.pinPath(s.spec.Maps[name]) }

// Close leaves all pins and attachments in place.
func (s *Set) Close() error {
	for _, m := range s.Maps {
		m.Close()
	}
	for _, t := range s.copying {
		t.from.Close()
	}
	var err error
	if s.Programs != nil {
		err = s.Programs.Close()
	}
	if s.lock != nil {
		err = errors.Join(err, s.lock.Close())
	}
	return err
}

// Purge detaches all programs that are pinned in dir, and removes dir. No daemon may use
// it. If a program cannot be detached, the pins stay, so that Purge can be repeated.
func Purge(dir string) error {
	links := Links(filepath.Join(dir, linksDir))
	attached, err := links.List()
	for _, a := range attached {
		err = errors.Join(err, links.Detach(a))
	}
	if err == nil {
		err = unmountOwn(dir)
	}
	if err == nil {
		err = os.RemoveAll(dir)
	}
	if err != nil {
		return fmt.Errorf("purge %s: %w", dir, err)
	}
	return nil
}

// mountAbove mounts a BPF file system unless dir is in one: at the usual place if dir is
// below that, else at dir itself.
func mountAbove(dir string) error {
	existing := dir
	var fs unix.Statfs_t
	err := unix.Statfs(existing, &fs)
	for errors.Is(err, unix.ENOENT) && existing != "/" {
		existing = filepath.Dir(existing)
		err = unix.Statfs(existing, &fs)
	}
	if err != nil {
		return fmt.Errorf("find the file system of %s: %w", dir, err)
	}
	if fs.Type == unix.BPF_FS_MAGIC {
		return nil
	}
	target := dir
	if dir == systemMount || strings.HasPrefix(dir, systemMount+"/") {
		target = systemMount
	} else if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create pin directory: %w", err)
	}
	if err := unix.Mount("bpf", target, "bpf", 0, "mode=0700"); err != nil {
		return fmt.Errorf("mount a BPF file system at %s: %w", target, err)
	}
	return nil
}

// unmountOwn unmounts the file system that mountAbove has mounted at dir itself.
func unmountOwn(dir string) error {
	var own, above unix.Stat_t
	if dir == systemMount || unix.Stat(dir, &own) != nil || unix.Stat(filepath.Dir(dir), &above) != nil || own.Dev == above.Dev {
		return nil
	}
	if err := unix.Unmount(dir, 0); err != nil {
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	return nil
}
