package httpproxy

import (
	"cmp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// stats counts requests. Its zero value is ready.
type stats struct {
	uses sync.Map // use -> *counters
}

// use is a service with a class of status codes, 1 to 5.
type use struct {
	service string
	class   int
}

type counters struct {
	buckets []atomic.Uint64
	total   atomic.Int64 // nanoseconds
	waits   atomic.Uint64
}

// count adds a request. held: it had to wait for a task.
func (s *stats) count(service string, status int, took time.Duration, held bool) {
	key := use{service, status / 100}
	found, ok := s.uses.Load(key)
	if !ok {
		found, _ = s.uses.LoadOrStore(key, &counters{buckets: make([]atomic.Uint64, len(api.DoorBuckets)+1)})
	}
	c := found.(*counters)
	bucket, _ := slices.BinarySearch(api.DoorBuckets, took)
	c.buckets[bucket].Add(1)
	c.total.Add(int64(took))
	if held {
		c.waits.Add(1)
	}
}

// Stats returns the counters since the start. It forgets the services without a route. Each other service has an entry
// before its first request, and so has "".
func (d *Door) Stats() api.DoorStats {
	all := api.DoorStats{Connections: int(d.connections.Load()), Failures: d.failures.recent(time.Now())}
	unused := map[string]bool{"": true} // of all routed services
	for key := range d.currentPools() {
		unused[key.service] = true
	}
	for key, value := range d.stats.uses.Range {
		u, c := key.(use), value.(*counters)
		if _, isRouted := unused[u.service]; !isRouted {
			d.stats.uses.Delete(key)
			continue
		}
		unused[u.service] = false
		s := api.DoorServiceUse{Service: u.service, Class: strconv.Itoa(u.class) + "xx", Total: time.Duration(c.total.Load()), Waits: c.waits.Load()}
		for i := range c.buckets {
			s.Buckets = append(s.Buckets, c.buckets[i].Load())
		}
		all.Services = append(all.Services, s)
	}
	for service, isUnused := range unused {
		if isUnused {
			all.Services = append(all.Services, api.DoorServiceUse{Service: service, Class: "2xx"})
		}
	}
	slices.SortFunc(all.Services, func(a, b api.DoorServiceUse) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Class, b.Class))
	})
	return all
}
