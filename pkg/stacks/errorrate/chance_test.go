package errorrate

import (
	"math/rand/v2"
	"testing"
)

// simulation is the update of a good release of three replicas. Its times are in seconds since the update began.
type simulation struct {
	random  *rand.Rand
	rate    float64 // of requests
	errors  float64 // their share without an outage, in both versions
	step    float64 // the time that a replica takes
	monitor float64

	outageFrom, outageUntil float64 // all requests fail in between
}

const (
	simulatedReplicas = 3
	simulatedBefore   = 60
)

// request went to a new or an old task.
type request struct {
	at    float64
	isNew bool
}

// requests arrive at random times. Each replica is replaced stop-first, and is away for half of its step.
func (s *simulation) requests() (all []request) {
	end := simulatedReplicas*s.step + s.monitor
	for at := float64(-simulatedBefore); at < end; at += s.random.ExpFloat64() / s.rate {
		begins := float64(s.random.IntN(simulatedReplicas)) * s.step
		for at >= begins+s.step/2 && at < begins+s.step {
			begins = float64(s.random.IntN(simulatedReplicas)) * s.step
		}
		all = append(all, request{at, at >= begins+s.step})
	}
	return all
}

// addOutage lets an outage begin before the update or in it, at least margin before the last request of an old task.
// A later one cannot be told from a fault of the new version.
func (s *simulation) addOutage(requests []request, margin float64) {
	var lastOld float64
	for _, r := range requests {
		if !r.isNew {
			lastOld = r.at
		}
	}
	s.outageFrom = lastOld - margin - s.random.Float64()*(simulatedReplicas*s.step+2)
	s.outageUntil = s.outageFrom + 1 + s.random.Float64()*20
}

// isStopped judges the update after each round, as the leader does.
func (s *simulation) isStopped(requests []request) bool {
	const round = 0.5
	var periods []period
	var current period
	end := -simulatedBefore + restInterval.Seconds()
	for _, r := range requests {
		for r.at >= end {
			periods = append(periods, current)
			current = period{}
			if end < 0 {
				end += restInterval.Seconds()
				continue
			}
			end += round
			paired, unpaired := compare(periods, failedConnections)
			if paired.clearlyWorse(pairedScore) || unpaired.clearlyWorse(unpairedScore) {
				return true
			}
		}
		side := &current.old.connections
		if r.isNew {
			side = &current.new.connections
		}
		side.New++
		if s.random.Float64() < s.errors || (r.at >= s.outageFrom && r.at < s.outageUntil) {
			side.Failed++
		}
	}
	return false
}

// Fewer than 1 in 1,000 good releases are stopped, with 0 to 20 % of errors in both versions. -v prints the counts.
func TestChance(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct {
		name          string
		updates       int
		rate, monitor float64
		hasOutage     bool
		margin        float64
	}{
		{name: "10 requests a second", updates: 10000, rate: 10, monitor: 5},
		{name: "10 requests a second, with an outage", updates: 10000, rate: 10, monitor: 5, hasOutage: true},
		{name: "2 requests a second, and a monitor of 30 s", updates: 5000, rate: 2, monitor: 30},
		{name: "100 requests a second, with an outage", updates: 5000, rate: 100, monitor: 5, hasOutage: true, margin: 0.1},
	} {
		stopped := 0
		for range c.updates {
			s := simulation{random: random, rate: c.rate, monitor: c.monitor, errors: 0.2 * random.Float64(), step: 0.5 + 3*random.Float64()}
			requests := s.requests()
			if c.hasOutage {
				s.addOutage(requests, c.margin)
			}
			if s.isStopped(requests) {
				stopped++
			}
		}
		t.Logf("%s: %d of %d good releases are stopped", c.name, stopped, c.updates)
		if stopped*1000 >= c.updates {
			t.Errorf("%s: that is not below 1 in 1,000", c.name)
		}
	}
}
