// Package pace spaces out the messages of streams that follow the state.
package pace

import (
	"time"
)

// Each update of the state costs every node a new network plan, and the leader a report of every node.
// So a long series of changes is sent in fewer and larger updates, the more nodes there are.
const (
	// Shortest is the shortest pause between two updates. Changes during a pause are sent as one
	// update.
	Shortest = 10 * time.Millisecond
	// streamBurst updates may follow each other with the shortest pause.
	streamBurst = 20
	// After a burst, the pause is Shortest for each node, but at most longestRest. An agent leaves a
	// manager that is a second behind.
	longestRest = 250 * time.Millisecond
)

// Pace spaces the updates of one stream. The zero value is ready for a burst.
type Pace struct{ due time.Time }

// Rest returns the pause after an update that was sent now, in a cluster of this many nodes.
func (p *Pace) Rest(now time.Time, nodes int) time.Duration {
	interval := min(time.Duration(nodes)*Shortest, longestRest)
	if earliest := now.Add(-streamBurst * interval); p.due.Before(earliest) {
		p.due = earliest
	}
	p.due = p.due.Add(interval)
	return max(Shortest, min(p.due.Sub(now), interval))
}
