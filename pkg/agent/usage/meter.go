package usage

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	// shortestSpan is the least time between two readings. Callers within it share a reading.
	shortestSpan = 500 * time.Millisecond
	// longestSpan is how long readings are kept.
	longestSpan = 25 * time.Second
	// responseSpan is the span of Load.Responses. A shorter one has too few responses for a share or a quantile.
	responseSpan = 10 * time.Second
)

// Sources tell a Meter what to measure. None of them may depend on a container engine that hangs.
type Sources struct {
	Proc, Cgroups string // mount points
	// Containers returns the container ID of each task on this node.
	Containers func() (map[api.TaskID]string, error)
	Disks      func() []api.DiskUsage
	// Traffic returns the totals by task address, Requests the rates by service.
	Traffic  func() (map[netip.Addr]api.Traffic, error)
	Requests func() map[string]float64
	// Responses returns the totals by task.
	Responses func() []api.TaskResponses
	Now       func() time.Time
}

// Meter measures the load of a node when it is asked.
type Meter struct {
	Sources

	mu       sync.Mutex
	groups   cgroups
	readings []*reading // oldest first
}

// reading has the counters at a moment.
type reading struct {
	at        time.Time
	machine   machine
	tasks     map[api.TaskID]api.Consumed
	traffic   map[netip.Addr]api.Traffic
	responses []api.TaskResponses
}

func NewMeter(src Sources) *Meter {
	return &Meter{Sources: src, groups: cgroups{root: src.Cgroups}}
}

// Load returns the load over about span: it compares a current reading with the best earlier one.
// Without an earlier reading, it waits shortestSpan and reads again.
func (m *Meter) Load(ctx context.Context, span time.Duration) (*api.Load, error) {
	for {
		readings, err := m.read()
		if err != nil {
			return nil, err
		}
		now := readings[len(readings)-1]
		if len(readings) > 1 {
			load := between(closest(readings, span), now)
			load.Disks, load.Requests = m.Disks(), m.Requests()
			before := closest(readings, responseSpan)
			load.Responses, load.ResponseSpan = api.ResponsesSince(before.responses, now.responses), now.at.Sub(before.at)
			return load, nil
		}
		if !wait.Sleep(ctx, shortestSpan-m.Now().Sub(now.at)) {
			return nil, ctx.Err()
		}
	}
}

// read returns the readings, oldest first. The last one is current.
func (m *Meter) read() ([]*reading, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.readings); n == 0 || m.Now().Sub(m.readings[n-1].at) >= shortestSpan {
		r, err := m.take()
		if err != nil {
			return nil, err
		}
		m.readings = append(slices.DeleteFunc(m.readings, func(old *reading) bool { return r.at.Sub(old.at) > longestSpan }), r)
	}
	return slices.Clone(m.readings), nil
}

// closest returns the reading whose age at the last reading is closest to span. There are at least two readings.
func closest(readings []*reading, span time.Duration) *reading {
	last := len(readings) - 1
	off := func(r *reading) time.Duration { return (readings[last].at.Sub(r.at) - span).Abs() }
	return slices.MinFunc(readings[:last], func(a, b *reading) int { return cmp.Compare(off(a), off(b)) })
}

func (m *Meter) take() (*reading, error) {
	containers, err := m.Containers()
	if err != nil {
		return nil, err
	}
	r := &reading{responses: m.Responses()}
	if r.traffic, err = m.Traffic(); err != nil {
		return nil, err
	}
	r.tasks, r.at = m.groups.read(containers), m.Now()
	r.machine, err = readMachine(m.Proc)
	return r, err
}

// between returns the load between two readings. A counter that is new has started from zero.
func between(before, now *reading) *api.Load {
	span := now.at.Sub(before.at)
	capacity := span * time.Duration(now.machine.cpus)
	consumed := func(before, now api.Consumed) api.Consumed {
		return api.Consumed{CPU: min(growth(before.CPU, now.CPU), capacity), Memory: now.Memory}
	}
	load := &api.Load{
		Span: span, CPUs: now.machine.cpus, MemoryTotal: now.machine.memoryTotal,
		Machine: consumed(before.machine.Consumed, now.machine.Consumed),
		Tasks:   make(map[api.TaskID]api.Consumed, len(now.tasks)),
		Traffic: make(map[netip.Addr]api.Traffic),
	}
	for id, c := range now.tasks {
		was, known := before.tasks[id]
		if !known && c.CPU > capacity { // the container is older than the span
			was = c
		}
		load.Tasks[id] = consumed(was, c)
	}
	for addr, t := range now.traffic {
		was := before.traffic[addr]
		t.New, t.Handshakes, t.HandshakeTime = growth(was.New, t.New), growth(was.Handshakes, t.Handshakes), growth(was.HandshakeTime, t.HandshakeTime)
		if t != (api.Traffic{}) {
			load.Traffic[addr] = t
		}
	}
	return load
}

// growth returns the increase of a counter. It is 0 if the counter was reset.
func growth[N ~int64 | ~uint64](before, now N) N { return max(now, before) - before }
