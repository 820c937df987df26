package news

import (
	"maps"
	"time"
)

// Saved is a Watch at one moment, for the next leader. Timers run evenly, so it stays valid until one starts,
// pauses or ends.
type Saved struct {
	At     time.Time        `json:"at"`
	Timers map[string]Timer `json:"timers,omitempty"`
	Rest   time.Duration    `json:"rest,omitempty"`
}

// Save returns what the next leader needs, or nil if no timer runs.
func (w Watch) Save() *Saved {
	timers := maps.Clone(w.timers)
	maps.DeleteFunc(timers, func(_ string, t Timer) bool { return t == Timer{} })
	if len(timers) == 0 && w.rest == 0 {
		return nil
	}
	return &Saved{At: w.last.UTC(), Timers: timers, Rest: w.rest}
}

// Outdates reports whether s must replace an earlier value. Both may be nil.
func (s *Saved) Outdates(earlier *Saved) bool {
	if s == nil || earlier == nil {
		return s != earlier
	}
	return s.Rest > earlier.Rest || !maps.EqualFunc(s.Timers, earlier.Timers, func(now, then Timer) bool {
		return now.Holds == then.Holds && (now.Holds || now.Gone >= then.Gone)
	})
}

// Resume returns the timers as if a leader had watched until now, and nothing had changed. s may be nil.
func (s *Saved) Resume(now time.Time, patience time.Duration) Watch {
	// No timer waits so long. The state is from a backup.
	if s == nil || now.Sub(s.At) > 2*max(patience, maxCalm) {
		return Watch{}
	}
	elapsed := max(now.Sub(s.At), 0)
	w := Watch{last: now, timers: make(map[string]Timer), rest: max(s.Rest-elapsed, 0)}
	for key, t := range s.Timers {
		w.timers[key] = t.Next(t.Holds, elapsed, patience)
	}
	return w
}
