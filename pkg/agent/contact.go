package agent

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// leaderPatience is how long reports must fail until the node acts without a leader. An election,
// or the switch to another manager, takes less time.
const leaderPatience = 3 * time.Second

// contact is the outcome of the latest reports.
//
// A leader that has lost its quorum still answers plain reports until it notices the loss. So a node
// that depends on the answer asks for api.ReadConsistent, and the leader first commits an entry.
type contact struct {
	answered  time.Time // when the last report that a leader answered was sent
	confirmed time.Time // the same, for reports that asked for a quorum
	doubted   time.Time // the last call of awaitContact
	failing   time.Time // when the first unanswered report since the last answer was sent; zero: none
	lost      bool      // reports have failed for leaderPatience
}

// read returns what the next report asks of the leader.
func (c contact) read() api.Read {
	if c.confirmed.Before(c.doubted) {
		return api.ReadConsistent
	}
	return api.ReadLeased
}

// afterAnswer returns the contact after a leader has answered a report.
func (c contact) afterAnswer(sent time.Time, read api.Read) contact {
	c.answered, c.failing, c.lost = sent, time.Time{}, false
	if read == api.ReadConsistent {
		c.confirmed = sent
	}
	return c
}

// afterFailure returns the contact after a report that no leader has answered.
func (c contact) afterFailure(sent, now time.Time) contact {
	if c.failing.IsZero() {
		c.failing = sent
	}
	c.lost = now.Sub(c.failing) >= leaderPatience
	return c
}

// Leaderless reports whether no leader has answered this node for some seconds, or since its start.
func (a *Agent) Leaderless() bool {
	c, _ := a.contact.Get()
	return c.lost || c.answered.IsZero()
}

// awaitContact reports whether the leader is lost. Unless that is known, it sends a report and waits
// for the outcome: the leader, or its quorum, may have failed since the last one.
func (a *Agent) awaitContact(ctx context.Context) (lost bool, err error) {
	var asked time.Time
	a.contact.Update(func(c contact) contact {
		asked = a.Now()
		c.doubted = asked
		return c
	})
	a.reports.news.send()
	c, err := a.contact.Await(ctx, func(c contact) bool { return c.lost || !c.confirmed.Before(asked) })
	return c.lost, err
}
