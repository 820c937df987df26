package pins

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/btf"
)

// number is an integer inside a key or a value.
type number struct {
	path   string // the members that lead to it: ".s.client", ".w[2]"; "" for a plain integer
	offset uint32 // bytes
	size   uint32
}

// numbersIn lists the integers of a type, in order. It refuses bit fields, unions and
// pointers, which no map of ours has.
func numbersIn(t btf.Type) ([]number, error) { return appendNumbers(nil, t, "", 0) }

func appendNumbers(list []number, t btf.Type, path string, offset uint32) ([]number, error) {
	var err error
	switch t := btf.UnderlyingType(t).(type) {
	case *btf.Struct:
		for _, m := range t.Members {
			if m.BitfieldSize > 0 {
				return nil, fmt.Errorf("%s.%s is a bit field", path, m.Name)
			}
			if list, err = appendNumbers(list, m.Type, path+"."+m.Name, offset+m.Offset.Bytes()); err != nil {
				return nil, err
			}
		}
		return list, nil
	case *btf.Array:
		size, err := btf.Sizeof(t.Type)
		if err != nil {
			return nil, err
		}
		for i := range t.Nelems {
			if list, err = appendNumbers(list, t.Type, fmt.Sprintf("%s[%d]", path, i), offset+i*uint32(size)); err != nil {
				return nil, err
			}
		}
		return list, nil
	case *btf.Int:
		return append(list, number{path, offset, t.Size}), nil
	case *btf.Enum:
		return append(list, number{path, offset, t.Size}), nil
	default:
		return nil, fmt.Errorf("%s is a %T", path, t)
	}
}

// conversion copies a key or a value into another layout, integer by integer. Integers
// with the same path correspond to each other.
type conversion struct {
	size  int // of the result, in bytes
	moves []move
	isKey bool
	// lost are the integers without a place in the new layout. In a key they must be zero,
	// because otherwise two keys could become one.
	lost []number
	// added and dropped are the paths that only the new or only the old layout has.
	added, dropped []string
}

type move struct{ to, from number }

// newConversion compares two layouts. A new integer in a key is an error, unless it is
// padding, because its value would be unknown.
func newConversion(to, from btf.Type, isKey bool) (*conversion, error) {
	size, err := btf.Sizeof(to)
	if err != nil {
		return nil, err
	}
	toNumbers, err := numbersIn(to)
	if err != nil {
		return nil, err
	}
	fromNumbers, err := numbersIn(from)
	if err != nil {
		return nil, err
	}
	c := &conversion{size: size, isKey: isKey}
	indexOf := func(list []number, path string) int {
		return slices.IndexFunc(list, func(n number) bool { return n.path == path })
	}
	for _, n := range toNumbers {
		if i := indexOf(fromNumbers, n.path); i >= 0 {
			c.moves = append(c.moves, move{n, fromNumbers[i]})
			continue
		}
		if isKey && !strings.Contains(n.path, ".pad") {
			return nil, fmt.Errorf("its key has no %s", n.path)
		}
		c.added = append(c.added, n.path)
	}
	for _, n := range fromNumbers {
		if indexOf(toNumbers, n.path) < 0 {
			c.lost = append(c.lost, n)
			c.dropped = append(c.dropped, n.path)
		}
	}
	return c, nil
}

// apply returns the converted key or value, with zero for new integers. It returns false if
// an integer does not fit, or if a key would lose an integer that is not zero.
func (c *conversion) apply(from []byte) ([]byte, bool) {
	to := make([]byte, c.size)
	for _, m := range c.moves {
		bytes := from[m.from.offset : m.from.offset+m.from.size]
		n := copy(to[m.to.offset:m.to.offset+m.to.size], bytes) // the programs are built for little endian only
		if !allZero(bytes[n:]) {
			return nil, false
		}
	}
	for _, n := range c.lost {
		if c.isKey && !allZero(from[n.offset:n.offset+n.size]) {
			return nil, false
		}
	}
	return to, true
}

func allZero(b []byte) bool { return !slices.ContainsFunc(b, func(x byte) bool { return x != 0 }) }

// typeIn finds a type of the same name in the type information (BTF) that the kernel keeps
// for a map.
func typeIn(m *ebpf.Map, like btf.Type) (btf.Type, error) {
	if like == nil {
		return nil, errors.New("its layout is unknown")
	}
	info, err := m.Info()
	if err != nil {
		return nil, err
	}
	id, ok := info.BTFID()
	if !ok {
		return nil, errors.New("the kernel has no type information for it")
	}
	handle, err := btf.NewHandleFromID(id)
	if err != nil {
		return nil, fmt.Errorf("read its type information: %w", err)
	}
	defer handle.Close()
	spec, err := handle.Spec(nil)
	if err != nil {
		return nil, fmt.Errorf("read its type information: %w", err)
	}
	t, err := spec.AnyTypeByName(like.TypeName())
	if err != nil {
		return nil, fmt.Errorf("it has no %s: %w", like.TypeName(), err)
	}
	return t, nil
}
