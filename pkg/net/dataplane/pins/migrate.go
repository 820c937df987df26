package pins

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

// A version whose map has another layout or size creates a map beside the one that the
// attached programs use. The entries are copied before the programs are switched. Further
// passes copy what has changed since: one directly before the switch, so that the new programs
// lack little, and one after it. Then the old map is removed. If a daemon dies meanwhile, the next one finds both maps and begins
// again, in either direction.

// observed has the maps that the programs write, and how the passes after the first copy them. nil
// means that they are not copied. All other maps hold the plan, and only the daemon writes them.
var observed = map[string]func(*transfer) error{
	bpf.OrchMapFlows:             (*transfer).copyEntries,
	bpf.OrchMapFlows6:            (*transfer).copyEntries,
	bpf.OrchMapSessions:          (*transfer).copyEntries,
	bpf.OrchMapSessions6:         (*transfer).copyEntries,
	bpf.OrchMapBriefFlows:        (*transfer).copyEntries,
	bpf.OrchMapBriefFlows6:       (*transfer).copyEntries,
	bpf.OrchMapBriefSessions:     (*transfer).copyEntries,
	bpf.OrchMapBriefSessions6:    (*transfer).copyEntries,
	bpf.OrchMapUdpFlows:          (*transfer).copyEntries,
	bpf.OrchMapUdpFlows6:         (*transfer).copyEntries,
	bpf.OrchMapUdpSessions:       (*transfer).copyEntries,
	bpf.OrchMapUdpSessions6:      (*transfer).copyEntries,
	bpf.OrchMapUdpBriefFlows:     (*transfer).copyEntries,
	bpf.OrchMapUdpBriefFlows6:    (*transfer).copyEntries,
	bpf.OrchMapUdpBriefSessions:  (*transfer).copyEntries,
	bpf.OrchMapUdpBriefSessions6: (*transfer).copyEntries,
	bpf.OrchMapFragments:         (*transfer).copyEntries,
	bpf.OrchMapFragments6:        (*transfer).copyEntries,
	bpf.OrchMapResolved:          (*transfer).copyEntries,
	bpf.OrchMapTalks:             (*transfer).copyEntries,
	bpf.OrchMapDeparted:          (*transfer).copyEntries,
	bpf.OrchMapGaps:              (*transfer).copyEntries,
	bpf.OrchMapFrontendStats:     (*transfer).addCounters,
	bpf.OrchMapBackendStats:      (*transfer).addCounters,
	bpf.OrchMapVerdicts:          (*transfer).addCounters,
	bpf.OrchMapHandshakes:        (*transfer).addCounters,
	bpf.OrchMapExamples:          (*transfer).addCounters,
	bpf.OrchMapReplyStats:        (*transfer).addCounters,
	// Not copied: the counters of high ids begin at 0 again.
	bpf.OrchMapMoreFrontendStats: nil,
	bpf.OrchMapMoreBackendStats:  nil,
	bpf.OrchMapMoreHandshakes:    nil,
	bpf.OrchMapMoreReplyStats:    nil,

	bpf.OrchMapHandshakeSums: nil, // not copied: readers use only the increase
	bpf.OrchMapFailures:      nil, // likewise
	bpf.OrchMapOutcomes:      nil, // likewise
	bpf.OrchMapServedPorts:   nil, // not copied: the next handshake sets it
	bpf.OrchMapRestraints:    nil, // not copied: the daemon renews them every second
	bpf.OrchMapDetours:       nil, // likewise
	bpf.OrchMapWaiting:       nil, // not copied: a few connections are counted twice
	bpf.OrchMapShares:        nil, // not copied: clients begin with full shares
	bpf.OrchMapCalls:         nil, // not copied: the daemon empties it every few seconds
	bpf.OrchMapPacketRoom:    nil, // scratch memory
	bpf.OrchMapUnmarking:     nil, // user space chooses a new secret
	bpf.OrchMapEntrances:     nil, // not copied: the daemon fills it soon after its start
	bpf.OrchMapHandovers:     nil, // not copied: its entries last for seconds
	bpf.OrchMapTakeovers:     nil, // likewise
	bpf.OrchMapAllowances:    nil, // not copied: its entries last for a tick
	bpf.OrchMapNeighbours:    nil, // likewise
	bpf.OrchMapHops:          nil, // a cache of the routing table
}

// Carried reports how the entries of a map were copied to another layout or size.
type Carried struct {
	Map     string
	Entries int    // copied
	Left    int    // not copied: they could not be converted, or the new map is full
	Why     string // why no entry was copied; "" if they were
	// Added and Dropped are the members of the value that only the new or only the old layout has.
	Added, Dropped []string
}

// transfer copies the entries of one map to another.
type transfer struct {
	Carried
	from, to   *ebpf.Map
	key, value *conversion
	seenAt     int               // offset of the time of last use in the new value, or -1
	copied     map[string][]byte // the entries that were written, by key
}

// Carried reports what was copied since Open.
func (s *Set) Carried() []Carried {
	list := slices.Clone(s.carried)
	for _, t := range s.copying {
		list = append(list, t.Carried)
	}
	return list
}

// beginCopying finds the maps of other layouts, makes the first pass, and sets Ready.
func (s *Set) beginCopying() error {
	if err := s.findOldMaps(); err != nil {
		return err
	}
	complete := make(map[string]bool)
	for _, t := range s.copying {
		copyPass, isObserved := observed[t.Map]
		if t.Why != "" || isObserved && t.from.Type() == ebpf.PerCPUArray { // counters are added once
			continue
		}
		switch {
		case isObserved:
		case t.to.Type() == ebpf.ArrayOfMaps:
			copyPass = s.copyTables
		default:
			copyPass = (*transfer).copyPlan
		}
		if err := copyPass(t); err != nil {
			return fmt.Errorf("copy map %s: %w", t.Map, err)
		}
		// Only the next plan has the values of added members.
		complete[t.Map] = t.Left == 0 && len(t.Added) == 0
	}
	attached, err := s.Links.List()
	s.Ready = len(attached) == 0 || !slices.ContainsFunc(s.created, func(name string) bool {
		_, isObserved := observed[name]
		return !isObserved && !complete[name]
	})
	return err
}

// findOldMaps opens the pinned maps that have the name of a current map and another layout.
func (s *Set) findOldMaps() error {
	pins, err := s.pinnedMaps()
	if err != nil {
		return err
	}
	for _, pin := range pins {
		name := filepath.Base(pin)
		name = name[:max(0, strings.LastIndexByte(name, '_'))]
		spec := s.spec.Maps[name]
		copyPass, isObserved := observed[name]
		if spec == nil || pin == s.pinPath(spec) || isObserved && copyPass == nil {
			continue
		}
		from, err := ebpf.LoadPinnedMap(pin, nil)
		if err != nil {
			return fmt.Errorf("open the map %s of another version: %w", pin, err)
		}
		t := &transfer{Carried: Carried{Map: name}, from: from, to: s.Maps[name], seenAt: -1}
		if err := t.compare(spec); err != nil {
			t.Why = err.Error()
		}
		s.copying = append(s.copying, t)
	}
	return nil
}

// compare prepares the conversion from the old layout to the new one.
func (t *transfer) compare(spec *ebpf.MapSpec) error {
	if spec.Type == ebpf.ArrayOfMaps {
		return nil // the kernel compares the layouts of inner maps
	}
	key, err := typeIn(t.from, spec.Key)
	if err != nil {
		return err
	}
	if t.key, err = newConversion(spec.Key, key, true); err != nil {
		return err
	}
	value, err := typeIn(t.from, spec.Value)
	if err != nil {
		return err
	}
	if t.value, err = newConversion(spec.Value, value, false); err != nil {
		return err
	}
	t.Added, t.Dropped = t.value.added, t.value.dropped
	for _, m := range t.value.moves {
		if strings.HasSuffix(m.to.path, ".seen") {
			t.seenAt = int(m.to.offset)
		}
	}
	return nil
}

// copyChanges copies what the programs have written since the last pass. Counters are added
// once, after the switch.
func (s *Set) copyChanges(switched bool) error {
	for _, t := range s.copying {
		copyPass := observed[t.Map]
		if copyPass == nil || t.Why != "" || !switched && t.from.Type() == ebpf.PerCPUArray {
			continue
		}
		if err := copyPass(t); err != nil {
			return fmt.Errorf("copy the changes of map %s: %w", t.Map, err)
		}
	}
	return nil
}

// finishCopying makes the last pass, and closes the old maps.
func (s *Set) finishCopying() error {
	if err := s.copyChanges(true); err != nil {
		return err
	}
	s.carried = nil
	for _, t := range s.copying {
		t.from.Close()
		s.carried = append(s.carried, t.Carried)
	}
	s.copying = nil
	return nil
}

// holdReplies makes the programs drop packets of tasks that may be replies of sessions which
// are not copied yet: see may_be_reply in task.h. That ends at ticks 0, or by itself two ticks later.
func (s *Set) holdReplies(ticks uint32) error {
	var node bpf.OrchNodeConfig
	if err := s.Maps[bpf.OrchMapNodeConfig].Lookup(uint32(0), &node); err != nil {
		return fmt.Errorf("read node_config: %w", err)
	}
	if node.MovedAt == ticks {
		return nil
	}
	node.MovedAt = ticks
	if err := s.Maps[bpf.OrchMapNodeConfig].Put(uint32(0), node); err != nil {
		return fmt.Errorf("update node_config: %w", err)
	}
	return nil
}

// copyPlan copies the entries of a map that holds the plan, unless the new map has them.
func (t *transfer) copyPlan() error {
	return t.each(func(key, value []byte) error {
		if t.to.Type() != ebpf.Array {
			return t.count(t.to.Update(key, value, ebpf.UpdateNoExist))
		}
		if allZero(value) {
			return nil
		}
		if binary.NativeEndian.Uint32(key) >= t.to.MaxEntries() {
			return t.count(unix.E2BIG)
		}
		if now, err := t.to.LookupBytes(key); err != nil || !allZero(now) {
			return err
		}
		return t.count(t.to.Put(key, value))
	})
}

// count counts an entry by the result of writing it. A full map is no error.
func (t *transfer) count(err error) error {
	switch {
	case errors.Is(err, ebpf.ErrKeyExist):
		return nil
	case errors.Is(err, unix.E2BIG):
		t.Left++
		return nil
	case err == nil:
		t.Entries++
	}
	return err
}

// copyEntries copies the entries that the programs have written. If both maps have an
// entry, the one used last wins. Further passes also delete the entries that have been
// deleted from the old map since, unless the new programs have changed them.
func (t *transfer) copyEntries() error {
	if t.copied == nil {
		t.copied = make(map[string][]byte)
	}
	t.Left = 0 // the next pass tries again
	found := make(map[string]bool)
	err := t.each(func(key, value []byte) error {
		found[string(key)] = true
		before, isCounted := t.copied[string(key)]
		if bytes.Equal(before, value) {
			return nil
		}
		if now, err := t.to.LookupBytes(key); err == nil && now != nil && !t.isNewer(value, now) {
			return nil
		}
		err := t.to.Put(key, value)
		if err == nil {
			t.copied[string(key)] = value
		}
		if err == nil && isCounted {
			return nil
		}
		return t.count(err)
	})
	if err != nil {
		return err
	}
	for key, value := range t.copied {
		if found[key] {
			continue
		}
		delete(t.copied, key)
		if now, err := t.to.LookupBytes([]byte(key)); err != nil || !bytes.Equal(now, value) {
			continue
		}
		if err := t.to.Delete([]byte(key)); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
			return err
		}
		t.Entries--
	}
	return nil
}

// isNewer reports whether value a was used later than value b.
func (t *transfer) isNewer(a, b []byte) bool {
	if t.seenAt < 0 {
		return false
	}
	seen := func(value []byte) uint32 { return binary.NativeEndian.Uint32(value[t.seenAt:]) }
	return int32(seen(a)-seen(b)) > 0 // the clock may wrap around
}

// addCounters adds the old counters of each CPU to the new ones. It copies an example of a dropped packet
// only if there is no newer example.
func (t *transfer) addCounters() error {
	for i := range min(t.from.MaxEntries(), t.to.MaxEntries()) {
		var old, now [][]byte // by CPU
		if err := t.from.Lookup(i, &old); err != nil {
			return err
		}
		if !slices.ContainsFunc(old, func(value []byte) bool { return !allZero(value) }) {
			continue
		}
		if err := t.to.Lookup(i, &now); err != nil {
			return err
		}
		for cpu := range old {
			value, ok := t.value.apply(old[cpu])
			switch {
			case !ok:
			case t.Map != bpf.OrchMapExamples:
				add(now[cpu], value)
			case allZero(now[cpu]):
				copy(now[cpu], value)
			}
		}
		if err := t.to.Put(i, now); err != nil {
			return err
		}
		t.Entries++
	}
	return nil
}

// add adds counters of 64 bits. Pairs of 32 bits add up as well, until the first overflows.
func add(to, more []byte) {
	for i := 0; i+8 <= len(more); i += 8 {
		sum := binary.NativeEndian.Uint64(to[i:]) + binary.NativeEndian.Uint64(more[i:])
		binary.NativeEndian.PutUint64(to[i:], sum)
	}
}

// copyTables puts the Maglev tables of all frontends into the new map. It asks for the ids
// of frontends only, because each lookup takes milliseconds before Linux 6.8.
func (s *Set) copyTables(t *transfer) error {
	for _, name := range []string{bpf.OrchMapFrontends, bpf.OrchMapFrontends6} {
		var key []byte
		var frontend bpf.OrchFrontend
		all := s.Maps[name].Iterate()
		for all.Next(&key, &frontend) {
			var table *ebpf.Map
			err := t.from.Lookup(frontend.Id, &table)
			if errors.Is(err, ebpf.ErrKeyNotExist) {
				continue
			}
			if err != nil {
				return err
			}
			err = t.to.Put(frontend.Id, table)
			table.Close()
			if err == nil {
				t.Entries++
			} else { // the inner maps have another layout: the next plan creates new ones
				t.Left++
			}
		}
		if err := all.Err(); err != nil {
			return err
		}
	}
	return nil
}

// each calls do with every entry of the old map in the new layout. It counts the entries that
// cannot be converted.
func (t *transfer) each(do func(key, value []byte) error) error {
	const batch = 4096
	keys, values := rows(t.from.KeySize(), batch), rows(t.from.ValueSize(), batch)
	var cursor ebpf.MapBatchCursor
	for {
		n, err := t.from.BatchLookup(&cursor, keys.Interface(), values.Interface(), nil)
		if err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
			return err
		}
		for i := range n {
			key, keyOK := t.key.apply(keys.Index(i).Bytes())
			value, valueOK := t.value.apply(values.Index(i).Bytes())
			if !keyOK || !valueOK {
				t.Left++
				continue
			}
			if err := do(key, value); err != nil {
				return err
			}
		}
		if err != nil {
			return nil
		}
	}
}

// rows returns a slice of byte arrays of a size that is known at run time only.
// BatchLookup needs a slice with one element for each entry.
func rows(size uint32, n int) reflect.Value {
	array := reflect.ArrayOf(int(size), reflect.TypeFor[byte]())
	return reflect.MakeSlice(reflect.SliceOf(array), n, n)
}
