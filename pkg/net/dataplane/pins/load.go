package pins

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/btf"

	"github.com/orch-dev/orch/bpf"
)

// openMaps opens the pinned maps, and creates the missing ones. Switch pins these.
func (s *Set) openMaps() error {
	s.Maps = make(map[string]*ebpf.Map)
	for name, m := range s.spec.Maps {
		if strings.HasPrefix(name, ".") { // constants, which belong to the loaded programs
			continue
		}
		pinned, err := ebpf.LoadPinnedMap(s.pinPath(m), nil)
		if errors.Is(err, os.ErrNotExist) {
			pinned, err = ebpf.NewMap(m)
			s.created = append(s.created, name)
		}
		if err != nil {
			return Explain(fmt.Errorf("open map %s: %w", name, err))
		}
		s.Maps[name] = pinned
	}
	return nil
}

// Load opens a pinned map without the programs. The error is os.ErrNotExist if no map of that layout is pinned in dir.
func Load(dir string, m *ebpf.MapSpec) (*ebpf.Map, error) {
	return ebpf.LoadPinnedMap((&Set{dir: dir}).pinPath(m), nil)
}

// removeOldMaps removes the pins of maps with another layout.
func (s *Set) removeOldMaps() error {
	current := make(map[string]bool)
	for _, m := range s.spec.Maps {
		current[s.pinPath(m)] = true
	}
	pins, err := s.pinnedMaps()
	for _, pin := range pins {
		if !current[pin] {
			err = errors.Join(err, os.Remove(pin))
		}
	}
	return err
}

// pinnedMaps returns the paths of all pinned maps.
func (s *Set) pinnedMaps() ([]string, error) {
	dir := filepath.Join(s.dir, mapsDir)
	entries, err := os.ReadDir(dir)
	var pins []string
	for _, e := range entries {
		pins = append(pins, filepath.Join(dir, e.Name()))
	}
	return pins, err
}

// pinPath returns the path of a map's pin. A digest of the layout is part of the name, so
// two versions share a map exactly if they have the same layout.
func (s *Set) pinPath(m *ebpf.MapSpec) string {
	h := sha256.New()
	fmt.Fprintln(h, m.Type, m.KeySize, m.ValueSize, m.MaxEntries, m.Flags)
	writeLayout(h, m.Key, "key", 0)
	writeLayout(h, m.Value, "value", 0)
	if inner := m.InnerMap; inner != nil {
		fmt.Fprintln(h, inner.Type, inner.KeySize, inner.ValueSize, inner.Flags)
	}
	return filepath.Join(s.dir, mapsDir, fmt.Sprintf("%s_%x", m.Name, h.Sum(nil)[:4]))
}

// writeLayout writes the names, offsets and sizes of a type's members.
func writeLayout(w io.Writer, t btf.Type, name string, offset btf.Bits) {
	if t == nil {
		return
	}
	t = btf.UnderlyingType(t)
	size, _ := btf.Sizeof(t) // 0 for a type without a size
	fmt.Fprintln(w, name, offset, size)
	if s, ok := t.(*btf.Struct); ok {
		for _, m := range s.Members {
			writeLayout(w, m.Type, m.Name, offset+m.Offset)
		}
	}
}

// loadPrograms loads the programs into the kernel, which verifies them.
func loadPrograms(spec *ebpf.CollectionSpec, maps map[string]*ebpf.Map) (*bpf.OrchPrograms, error) {
	var programs bpf.OrchPrograms
	err := spec.LoadAndAssign(&programs, &ebpf.CollectionOptions{MapReplacements: maps})
	if err != nil {
		return nil, Explain(err)
	}
	return &programs, nil
}
