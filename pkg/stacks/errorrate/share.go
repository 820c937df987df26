package errorrate

import (
	"fmt"
	"math"

	"github.com/orch-dev/orch/pkg/plan/overview"
)

// share is the number of bad requests or connections among all.
type share struct{ bad, of float64 }

// newShare allows for counters that were read a moment apart.
func newShare(bad, of uint64) share { return share{float64(bad), float64(max(bad, of))} }

func (s share) plus(o share) share { return share{s.bad + o.bad, s.of + o.of} }

func (s share) value() float64 { return s.bad / max(s.of, 1) }

func (s share) String() string {
	return fmt.Sprintf("%s (%.0f of %.0f)", overview.Percent(s.value()), s.bad, s.of)
}

// measure says which clients of an outcome have fared badly.
type measure func(outcome) share

func serverErrors(o outcome) share { return newShare(o.Errors, o.Count()) }

func refusedRequests(o outcome) share { return newShare(o.Refused, o.Refused+o.Count()) }

func failedConnections(o outcome) share { return newShare(o.connections.Failed, o.connections.New) }

// comparison is the Cochran-Mantel-Haenszel test: it compares new and old tasks within each period, and adds up the
// differences. Plain sums would mislead. Traffic shifts to the new tasks during an update, so a database that fails
// halfway would fail a larger share of their requests.
type comparison struct {
	new, old share
	expected float64 // bad ones among new.of, if the new tasks were like the old ones in each period

	excess, variance float64
}

// add adds a period. It needs clients of both sides.
func (c *comparison) add(next, old share) {
	if next.of == 0 || old.of == 0 {
		return
	}
	both := next.plus(old)
	c.new, c.old, c.expected = c.new.plus(next), c.old.plus(old), c.expected+next.of*old.value()
	c.excess += next.bad - next.of*both.value()
	c.variance += next.of * old.of * both.value() * (1 - both.value()) / (both.of - 1)
}

// usual is the share of bad ones that the new tasks would have if they were like the old ones.
func (c *comparison) usual() float64 { return c.expected / max(c.new.of, 1) }

// rise is how much larger the new tasks' share of bad ones is than usual.
func (c *comparison) rise() float64 { return c.new.value() - c.usual() }

// score is the new tasks' excess of bad ones, in standard deviations. Half a client is taken off, because the normal
// distribution understates the chance of small counts.
func (c *comparison) score() float64 {
	if c.variance == 0 {
		return 0
	}
	return (c.excess - 0.5) / math.Sqrt(c.variance)
}
