package errorrate

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	// memory is how long rounds are kept, except during an update.
	memory = 5 * time.Minute
	// maxRounds limits the rounds with old tasks that an update keeps, and likewise its other rounds.
	maxRounds = 600
)

// outcome is what some clients have got.
type outcome struct {
	api.Responses
	connections api.Connections
}

func (o outcome) plus(other outcome) outcome {
	a, b := o.connections, other.connections
	return outcome{o.Plus(other.Responses), api.Connections{New: a.New + b.New, Failed: a.Failed + b.Failed}}
}

// round has the outcomes of a service's tasks between two answers of the nodes, by Task.SpecVersion.
type round struct {
	begin, end time.Time
	versions   map[api.Index]outcome
}

// of returns the sum of some versions.
func (r round) of(include func(api.Index) bool) (sum outcome) {
	for version, o := range r.versions {
		if include(version) {
			sum = sum.plus(o)
		}
	}
	return sum
}

// ledger is a manager's memory of what clients have got. It reads no clock. Its zero value is empty.
type ledger struct {
	added wait.Signal // after each round

	mu      sync.Mutex
	latest  time.Time                        // the end of the latest round
	totals  map[api.NodeID]*api.ClientTotals // the latest answers
	holders map[netip.Addr]*api.Task         // of the addresses, at the latest round
	rounds  map[api.ServiceID][]round        // oldest first; only those with clients
	broken  map[api.ServiceID][]api.Index    // the versions that ran when the service was last found broken
	watches map[api.ServiceID]stopwatch      // only on the leader
}

// add records a round. A node's first answer only sets its starting point.
func (l *ledger) add(snap *api.Snapshot, answers map[api.NodeID]*api.ClientTotals, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.totals == nil {
		l.totals, l.rounds = make(map[api.NodeID]*api.ClientTotals), make(map[api.ServiceID][]round)
		l.watches = make(map[api.ServiceID]stopwatch)
	}
	for id, versions := range l.increase(snap, answers) {
		l.rounds[id] = append(l.rounds[id], round{l.latest, now, versions})
	}
	l.latest = now
	maps.Copy(l.totals, answers)
	maps.DeleteFunc(l.totals, func(id api.NodeID, _ *api.ClientTotals) bool { return snap.Nodes[id] == nil })

	running := runningVersions(snap)
	broken := make(map[api.ServiceID][]api.Index)
	for id, rounds := range l.rounds {
		if l.rounds[id] = kept(snap.Services[id], rounds, now); len(l.rounds[id]) == 0 {
			delete(l.rounds, id)
			delete(l.watches, id)
		} else if l.whyBroken(id, running[id]) != "" {
			broken[id] = running[id]
		}
	}
	l.broken = broken
}

// increase returns the outcomes since the nodes' last answers, by service and version. It leaves out requests that
// reached no task: they say nothing about a version, and a service without tasks is a problem already.
func (l *ledger) increase(snap *api.Snapshot, answers map[api.NodeID]*api.ClientTotals) map[api.ServiceID]map[api.Index]outcome {
	all := make(map[api.ServiceID]map[api.Index]outcome)
	count := func(t *api.Task, o outcome) {
		if t == nil {
			return
		}
		if all[t.ServiceID] == nil {
			all[t.ServiceID] = make(map[api.Index]outcome)
		}
		all[t.ServiceID][t.SpecVersion] = all[t.ServiceID][t.SpecVersion].plus(o)
	}
	holders := holdersOf(snap)
	for node, now := range answers {
		before := l.totals[node]
		if before == nil {
			continue
		}
		for _, r := range api.ResponsesSince(before.Responses, now.Responses) {
			count(snap.Tasks[r.Task], outcome{Responses: r.Responses})
		}
		for addr, c := range now.Connections {
			holder, previous := holders[addr], l.holders[addr]
			if holder == nil || previous != nil && previous.ID != holder.ID {
				continue // the counts may be those of the previous task
			}
			if was := before.Connections[addr]; c.New >= was.New && c.Failed >= was.Failed {
				c = api.Connections{New: c.New - was.New, Failed: c.Failed - was.Failed}
			}
			if c != (api.Connections{}) {
				count(holder, outcome{connections: c})
			}
		}
	}
	l.holders = holders
	return all
}

func holdersOf(snap *api.Snapshot) map[netip.Addr]*api.Task {
	holders := make(map[netip.Addr]*api.Task)
	for _, t := range snap.Tasks {
		if t.HasAddress() {
			holders[t.Endpoint.Addr] = t
		}
	}
	return holders
}

// runningVersions returns the spec versions of each service's running tasks. Stopping tasks do not count.
func runningVersions(snap *api.Snapshot) map[api.ServiceID][]api.Index {
	running := make(map[api.ServiceID][]api.Index)
	for _, t := range snap.Tasks {
		if t.IsUp() && !slices.Contains(running[t.ServiceID], t.SpecVersion) {
			running[t.ServiceID] = append(running[t.ServiceID], t.SpecVersion)
		}
	}
	return running
}

// kept returns the rounds that are still needed. An update keeps those of its old tasks, however long it takes.
func kept(svc *api.Service, rounds []round, now time.Time) []round {
	if svc == nil {
		return nil
	}
	if !svc.Update.Running() && !svc.Update.Paused() {
		return slices.DeleteFunc(rounds, func(r round) bool { return now.Sub(r.end) > memory })
	}
	var newest []round
	counts := make(map[bool]int)
	for _, r := range slices.Backward(rounds) {
		_, hasNew := r.versions[svc.SpecVersion]
		hasOld := !hasNew || len(r.versions) > 1
		if counts[hasOld]++; counts[hasOld] <= maxRounds {
			newest = append(newest, r)
		}
	}
	slices.Reverse(newest)
	return newest
}
