package main

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/bench/figures"
)

// sample is the cost of a step.
type sample struct {
	command time.Duration
	daemons time.Duration // and the web UI, less their use at rest
	bytes   int           // of the output, and of a compose file that the step reads
}

func (s sample) cpu() time.Duration { return s.command + s.daemons }

// rounds is how often a read runs. The cheapest counts, because the daemons also have periodic work.
const rounds = 3

func (s *site) timeRead(ctx context.Context, st step) (sample, error) {
	samples := make([]sample, rounds)
	for i := range samples {
		m := s.startMeter()
		r, err := s.run(ctx, st)
		if err != nil {
			return sample{}, err
		}
		samples[i] = s.sampleOf(st, r, m)
	}
	return slices.MinFunc(samples, func(a, b sample) int { return cmp.Compare(a.cpu(), b.cpu()) }), nil
}

// timeChange includes the work that the daemons do after the step has ended.
func (s *site) timeChange(ctx context.Context, st step) (sample, error) {
	m := s.startMeter()
	r, err := s.run(ctx, st)
	if err != nil {
		return sample{}, err
	}
	s.awaitRest(ctx)
	return s.sampleOf(st, r, m), nil
}

func (s *site) sampleOf(st step, r result, m meter) sample {
	used, passed := m.read()
	got := sample{command: r.cpu, daemons: max(0, used-time.Duration(s.idle*float64(passed))), bytes: len(r.output)}
	if st.readsFile {
		got.bytes += s.fileSize
	}
	return got
}

// meter has the CPU times of processes at a moment, by PID.
type meter struct {
	at    time.Time
	times map[int]time.Duration
}

func (s *site) startMeter() meter {
	pids := []int{s.ui}
	for _, n := range s.Nodes() {
		pids = append(pids, s.Status(n).PID)
	}
	m := meter{at: time.Now(), times: map[int]time.Duration{}}
	for _, pid := range pids {
		if pid != 0 {
			m.times[pid] = figures.CPUTime(pid)
		}
	}
	return m
}

// read returns the CPU time and the real time since the start.
func (m meter) read() (used, passed time.Duration) {
	for pid, before := range m.times {
		used += max(0, figures.CPUTime(pid)-before) // a process may have ended
	}
	return used, time.Since(m.at)
}

// load returns the share of a CPU that the daemons use in the next period.
func (s *site) load(ctx context.Context, period time.Duration) float64 {
	m := s.startMeter()
	wait.Sleep(ctx, period)
	used, passed := m.read()
	return float64(used) / float64(passed)
}

// measureIdle takes the median of some periods, so that the end of earlier work does not count.
func (s *site) measureIdle(ctx context.Context) {
	loads := make([]float64, 5)
	for i := range loads {
		loads[i] = s.load(ctx, 400*time.Millisecond)
	}
	slices.Sort(loads)
	s.idle = loads[len(loads)/2]
}

// awaitRest returns when the daemons use little more than at rest, or after half a minute.
func (s *site) awaitRest(ctx context.Context) {
	const margin = 0.05 // of a CPU
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		if s.load(ctx, 150*time.Millisecond) < s.idle+margin {
			return
		}
	}
}
