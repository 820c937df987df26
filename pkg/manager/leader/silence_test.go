package leader

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// hush is a span of seconds in which some nodes neither report nor gossip. The manager is the node "m".
type hush struct {
	nodes    string // one letter each
	from, to float64
	gossips  bool // only the reports pause
}

const forEver = 1000

// silenceRun plays a manager's first two minutes.
type silenceRun struct {
	nodes  string // besides "m"
	lease  time.Duration
	hushes []hush
	// leaderless is the span in which "m" does not lead. With successor, another manager leads after it.
	leaderless hush
	successor  bool
	isolated   bool // while leaderless, gossip says only that it reaches nobody
	drains     map[float64]api.NodeID

	snap    *api.Snapshot
	tracker *Tracker
}

func (h hush) has(second float64) bool { return h.from < second && second < h.to }

func (r *silenceRun) hears(id api.NodeID, second float64) (reports, gossips bool) {
	for _, h := range r.hushes {
		if strings.Contains(h.nodes, string(id)) && h.has(second) {
			return false, h.gossips
		}
	}
	return true, true
}

// replaced returns for each node when the leader first lets go of its tasks, in whole seconds.
func (r *silenceRun) replaced() map[api.NodeID]int {
	states := map[api.NodeID]api.NodeState{}
	for _, id := range "m" + r.nodes {
		states[api.NodeID(id)] = api.NodeReady
	}
	r.snap, r.tracker = cluster(states), NewTracker()
	r.snap.Cluster.LeaseTimeout = max(r.lease, api.DefaultLease)
	got := map[api.NodeID]int{}
	for second := 0.0; second < 120; second += 0.25 {
		r.step(second)
		for id, n := range r.snap.Nodes {
			if _, was := got[id]; !was && n.State == api.NodeDown && !n.IsAwaited() {
				got[id] = int(second)
			}
		}
	}
	return got
}

func (r *silenceRun) step(second float64) {
	now, leads := at(time.Duration(second*float64(time.Second))), !r.leaderless.has(second)
	if r.successor && second == r.leaderless.to {
		r.tracker = NewTracker()
	}
	if id := r.drains[second]; id != "" {
		r.snap.Nodes[id].Availability = api.AvailabilityDrain
	}
	isolated, alive := r.isolated && !leads, map[api.NodeID]bool{}
	for id := range r.snap.Nodes {
		_, gossips := r.hears(id, second)
		alive[id] = gossips || isolated
	}
	r.tracker.Gossiped(alive, now)
	if !leads {
		r.tracker.Resign()
	}
	r.tracker.NoticeSilence(r.snap, Hearing{Self: "m", Isolated: isolated}, now)
	if !leads {
		return
	}
	if !r.tracker.Leads(1) {
		r.tracker.Lead(1, r.snap.Nodes, now)
	}
	for id := range r.snap.Nodes {
		if reports, _ := r.hears(id, second); reports {
			r.tracker.Reported(id, 10, 10, now)
		}
	}
	r.snap = r.snap.With(r.tracker.Leases(r.snap, now))
}

func TestSilenceOfMostNodes(t *testing.T) {
	type seconds = map[api.NodeID]int
	lost := func(nodes string, at float64) hush { return hush{nodes: nodes, from: at, to: forEver} }
	away := func(nodes string, from, to float64) hush { return hush{nodes: nodes, from: from, to: to} }
	for name, tt := range map[string]struct {
		run  silenceRun
		want seconds
	}{
		"one of two":       {silenceRun{nodes: "a", hushes: []hush{lost("a", 10)}}, seconds{"a": 14}},
		"two of five":      {silenceRun{nodes: "abcd", hushes: []hush{lost("ab", 10)}}, seconds{"a": 14, "b": 14}},
		"two of four":      {silenceRun{nodes: "abc", hushes: []hush{lost("ab", 10)}}, seconds{"a": 14, "b": 14}},
		"two of three":     {silenceRun{nodes: "ab", hushes: []hush{lost("ab", 10)}}, seconds{"a": 40, "b": 40}},
		"a hiccup":         {silenceRun{nodes: "abcd", hushes: []hush{away("abcd", 10, 20)}}, seconds{}},
		"only the reports": {silenceRun{nodes: "abcd", hushes: []hush{{"abcd", 10, 20, true}}}, seconds{}},
		"one is late":      {silenceRun{nodes: "abcd", hushes: []hush{away("abc", 10, 20), away("d", 10, 39)}}, seconds{}},
		"one stays away":   {silenceRun{nodes: "abcd", hushes: []hush{away("abc", 10, 20), lost("d", 10)}}, seconds{"d": 40}},
		"the others return within their leases": {
			silenceRun{nodes: "abcd", hushes: []hush{away("abc", 10, 13), away("d", 10, 20)}}, seconds{},
		},
		"within a lease": {
			silenceRun{nodes: "abcd", hushes: []hush{lost("a", 10), lost("b", 11), lost("c", 11.5)}}, seconds{"a": 40, "b": 41, "c": 41},
		},
		"one after the other": {
			silenceRun{nodes: "abcd", hushes: []hush{lost("a", 10), lost("b", 15), lost("c", 20)}}, seconds{"a": 14, "b": 19, "c": 24},
		},
		"those that were down are not among all": {
			silenceRun{nodes: "abcd", hushes: []hush{lost("ab", 10), lost("cd", 50)}}, seconds{"a": 14, "b": 14, "c": 80, "d": 80},
		},
		"those that were down are not silent": {
			silenceRun{nodes: "abcd", hushes: []hush{lost("abc", 10), lost("d", 20)}}, seconds{"a": 40, "b": 40, "c": 40, "d": 24},
		},
		"a loss just after a hiccup": {
			silenceRun{nodes: "abcd", hushes: []hush{away("abcd", 10, 20), lost("a", 22)}}, seconds{"a": 26},
		},
		"most look for another manager, because theirs is lost": {
			silenceRun{nodes: "abcd", hushes: []hush{lost("a", 10), {"bcd", 9.25, 12.5, true}}}, seconds{"a": 14},
		},
		"the same, and a report to the lost manager has to time out first": {
			silenceRun{nodes: "abcd", hushes: []hush{lost("a", 10), {"bcd", 10.75, 14.5, true}}}, seconds{"a": 14},
		},
		"a longer lease": {silenceRun{nodes: "ab", lease: time.Minute, hushes: []hush{lost("ab", 10)}}, seconds{"a": 70, "b": 70}},
		"a drain": {
			silenceRun{nodes: "ab", hushes: []hush{lost("ab", 10)}, drains: map[float64]api.NodeID{20: "a"}}, seconds{"a": 20, "b": 40},
		},
		"the leader is lost": {
			silenceRun{nodes: "ab", hushes: []hush{lost("a", 10), {"b", 10, 13, true}}, leaderless: away("", 1, 10.5)}, seconds{"a": 14},
		},
		"a minority has had the quorum": {
			silenceRun{nodes: "abcd", hushes: []hush{lost("a", 10), away("b", 10, 60)}, leaderless: away("", 10, 60)}, seconds{"a": 63},
		},
		"all were cut off, and two are late": {
			silenceRun{nodes: "abcd", hushes: []hush{away("ab", 10, 60), away("c", 10, 70), lost("d", 10)}, leaderless: away("", 10, 60)},
			seconds{"d": 90},
		},
		"the same, before gossip has given any node up": {
			silenceRun{nodes: "abcd", hushes: []hush{away("abc", 10, 20), away("d", 10, 30)}, leaderless: away("", 10, 20), isolated: true},
			seconds{},
		},
		"another leader goes on with the wait": {
			silenceRun{nodes: "abcd", hushes: []hush{away("ab", 10, 18), away("c", 10, 35), lost("d", 10)}, leaderless: away("", 20, 21), successor: true},
			seconds{"d": 40},
		},
		"the wait ends while there is no leader": {
			silenceRun{nodes: "abcd", hushes: []hush{away("abc", 10, 52), lost("d", 10)}, leaderless: away("", 20, 50), successor: true},
			seconds{"d": 53},
		},
	} {
		if diff := cmp.Diff(tt.want, tt.run.replaced()); diff != "" {
			t.Errorf("%s: the seconds at which tasks are replaced (-want +got):\n%s", name, diff)
		}
	}
}

func TestAwaitedNodesAreDownAtOnce(t *testing.T) {
	snap, tr := cluster(map[api.NodeID]api.NodeState{"a": api.NodeReady, "b": api.NodeReady, "m": api.NodeReady}), NewTracker()
	tr.Lead(1, snap.Nodes, at(0))
	for id := range snap.Nodes {
		tr.Reported(id, 10, 10, at(0))
	}
	tr.Reported("m", 10, 10, at(4*time.Second))
	snap = snap.With(tr.Leases(snap, at(4100*time.Millisecond)))
	if a := snap.Nodes["a"]; a.State != api.NodeDown || !a.AwaitedUntil.Equal(at(api.DaemonPatience)) {
		t.Errorf("a is %s, and awaited until %v", a.State, a.AwaitedUntil)
	}
	tr.Reported("m", 10, 10, at(29*time.Second))
	if next := tr.NextExpiry(snap, at(29*time.Second)); next.Sub(at(api.DaemonPatience)).Abs() > 10*time.Millisecond {
		t.Errorf("the leader wakes at %v", next)
	}
	jumped := snap.With(clockJumped(snap, at(time.Hour), time.Hour))
	if until := jumped.Nodes["a"].AwaitedUntil; !until.Equal(at(time.Hour + api.DaemonPatience)) {
		t.Errorf("after a jump of the clock, a is awaited until %v", until)
	}
}
