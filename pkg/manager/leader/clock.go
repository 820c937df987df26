package leader

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// Times in the state are by the leader's clock. If that clock is set, or a new leader's clock
// differs, the leader shifts these times by the difference. Otherwise a jump would look like
// passed time.

// clocksDiffer is the smallest difference between clocks that is corrected.
const clocksDiffer = time.Second

// clock detects jumps of the wall clock.
type clock struct {
	// read returns the current time and the elapsed time by the monotonic clock.
	read func() (now time.Time, passed time.Duration)

	wall   time.Time
	passed time.Duration
	ahead  time.Duration // of the times in the state
}

func newClock(now func() time.Time) clock {
	began := now()
	return clock{read: func() (time.Time, time.Duration) {
		t := now()
		return t, t.Sub(began)
	}}
}

// look returns the current time and records the wall clock's jump since the last call.
func (c *clock) look() time.Time {
	now, passed := c.read()
	wall := now.Round(0) // without the monotonic clock's reading
	if !c.wall.IsZero() {
		c.jump(wall.Sub(c.wall) - (passed - c.passed))
	}
	c.wall, c.passed = wall, passed
	return now
}

// jump records that the clock has moved by d against the times in the state.
func (c *clock) jump(d time.Duration) {
	if d.Abs() >= clocksDiffer {
		c.ahead += d
	}
}

// followClock corrects the state's times after a jump of the clock. Plans must use the time that it
// returns: the clock may jump again at any moment.
func (l *Loop) followClock(ctx context.Context) (now time.Time, err error) {
	now = l.clock.look()
	d := l.clock.ahead
	if d == 0 {
		return now, nil
	}
	l.log.Warn("the clock has jumped or differs from the previous leader's: correcting all times in the state", "by", d)
	_, err = l.replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		return clockJumped(snap, now, d), nil
	})
	if err == nil {
		l.clock.ahead = 0
	}
	return now, err
}

// clockJumped shifts all times that the leader's plans depend on by d.
func clockJumped(snap *api.Snapshot, now time.Time, d time.Duration) []api.Change {
	changes := orchestrator.ClockJumped(snap, now, d)
	for _, n := range api.Sorted(snap.Nodes) {
		if !n.AwaitedUntil.IsZero() {
			shifted := *n
			shifted.AwaitedUntil = n.AwaitedUntil.Add(d)
			changes = append(changes, api.Change{Node: &shifted})
		}
	}
	if snap.Cluster == nil {
		return changes
	}
	next := *snap.Cluster
	times := []*time.Time{&next.GossipKeySince, &next.GossipStepUntil, &next.TunnelSince}
	if next.Rotation != nil {
		rotation := *next.Rotation
		next.Rotation = &rotation
		times = append(times, &rotation.Until)
		if rotation.Urgency != nil {
			urgency := *rotation.Urgency
			rotation.Urgency = &urgency
			times = append(times, &urgency.WorkersUntil)
		}
	}
	for _, at := range times {
		if !at.IsZero() {
			*at = at.Add(d)
		}
	}
	return append(changes, api.Change{Cluster: &next})
}
