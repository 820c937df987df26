package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

const (
	// farFrom is the longest round trip that the manual advises.
	farFrom = 50 * time.Millisecond
	// mostFarNamed bounds the nodes in one sentence.
	mostFarNamed = 5
)

// end is a node at one end of a path.
type end struct {
	id   api.NodeID
	name string
}

func compareEnds(a, b end) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.id, b.id)) }

// roundTrips has each known round trip under both of its ends.
type roundTrips map[end]map[end]time.Duration

// measuredRoundTrips takes the shorter of the two ends' results.
func measuredRoundTrips(answers *api.Answers[api.NodeFacts]) roundTrips {
	trips := make(roundTrips)
	for _, a := range answers.Nodes {
		if a.Answer == nil {
			continue
		}
		for _, p := range a.Answer.Peers {
			from, to := end{a.Node, a.Hostname}, end{p.Node, p.Hostname}
			if known := trips[from][to]; p.RoundTrip > 0 && (known == 0 || p.RoundTrip < known) {
				trips.set(from, to, p.RoundTrip)
				trips.set(to, from, p.RoundTrip)
			}
		}
	}
	return trips
}

func (r roundTrips) set(from, to end, trip time.Duration) {
	if r[from] == nil {
		r[from] = make(map[end]time.Duration)
	}
	r[from][to] = trip
}

// nearest returns a node's shortest round trip.
func (r roundTrips) nearest(n end) time.Duration {
	return slices.Min(slices.Collect(maps.Values(r[n])))
}

// distances blames as few nodes as explain all long round trips, with one finding each. Of two nodes with equally many,
// the one that is farther from its nearest neighbour is the distant one.
func distances(all roundTrips) (findings []Finding) {
	far := make(roundTrips)
	for from, trips := range all {
		for to, trip := range trips {
			if trip > farFrom {
				far.set(from, to, trip)
			}
		}
	}
	for len(far) > 0 {
		blamed := slices.MaxFunc(slices.Collect(maps.Keys(far)), func(a, b end) int {
			return cmp.Or(len(far[a])-len(far[b]), cmp.Compare(all.nearest(a), all.nearest(b)), compareEnds(a, b))
		})
		findings = append(findings, distant(blamed, far[blamed]))
		for other := range far[blamed] {
			delete(far[other], blamed)
		}
		delete(far, blamed)
		maps.DeleteFunc(far, func(_ end, trips map[end]time.Duration) bool { return len(trips) == 0 })
	}
	return findings
}

func distant(n end, trips map[end]time.Duration) Finding {
	var texts []string
	for _, other := range slices.SortedFunc(maps.Keys(trips), compareEnds) {
		texts = append(texts, fmt.Sprintf("%d ms to %s", trips[other].Milliseconds(), other.name))
	}
	if len(texts) > mostFarNamed+1 {
		texts = append(texts[:mostFarNamed], fmt.Sprintf("over %d ms to %d more nodes", farFrom.Milliseconds(), len(texts)-mostFarNamed))
	}
	do := fmt.Sprintf("keep the nodes within %d ms of each other: check the route and the load of %[2]s's uplink, or give its place a cluster of its own. "+
		"`orch node drain %[2]s` moves its tasks away", farFrom.Milliseconds(), shell.Word(n.name))
	f := bad(Warn, do, "%s is far away: a round trip takes %s. Near 100 ms, nodes may suspect each other although they are healthy", n.name, enumerate(texts))
	f.Node = n.name
	return f
}
