package dns

import (
	"maps"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
)

// Result is what became of a query.
type Result string

const (
	Answered   Result = "answered" // the name exists, perhaps without a record of the type
	NoSuchName Result = "no-such-name"
	NotInReach Result = "not-in-reach"
	Failed     Result = "failed"
	TimedOut   Result = "timed-out" // the last upstream did not reply
)

// DurationLimits are the upper limits of the buckets in Counts.Durations.
var DurationLimits = [...]time.Duration{
	time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, time.Second, 2500 * time.Millisecond,
}

// mostCounted limits the tasks that are counted apart between two calls of Stats, which may never come.
const mostCounted = 4096

// Counts counts queries.
type Counts struct {
	// Forwarded has the queries for which an upstream was asked, and Cluster all others.
	Cluster, Forwarded map[Result]uint64
	// Durations counts the forwarded queries that took at most each of DurationLimits. Total is the time of all.
	Durations [len(DurationLimits)]uint64
	Total     time.Duration
}

func newCounts() *Counts {
	return &Counts{Cluster: map[Result]uint64{}, Forwarded: map[Result]uint64{}}
}

func (c *Counts) add(more *Counts) {
	for result, n := range more.Cluster {
		c.Cluster[result] += n
	}
	for result, n := range more.Forwarded {
		c.Forwarded[result] += n
	}
	for i, n := range more.Durations {
		c.Durations[i] += n
	}
	c.Total += more.Total
}

// Stats has the tasks' queries by the full name of their service. The name is empty for tasks that are not known any more.
type Stats map[string]*Counts

// trace records how one query is answered.
type trace struct {
	refused   bool // by the task's reach
	forwarded bool
	waited    time.Duration // for upstreams
	timedOut  bool
	// untrusted: the last upstream's records came through the task's network namespace, where the task can forge them.
	untrusted bool
}

func (t *trace) result(rcode int) Result {
	switch {
	case rcode == dns.RcodeSuccess:
		return Answered
	case rcode == dns.RcodeNameError && t.refused:
		return NotInReach
	case rcode == dns.RcodeNameError:
		return NoSuchName
	case t.timedOut:
		return TimedOut
	}
	return Failed
}

// counter counts by task, because the zone does not have the tasks' services.
type counter struct {
	mu       sync.Mutex
	tasks    map[api.TaskID]*Counts // since the last call of Stats
	services Stats
}

func (c *counter) count(task api.TaskID, t *trace, rcode int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tasks[task] == nil && len(c.tasks) >= mostCounted {
		task = ""
	}
	counts := entry(c.tasks, task)
	if !t.forwarded {
		counts.Cluster[t.result(rcode)]++
		return
	}
	counts.Forwarded[t.result(rcode)]++
	counts.Total += t.waited
	for i, limit := range DurationLimits {
		if t.waited <= limit {
			counts.Durations[i]++
		}
	}
}

func entry[K comparable](all map[K]*Counts, key K) *Counts {
	if all[key] == nil {
		all[key] = newCounts()
	}
	return all[key]
}

// Stats returns the counts since the server's start. serviceOf has the services of the node's tasks, also of ended
// ones. The counts of all other services are forgotten.
func (s *Server) Stats(serviceOf map[api.TaskID]string) Stats {
	c := &s.counter
	c.mu.Lock()
	defer c.mu.Unlock()
	for task, counts := range c.tasks {
		entry(c.services, serviceOf[task]).add(counts)
	}
	clear(c.tasks)
	present := map[string]bool{"": true}
	for _, service := range serviceOf {
		present[service] = true
	}
	maps.DeleteFunc(c.services, func(service string, _ *Counts) bool { return !present[service] })
	stats := Stats{}
	for service, counts := range c.services {
		entry(stats, service).add(counts)
	}
	return stats
}
