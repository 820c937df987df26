package dataplane

import (
	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
)

// TableFill says how full a table of the kernel is.
type TableFill struct {
	Name       string
	Used, Size int
	Evicts     bool // a new entry replaces the least recently used one, so being full is normal
	OfPlan     bool // it holds a part of the plan, and not flows or sessions
}

// census is the content of a map of flows or sessions at the end of its last sweep.
type census struct {
	used int
	open map[backendRef]uint64 // flows only
}

// backendRef identifies a backend. It has the address because ids are reused.
type backendRef struct{ id, addr uint32 }

// Fill returns the fill of the plan's tables, and of the tables of flows and sessions. It reads no map: it omits the
// former before the first plan, and the latter before their first sweep.
func (d *Dataplane) Fill() []TableFill {
	d.mu.Lock()
	defer d.mu.Unlock()
	list, _ := d.fill(d.have)
	return list
}

// fill also reports whether it has omitted a table of flows or sessions. have may be nil.
func (d *Dataplane) fill(have *state) (list []TableFill, uncounted bool) {
	if have != nil {
		list = []TableFill{
			{Name: "endpoints", Used: len(have.endpoints), Size: int(d.cfg.MaxEndpoints), OfPlan: true},
			{Name: "frontends", Used: len(have.frontends), Size: int(d.cfg.MaxFrontends) - 1, OfPlan: true}, // id 0 is not used
			{Name: "backends", Used: len(have.backends), Size: int(d.cfg.MaxBackends) - 1, OfPlan: true},
		}
	}
	for _, group := range allFlowMaps {
		for _, name := range group.names() {
			m := d.maps[name]
			c, isCounted := d.censuses[name]
			if !isCounted {
				uncounted = true
				continue
			}
			list = append(list, TableFill{Name: name, Used: c.used, Size: int(m.MaxEntries()), Evicts: m.Type() == ebpf.LRUHash})
		}
	}
	return list, uncounted
}

// openFlows returns the number of open flows of each backend at the last sweep.
func (d *Dataplane) openFlows() map[backendRef]uint64 {
	open := make(map[backendRef]uint64)
	for _, c := range d.censuses {
		for backend, n := range c.open {
			open[backend] += n
		}
	}
	return open
}

// countingPass is passOver for a map of flows or sessions. Its last step records the map's census.
func countingPass[K comparable, V any](d *Dataplane, name string, ended func(K, V) bool) pass {
	c := census{open: make(map[backendRef]uint64)}
	step := passOver(d.maps[name], func(k K, v V) bool {
		if ended(k, v) {
			return true
		}
		c.used++
		if f, isFlow := any(v).(bpf.OrchFlow); isFlow && f.Addr != 0 && !isOver(f.Flags) {
			c.open[backendRef{f.Backend, f.Addr}]++
		}
		return false
	})
	return func() (deleted int, done bool, err error) {
		if deleted, done, err = step(); done {
			d.record(name, c)
		}
		return deleted, done, err
	}
}

func (d *Dataplane) record(name string, c census) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.censuses == nil {
		d.censuses = make(map[string]census)
	}
	d.censuses[name] = c
}
