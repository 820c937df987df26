package audit

import (
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A source gets a burst of records in a row, and then one in each interval. Its other calls are counted, and one
// record has their number after sumEvery. The limits keep a flood from filling the log.
const (
	refusalBurst, refusalEvery = 50, 10 * time.Second
	routineBurst, routineEvery = 100, time.Second // also for reads of keys
	sumEvery                   = time.Minute
)

// source is what a limit applies to. All callers without a certificate are one source, because addresses are plenty.
type source struct {
	class     Class
	owner     string
	procedure string // empty for refusals, whose callers can invent procedures
}

// floods limits the records of the classes that cost a caller little. Other writes are never left out.
type floods struct {
	limits map[Class]*rpc.Limiter[source]
	write  func(Record)

	mu      sync.Mutex
	skipped map[source]skipped
}

// skipped sums up the calls of a source that have no record.
type skipped struct {
	calls int
	last  Record
}

func newFloods(now func() time.Time, write func(Record)) *floods {
	routine := rpc.NewLimiter[source](routineBurst, routineEvery, now)
	return &floods{write: write, limits: map[Class]*rpc.Limiter[source]{
		Refusals: rpc.NewLimiter[source](refusalBurst, refusalEvery, now), Routine: routine, Keys: routine,
	}}
}

// admit reports whether a record may be written. Otherwise it counts the record.
func (f *floods) admit(r *Record) bool {
	from := source{r.Class, r.Owner, r.Procedure}
	if r.Class == Refusals {
		from.procedure = ""
	}
	if limit := f.limits[r.Class]; limit == nil || limit.Allow(from) {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.skipped == nil {
		f.skipped = make(map[source]skipped)
		time.AfterFunc(sumEvery, f.flush)
	}
	f.skipped[from] = skipped{f.skipped[from].calls + 1, *r}
	return false
}

// flush writes one record for the skipped calls of each source.
func (f *floods) flush() {
	f.mu.Lock()
	all := f.skipped
	f.skipped = nil
	f.mu.Unlock()
	for _, s := range all {
		sum := s.last
		sum.ID, sum.Detail = api.NewID(rand.Reader), fmt.Sprintf("the last of %d calls without a record of their own", s.calls)
		f.write(sum)
	}
}
