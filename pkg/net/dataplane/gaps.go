package dataplane

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// gaps has what the daemon knows about the frontends' times without a backend: see wait.h.
type gaps struct {
	open map[uint32]bool // the keys of the map gaps; nil until the map is read
	// waited counts the clients of the gaps that have ended, by frontend id.
	waited map[uint32]uint64
}

// writeGaps begins and ends the gaps of a plan whose frontends are in d.have. A gap keeps its first end, also from an
// earlier daemon, until the frontend has a backend for new flows.
func (d *Dataplane) writeGaps(frontends []api.Frontend) error {
	if err := d.readGaps(); err != nil {
		return err
	}
	over := maps.Clone(d.gaps.open)
	for i := range frontends {
		f := &frontends[i]
		if f.Wait == 0 && (len(over) == 0 || takesFlows(f)) {
			continue
		}
		id := d.have.frontends[frontendKey(f.FrontendKey)].Id
		delete(over, id)
		if f.Wait > 0 && !d.gaps.open[id] {
			if err := d.beginGap(id, f.Wait); err != nil {
				return err
			}
		}
	}
	for id := range over {
		if err := d.endGap(id); err != nil {
			return err
		}
	}
	if len(over) > 0 && len(d.gaps.open) == 0 {
		return d.forgetWaiting()
	}
	return nil
}

// forgetWaiting empties the map of the connections that have waited.
func (d *Dataplane) forgetWaiting() error {
	connections, err := entries[uint64, uint8](d.maps[bpf.OrchMapWaiting])
	if err != nil {
		return err
	}
	return del(d.maps[bpf.OrchMapWaiting], connections, nil)
}

func takesFlows(f *api.Frontend) bool {
	return slices.ContainsFunc(f.Backends, func(b api.Backend) bool { return !b.Draining })
}

// readGaps reads the kernel's gaps, unless they are known.
func (d *Dataplane) readGaps() error {
	if d.gaps.open != nil {
		return nil
	}
	open := make(map[uint32]bool)
	if err := each(d.maps[bpf.OrchMapGaps], func(id uint32, _ bpf.OrchGap) { open[id] = true }); err != nil {
		return err
	}
	d.gaps = gaps{open: open, waited: make(map[uint32]uint64)}
	return nil
}

func (d *Dataplane) beginGap(id uint32, wait time.Duration) error {
	now, err := sinceBoot()
	if err != nil {
		return err
	}
	if err := d.maps[bpf.OrchMapGaps].Put(id, bpf.OrchGap{Until: uint64(now + wait)}); err != nil {
		return fmt.Errorf("begin the gap of frontend %d: %w", id, err)
	}
	d.gaps.open[id] = true
	return nil
}

func (d *Dataplane) endGap(id uint32) error {
	gap, err := readGap(d.maps[bpf.OrchMapGaps], id)
	if err != nil {
		return err
	}
	if err := deleteKeys(d.maps[bpf.OrchMapGaps], []uint32{id}); err != nil {
		return err
	}
	delete(d.gaps.open, id)
	if _, exists := d.have.tables[id]; exists {
		d.gaps.waited[id] += gap.Clients
	}
	return nil
}

// readGap returns the zero value for a frontend without a gap.
func readGap(m *ebpf.Map, id uint32) (gap bpf.OrchGap, err error) {
	if err := m.Lookup(id, &gap); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
		return gap, fmt.Errorf("read the gap of frontend %d: %w", id, err)
	}
	return gap, nil
}

// waitedClients counts the connections that have waited since this daemon began, by frontend id.
func (d *Dataplane) waitedClients() (map[uint32]uint64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	waited := maps.Clone(d.gaps.waited)
	for id := range d.gaps.open {
		gap, err := readGap(d.maps[bpf.OrchMapGaps], id)
		if err != nil {
			return nil, err
		}
		waited[id] += gap.Clients
	}
	return waited, nil
}

// waitLeft is clients_wait of wait.h. It returns 0 if a new connection does not wait.
func (v *view) waitLeft(fe bpf.OrchFrontend) (time.Duration, error) {
	if fe.Flags&bpf.OrchFrontendFlagsFRONTEND_WAITS == 0 {
		return 0, nil
	}
	gap, err := readGap(v.maps[bpf.OrchMapGaps], fe.Id)
	if err != nil {
		return 0, err
	}
	now, err := sinceBoot()
	return max(time.Duration(gap.Until)-now, 0), err
}
