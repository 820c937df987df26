// Package history keeps a manager's past: the load of nodes and services, and events. The files
// have a fixed maximum size, and are not replicated. A file that cannot be read is a gap.
package history

import (
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Interval is the shortest step. A step is a period whose samples are summed. Add expects one sample
// per Interval.
const Interval = 10 * time.Second

// resolutions go from fine to coarse. Each has less than 400 steps.
var resolutions = []struct{ step, span time.Duration }{
	{Interval, time.Hour},
	{time.Minute, 6 * time.Hour},
	{5 * time.Minute, 24 * time.Hour},
	{30 * time.Minute, api.MaxHistory},
}

const (
	// An answer with more than maxPoints gets longer steps, down to minSteps for each series.
	maxPoints = 12000
	minSteps  = 12
)

// Store has the past load of nodes and services.
type Store struct {
	rings []*ring
}

// New returns the store in a directory, which the first write creates. Without a directory the
// store has only the present steps.
func New(dir string) *Store {
	s := &Store{}
	for _, r := range resolutions {
		next := &ring{step: r.step, span: r.span}
		if dir != "" {
			next.dir = filepath.Join(dir, r.step.String())
		}
		s.rings = append(s.rings, next)
	}
	return s
}

// Add records a sample. After an error, finished steps are missing, and the store stays usable.
func (s *Store) Add(at time.Time, u *api.ClusterUsage) error {
	sample := make(map[key]sums, len(u.Nodes)+len(u.Services))
	for _, n := range u.Nodes {
		if n.Error == "" {
			sample[key{kind: api.KindNode, name: n.Name}] = sumsOf(api.Point{Usage: n.Usage, Disk: api.FullestDisk(n.Disks).Used(), Tasks: float64(n.Tasks)}, api.Responses{})
		}
	}
	for _, svc := range u.Services {
		if svc.Unmeasured == 0 || svc.Unmeasured < svc.Tasks {
			addService(sample, &svc, u.Details[svc.ID])
		}
	}
	return s.each(func(r *ring) error { return r.add(at, sample) })
}

// addService adds a service and its versions to a sample. A single version without responses is left out, to save room.
func addService(sample map[key]sums, svc *api.ServiceUsage, d api.ServiceDetail) {
	whole := sumsOf(api.Point{Usage: svc.Usage, Tasks: float64(svc.Tasks)}, d.Responses)
	sample[key{kind: api.KindService, name: svc.Name}] = whole
	if d.Version != 0 && d.Responses.Count() > 0 {
		sample[key{api.KindService, svc.Name, d.Version}] = whole
	}
	for _, v := range d.Versions {
		sample[key{api.KindService, svc.Name, v.Version}] = sumsOf(api.Point{Usage: v.Usage, Tasks: float64(v.Tasks)}, v.Responses)
	}
}

// Flush writes the unfinished steps.
func (s *Store) Flush() error { return s.each((*ring).flush) }

// each calls do for all rings, and returns the first error.
func (s *Store) each(do func(*ring) error) (first error) {
	for _, r := range s.rings {
		if err := do(r); first == nil {
			first = err
		}
	}
	return first
}

// Read returns the load during the request's span, which ends now and is at most api.MaxHistory.
func (s *Store) Read(req *api.HistoryRequest, now time.Time) *api.History {
	span := min(req.Span, api.MaxHistory)
	r := s.rings[slices.IndexFunc(s.rings, func(r *ring) bool { return r.span >= span })]
	names := make(map[string]bool)
	for _, name := range req.Names {
		names[name] = true
	}
	t := table{step: r.step, span: span, series: make(map[key][]cell)}
	for at := now.Add(-span).Truncate(r.step); !at.After(now); at = at.Add(r.step) {
		r.read(at, func(k key, s sums) {
			if k.kind == req.Kind && (k.version != 0) == req.Versions && (len(names) == 0 || names[k.name]) {
				t.add(k, at, s)
			}
		})
		t.shrink()
	}
	return t.history()
}

// table collects an answer.
type table struct {
	step, span time.Duration
	series     map[key][]cell // oldest first
	cells      int
}

type cell struct {
	at time.Time
	sums
}

func (t *table) add(k key, at time.Time, s sums) {
	at, cells := at.Truncate(t.step), t.series[k]
	if n := len(cells); n > 0 && cells[n-1].at.Equal(at) {
		cells[n-1].add(s)
		return
	}
	t.series[k] = append(cells, cell{at, s})
	t.cells++
}

// shrink doubles the step while the answer is too large.
func (t *table) shrink() {
	for t.cells > maxPoints && 2*t.step*minSteps <= t.span {
		fine := t.series
		t.step, t.series, t.cells = 2*t.step, make(map[key][]cell, len(fine)), 0
		for k, cells := range fine {
			for _, c := range cells {
				t.add(k, c.at, c.sums)
			}
		}
	}
}

func (t *table) history() *api.History {
	h := &api.History{Step: t.step, Series: make([]api.Series, 0, len(t.series))}
	for _, k := range slices.SortedFunc(maps.Keys(t.series), key.compare) {
		points := make([]api.Point, len(t.series[k]))
		for i, c := range t.series[k] {
			points[i] = c.mean(c.at.UTC())
		}
		h.Series = append(h.Series, api.Series{Name: k.name, Version: k.version, Points: points})
	}
	return h
}
