package api

import (
	"maps"
	"math"
	"net/netip"
	"time"
)

// Responses counts the responses to requests by host name. Its methods never change a map that they are given.
type Responses struct {
	// Times counts all responses by the time until their headers. A request whose client gave up counts too.
	Times  map[TimeBucket]uint64 `json:"times,omitempty"`
	Errors uint64                `json:"errors,omitempty"` // responses with a 5xx status
	// Refused counts the requests for which the task accepted no connection. Another task may have answered them.
	Refused uint64 `json:"refused,omitempty"`
}

// TimeBucket is a range of response times. Each is 19% wider than the one before. Stored histories depend on the numbers.
type TimeBucket uint8

const (
	// TimeBuckets is the number of buckets. The last one begins at about two minutes, and has all longer times.
	TimeBuckets = 81

	firstBucketEnd     = 125 * time.Microsecond
	bucketsPerDoubling = 4
)

// BucketOf returns the bucket of a response time.
func BucketOf(d time.Duration) TimeBucket {
	doublings := math.Log2(float64(max(d, firstBucketEnd)) / float64(firstBucketEnd))
	return TimeBucket(min(math.Ceil(doublings*bucketsPerDoubling), TimeBuckets-1))
}

// middle is within 10% of each time in the bucket, except in the first and the last bucket.
func (b TimeBucket) middle() time.Duration {
	return time.Duration(float64(firstBucketEnd) * math.Exp2((float64(b)-0.5)/bucketsPerDoubling)).Round(time.Microsecond)
}

// Count returns the number of responses.
func (r Responses) Count() (n uint64) {
	for _, count := range r.Times {
		n += count
	}
	return n
}

// Slower returns the number of responses that took longer than d.
func (r Responses) Slower(d time.Duration) (n uint64) {
	limit := BucketOf(d)
	for b, count := range r.Times {
		if b > limit {
			n += count
		}
	}
	return n
}

// Quantile returns the time within which a share q of the responses came; 0 without responses.
func (r Responses) Quantile(q float64) time.Duration {
	left := q * float64(r.Count())
	for _, b := range SortedKeys(r.Times) {
		if left -= float64(r.Times[b]); left <= 0 {
			return b.middle()
		}
	}
	return 0
}

// Plus returns the sum of both counts.
func (r Responses) Plus(o Responses) Responses {
	sum := Responses{Times: o.Times, Errors: r.Errors + o.Errors, Refused: r.Refused + o.Refused}
	if len(r.Times) > 0 {
		sum.Times = maps.Clone(r.Times)
		for b, n := range o.Times {
			sum.Times[b] += n
		}
	}
	return sum
}

// since returns the increase of a total. A total that has decreased has started again from zero.
func (r Responses) since(before Responses) Responses {
	if r.Errors < before.Errors || r.Refused < before.Refused {
		return r
	}
	for b, n := range before.Times {
		if r.Times[b] < n {
			return r
		}
	}
	more := Responses{Times: make(map[TimeBucket]uint64), Errors: r.Errors - before.Errors, Refused: r.Refused - before.Refused}
	for b, n := range r.Times {
		if n > before.Times[b] {
			more.Times[b] = n - before.Times[b]
		}
	}
	return more
}

// WithResponses returns the usage with the share of errors and the response times.
func (u Usage) WithResponses(r Responses) Usage {
	if n := r.Count(); n > 0 {
		u.Errors, u.Median, u.P99 = min(float64(r.Errors)/float64(n), 1), r.Quantile(0.5), r.Quantile(0.99)
	}
	return u
}

// Responder is a task of a service, as the source of responses.
type Responder struct {
	Service string `json:"service"`        // full name
	Task    TaskID `json:"task,omitempty"` // empty: the request was sent to no task
}

// TaskResponses are the responses of a task, including the 502 and 503 that orch has sent for the task.
type TaskResponses struct {
	Responder
	Responses
}

// ResponsesSince returns the increase between two lists of totals, without the tasks that have none.
func ResponsesSince(before, now []TaskResponses) (more []TaskResponses) {
	was := make(map[Responder]Responses, len(before))
	for _, r := range before {
		was[r.Responder] = r.Responses
	}
	for _, r := range now {
		if r.Responses = r.since(was[r.Responder]); len(r.Times) > 0 || r.Refused > 0 {
			more = append(more, r)
		}
	}
	return more
}

// Connections counts the connections to a task through published ports and virtual IPs.
type Connections struct {
	New uint64 `json:"n,omitempty"`
	// Failed connections were refused by the task, or reset by it before either side had closed them.
	Failed uint64 `json:"f,omitempty"`
}

// ClientTotals count what the clients that entered the cluster at a node have got. Only their increase has a
// meaning: each total may start again from zero.
type ClientTotals struct {
	Responses   []TaskResponses            `json:"responses,omitempty"`
	Connections map[netip.Addr]Connections `json:"connections,omitempty"` // by the address of the task
}

// Verdict says that the new tasks of an update serve clients clearly worse than the old tasks.
type Verdict struct {
	Why string `json:"why"` // with the figures
	// Errors: more requests or connections fail. Otherwise the responses are only slower.
	Errors bool `json:"errors,omitempty"`
	// Unpaired: no old task served at the same time, so the minutes before were the measure. An outage that began
	// after the last old task looks the same.
	Unpaired bool `json:"unpaired,omitempty"`
}

// FailsOnErrors reports whether an update stops if its new tasks fail clearly more clients than the old ones.
func (s *ServiceSpec) FailsOnErrors() bool {
	return !s.IgnoreErrors && s.Update.FailureAction != FailureContinue
}

// FailsClients reports whether the errors of clients have failed the service's unfinished update.
func (s *Service) FailsClients() bool {
	if !s.Spec.FailsOnErrors() || !s.Update.unfinished() {
		return false
	}
	return s.Update.Verdict != nil && s.Update.Verdict.Errors
}

// PausedByErrors reports whether the service's update is paused, and FailsClients. No deploy resumes such an update.
func (s *Service) PausedByErrors() bool { return s.Update.Paused() && s.FailsClients() }
