package dataplane

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/ebpf"
	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/bpf"
)

// For each change of a map of maps, the kernel waits some milliseconds until no program uses the
// old inner map. Parallel changes wait together. So do the changes in a batch since Linux 5.19.
const (
	tableBatches = 32 // in parallel
	tablesABatch = 32 // at most: each new table is an open file until the batch is written
)

// inBatches calls do for all ids, many at a time.
func inBatches(ids []uint32, do func(ids []uint32) error) error {
	var group errgroup.Group
	group.SetLimit(tableBatches)
	for batch := range slices.Chunk(ids, min(1+len(ids)/tableBatches, tablesABatch)) {
		group.Go(func() error { return do(batch) })
	}
	return group.Wait()
}

func deleteTables(tables *ebpf.Map, ids []uint32) error {
	return inBatches(ids, func(ids []uint32) error { return deleteKeys(tables, ids) })
}

// writeTables writes the tables that differ.
func (d *Dataplane) writeTables(tables *ebpf.Map, have, want map[uint32][]uint32) error {
	var changed []uint32
	for id, content := range want {
		if !slices.Equal(have[id], content) {
			changed = append(changed, id)
		}
	}
	return inBatches(changed, func(ids []uint32) error {
		if err := d.writeBatch(tables, ids, have, want); err != nil {
			return fmt.Errorf("write tables of frontends %d: %w", ids, err)
		}
		return nil
	})
}

// writeBatch changes tables in place, or replaces them.
func (d *Dataplane) writeBatch(tables *ebpf.Map, ids []uint32, have, want map[uint32][]uint32) error {
	var replaced, files []uint32
	for _, id := range ids {
		written, err := rewriteTable(tables, id, have[id], want[id])
		if err != nil {
			return err
		}
		if written {
			continue
		}
		inner, err := d.newTable(want[id])
		if err != nil {
			return err
		}
		defer inner.Close()
		replaced, files = append(replaced, id), append(files, uint32(inner.FD()))
	}
	if len(replaced) == 0 {
		return nil
	}
	_, err := tables.BatchUpdate(replaced, files, nil)
	if !errors.Is(err, ebpf.ErrNotSupported) {
		return err
	}
	for i, id := range replaced { // before Linux 5.19
		if err := tables.Put(id, files[i]); err != nil {
			return err
		}
	}
	return nil
}

// rewriteTable changes a table in place, so that the kernel need not wait. Returns false if
// the old content is unknown or the table is too small. Meanwhile a packet may find some old
// places. Each still leads to a backend, because backends are deleted after the tables are
// written. The size is written last.
func rewriteTable(tables *ebpf.Map, id uint32, have, want []uint32) (bool, error) {
	if have == nil {
		return false, nil
	}
	var inner *ebpf.Map
	if err := tables.Lookup(id, &inner); err != nil {
		return false, err
	}
	defer inner.Close()
	old, parts := pack(have), pack(want)
	if len(parts) > int(inner.MaxEntries()) {
		return false, nil
	}
	var numbers []uint32
	var changed []part
	for i, p := range parts {
		if i > 0 && (i >= len(old) || old[i] != p) {
			numbers, changed = append(numbers, uint32(i)), append(changed, p)
		}
	}
	if len(numbers) > 0 {
		if _, err := inner.BatchUpdate(numbers, changed, nil); err != nil {
			return false, err
		}
	}
	return true, inner.Put(uint32(0), parts[0])
}

func (d *Dataplane) newTable(content []uint32) (*ebpf.Map, error) {
	parts := pack(content)
	spec := d.spec.Maps[bpf.OrchMapTables].InnerMap.Copy()
	spec.MaxEntries = uint32(len(parts))
	inner, err := ebpf.NewMap(spec)
	if err != nil {
		return nil, err
	}
	numbers := make([]uint32, len(parts))
	for i := range numbers {
		numbers[i] = uint32(i)
	}
	if _, err := inner.BatchUpdate(numbers, parts, nil); err != nil {
		inner.Close()
		return nil, err
	}
	return inner, nil
}

// readTable reads the places of a frontend's table. A frontend may have none yet.
func readTable(tables *ebpf.Map, frontend uint32) ([]uint32, error) {
	var inner *ebpf.Map
	err := tables.Lookup(frontend, &inner)
	if errors.Is(err, ebpf.ErrKeyNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read tables: %w", err)
	}
	defer inner.Close()
	parts := make([]part, inner.MaxEntries())
	for i := range parts {
		if err := inner.Lookup(uint32(i), &parts[i]); err != nil {
			return nil, fmt.Errorf("read table of frontend %d: %w", frontend, err)
		}
	}
	return unpack(parts)[1:], nil
}

// part is union table_part of types.h.
type part [16]uint32

// pack returns the elements of a table: the first has its size, the others its places.
func pack(content []uint32) []part {
	parts := []part{{content[0]}}
	for places := range slices.Chunk(content[1:], len(part{})) {
		var p part
		copy(p[:], places)
		parts = append(parts, p)
	}
	return parts
}

// unpack is the inverse of pack.
func unpack(parts []part) []uint32 {
	size := parts[0][0]
	content := []uint32{size}
	for _, p := range parts[1:] {
		content = append(content, p[:]...)
	}
	return content[:1+size]
}
