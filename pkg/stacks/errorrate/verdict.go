package errorrate

import (
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

const (
	// The new tasks are clearly worse if all of this holds:
	minClients = 10   // they had this many requests or connections,
	minBad     = 5    // this many were bad,
	minRise    = 0.02 // and the share of bad ones has risen by this much. It has also doubled, or risen by largeRise.
	largeRise  = 0.25
	// The comparison's score must also reach one of these. Beside the many clients of the minutes before, the score
	// of a few unpaired clients is less like a normal distribution.
	pairedScore   = 4
	unpairedScore = 5

	// A response is slow if it takes slowFactor times the old tasks' median, and at least slowBy longer.
	slowFactor = 2
	slowBy     = 100 * time.Millisecond

	// The old tasks' last lastClients show that an outage had begun, if their share of bad ones has risen by outageRise.
	// That also takes outageScore, unless the new tasks have served beside them.
	lastClients = 20
	outageRise  = 0.1
	outageScore = 2
)

// judged reports whether a service's update may still get a verdict, or a graver one. A rollback gets none, because
// nothing could follow from it. The same goes for the services that the cluster owns.
func judged(svc *api.Service) bool {
	u := svc.Update
	return u.Running() && !u.IsRollback() && svc.Editable() == nil && (u.Verdict == nil || !u.Verdict.Errors)
}

// judgements returns the services whose updates have a new verdict, or begin or cease to await clients. All live
// nodes have the index acked.
func (l *ledger) judgements(snap *api.Snapshot, acked api.Index, now time.Time) (changes []api.Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, svc := range api.Sorted(snap.Services) {
		if !judged(svc) {
			continue
		}
		update := *svc.Update
		periods := periodsOf(svc, l.rounds[svc.ID])
		if v := verdict(periods); v != nil && (update.Verdict == nil || v.Errors) {
			update.Verdict = v
		}
		next := *svc
		next.Update = &update
		update.AwaitsClients = l.awaitsClients(snap, &next, periods, acked, now)
		if update != *svc.Update {
			changes = append(changes, api.Change{Service: &next})
		}
	}
	return changes
}

// period is a round, from the view of an update.
type period struct{ new, old outcome }

// periodsOf leaves out the new tasks' outcomes from before the update was resumed, with the round that had begun by then.
func periodsOf(svc *api.Service, rounds []round) []period {
	isResumed := !svc.Update.Since.Equal(svc.Update.StartedAt)
	periods := make([]period, len(rounds))
	for i, r := range rounds {
		periods[i].old = r.of(func(v api.Index) bool { return v < svc.SpecVersion })
		if r.end.After(svc.Update.Since) && (!isResumed || !r.begin.Before(svc.Update.Since)) {
			periods[i].new = r.versions[svc.SpecVersion]
		}
	}
	return periods
}

// failures are the ways in which a client can fail.
var failures = []struct {
	measure
	what string
}{
	{serverErrors, "5xx responses"}, {refusedRequests, "refused requests"}, {failedConnections, "refused or reset connections"},
}

// verdict returns nil unless the new tasks are clearly worse than the old ones.
func verdict(periods []period) *api.Verdict {
	var found *api.Verdict
	for _, kind := range failures {
		why := func(c comparison) string {
			return fmt.Sprintf("the new tasks fail more clients: %s are %v, against %v of the old tasks", kind.what, c.new, c.old)
		}
		paired, unpaired := compare(periods, kind.measure)
		if paired.clearlyWorse(pairedScore) {
			return &api.Verdict{Errors: true, Why: why(paired)}
		}
		if found == nil && unpaired.clearlyWorse(unpairedScore) {
			found = &api.Verdict{Errors: true, Unpaired: true, Why: why(unpaired)}
		}
	}
	if found != nil {
		return found
	}
	return verdictOnTimes(periods)
}

// verdictOnTimes returns nil unless most responses of the new tasks are clearly slower.
func verdictOnTimes(periods []period) *api.Verdict {
	var next, old api.Responses
	for _, p := range periods {
		next, old = next.Plus(p.new.Responses), old.Plus(p.old.Responses)
	}
	usual := old.Quantile(0.5)
	slow := func(o outcome) share { return newShare(o.Slower(max(slowFactor*usual, usual+slowBy)), o.Count()) }
	isSlower := func(c comparison) bool { return c.clearlyWorse(pairedScore) && c.new.value() > 0.5 }
	if paired, unpaired := compare(periods, slow); !isSlower(paired) && !isSlower(unpaired) {
		return nil
	}
	times := func(r api.Responses) string {
		return fmt.Sprintf("median %s, p99 %s (%d requests)", overview.ResponseTime(r.Quantile(0.5)), overview.ResponseTime(r.Quantile(0.99)), r.Count())
	}
	return &api.Verdict{Why: fmt.Sprintf("the new tasks respond more slowly: %s, against %s of the old tasks", times(next), times(old))}
}

// compare pairs the new tasks' clients with the old tasks' clients of the same period, or else of the next period that
// has any. The clients after the old tasks' last one are unpaired. They are compared with all clients of the old tasks,
// such as those of the minutes before the update, unless an outage had begun.
func compare(periods []period, m measure) (paired, unpaired comparison) {
	var rest, allOld share
	var olds []share
	var bothFailed share // all clients of the old tasks' last period, if both versions failed some
	for _, p := range periods {
		rest = rest.plus(m(p.new))
		old := m(p.old)
		if old.of == 0 {
			continue
		}
		paired.add(rest, old)
		bothFailed = share{}
		if rest.bad > 0 && old.bad > 0 {
			bothFailed = rest.plus(old)
		}
		rest = share{}
		allOld = allOld.plus(old)
		olds = append(olds, old)
	}
	failedTogether := bothFailed.value()-allOld.value() >= outageRise
	if rest.of == 0 || failedTogether || endsInOutage(olds, allOld, paired.new.of > 0) {
		return paired, comparison{}
	}
	unpaired.add(rest, allOld)
	unpaired.expected = rest.of * worstEnding(olds, allOld)
	return paired, unpaired
}

// endsInOutage reports whether the old tasks' last clients fared worse than the earlier ones. Then something that both
// versions need has failed, and the good minutes before are no measure for the new tasks. If those have served beside
// the old tasks, a single failure is enough: it may be all that the last old task saw of the outage.
func endsInOutage(olds []share, all share, servedBeside bool) bool {
	var last share
	for _, s := range slices.Backward(olds) {
		last = last.plus(s)
		var c comparison
		c.add(last, share{all.bad - last.bad, all.of - last.of})
		if c.rise() >= outageRise && (servedBeside || c.score() >= outageScore) {
			return true
		}
		if last.of >= lastClients {
			break
		}
	}
	return false
}

// worstEnding returns the largest share of bad ones that the old tasks had from some period on, in at least lastClients.
// So errors that began a minute ago are not diluted by the minutes before.
func worstEnding(olds []share, all share) float64 {
	worst := all.value()
	var last share
	for _, s := range slices.Backward(olds) {
		last = last.plus(s)
		if last.of >= lastClients {
			worst = max(worst, last.value())
		}
	}
	return worst
}

func (c *comparison) clearlyWorse(minScore float64) bool {
	if c.new.of < minClients || c.new.bad < minBad || c.score() < minScore {
		return false
	}
	hasDoubled := c.rise() >= max(minRise, c.usual())
	return hasDoubled || c.rise() >= largeRise
}
