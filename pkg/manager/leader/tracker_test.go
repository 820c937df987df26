package leader

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

var t0 = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

var comparable = cmpopts.EquateComparable(netip.Addr{})

func at(d time.Duration) time.Time { return t0.Add(d) }

// cluster returns a snapshot with these nodes at index 10.
func cluster(nodes map[api.NodeID]api.NodeState) *api.Snapshot {
	snap := &api.Snapshot{Index: 10, Cluster: &api.Cluster{LeaseTimeout: 4 * time.Second}, Nodes: make(map[api.NodeID]*api.Node)}
	for id, state := range nodes {
		snap.Nodes[id] = &api.Node{ID: id, State: state}
	}
	return snap
}

// gossiped calls Gossiped as often as a running manager does, between two times.
func gossiped(tr *Tracker, alive map[api.NodeID]bool, from, to time.Duration) {
	for ; from <= to; from += 250 * time.Millisecond {
		tr.Gossiped(alive, at(from))
	}
}

func TestAcked(t *testing.T) {
	ready := map[api.NodeID]api.NodeState{"a": api.NodeReady, "b": api.NodeReady}
	tests := []struct {
		name   string
		nodes  map[api.NodeID]api.NodeState
		report func(*Tracker)
		now    time.Duration
		want   api.Index
	}{
		{"the lowest index counts", ready, func(tr *Tracker) {
			tr.Reported("a", 10, 10, at(0))
			tr.Reported("b", 7, 10, at(0))
		}, time.Second, 7},
		{"the cluster waits for a node that has not reported", ready, func(tr *Tracker) {
			tr.Reported("a", 10, 10, at(0))
		}, time.Second, 0},
		{"not for a silent node", ready, func(tr *Tracker) {
			tr.Reported("b", 7, 10, at(0))
			tr.Reported("a", 10, 10, at(2500*time.Millisecond))
		}, 2600 * time.Millisecond, 10},
		{"not forever for a node without progress", ready, func(tr *Tracker) {
			for i := range 12 {
				tr.Reported("a", 10, 10, at(time.Duration(i)*500*time.Millisecond))
				tr.Reported("b", 7, 10, at(time.Duration(i)*500*time.Millisecond))
			}
		}, 5600 * time.Millisecond, 10},
		{"not forever for a node that goes back and forth", ready, func(tr *Tracker) {
			for i := range 70 {
				tr.Reported("a", 10, 10, at(time.Duration(i)*time.Second))
				tr.Reported("b", api.Index(6+i%2), 10, at(time.Duration(i)*time.Second))
			}
		}, 69 * time.Second, 10},
		{"not forever for a node that returns again and again", ready, func(tr *Tracker) {
			for i := range 24 {
				tr.Reported("a", 10, 10, at(time.Duration(i)*3*time.Second))
				tr.Reported("b", 7, 10, at(time.Duration(i)*3*time.Second))
			}
		}, 69 * time.Second, 10},
		{"for a node that is always a little behind", ready, func(tr *Tracker) {
			for i := range api.Index(66) {
				tr.Reported("a", 100, 100, at(time.Duration(i)*time.Second))
				tr.Reported("b", i/8, i/8+2, at(time.Duration(i)*time.Second))
			}
		}, 65 * time.Second, 8},
		{"for a node that is alive by gossip alone", ready, func(tr *Tracker) {
			tr.Reported("b", 7, 10, at(0))
			tr.Reported("a", 10, 10, at(2500*time.Millisecond))
			tr.Gossiped(map[api.NodeID]bool{"b": true}, at(2500*time.Millisecond))
		}, 2600 * time.Millisecond, 7},
		{"again for a node that returns", ready, func(tr *Tracker) {
			tr.Reported("b", 7, 10, at(0))
			tr.Reported("a", 10, 10, at(time.Minute))
			tr.Reported("b", 7, 10, at(time.Minute))
		}, 61 * time.Second, 7},
		{"unknown to a manager that does not lead", ready, func(tr *Tracker) {
			tr.Reported("a", 10, 10, at(0))
			tr.Reported("b", 10, 10, at(0))
			tr.Resign()
		}, time.Second, 0},
		{"not for a node that is down", map[api.NodeID]api.NodeState{"a": api.NodeReady, "b": api.NodeDown}, func(tr *Tracker) {
			tr.Reported("a", 9, 10, at(0))
		}, time.Second, 9},
		{"an idle node makes progress", ready, func(tr *Tracker) {
			for i := range 20 {
				tr.Reported("a", 9, 9, at(time.Duration(i)*time.Second))
				tr.Reported("b", 10, 10, at(time.Duration(i)*time.Second))
			}
		}, 19500 * time.Millisecond, 9},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tr := NewTracker()
			snap := cluster(tt.nodes)
			tr.Lead(1, snap.Nodes, at(0))
			tt.report(tr)
			if got := tr.Acked(snap, at(tt.now)); got != tt.want {
				t.Errorf("acked %d, want %d", got, tt.want)
			}
		})
	}
}

func TestLeases(t *testing.T) {
	tests := []struct {
		name   string
		before api.NodeState
		report func(*Tracker)
		now    time.Duration
		want   api.NodeState // "": no change
	}{
		{"within the lease", api.NodeReady, func(tr *Tracker) { tr.Reported("a", 5, 10, at(time.Second)) }, 5 * time.Second, ""},
		{"after the lease", api.NodeReady, func(tr *Tracker) { tr.Reported("a", 5, 10, at(time.Second)) }, 5*time.Second + time.Millisecond, api.NodeDown},
		{"a report after the lease", api.NodeDown, func(tr *Tracker) { tr.Reported("a", 5, 10, at(time.Minute)) }, time.Minute, api.NodeReady},
		{"gossip does not replace a report", api.NodeDown, func(tr *Tracker) { tr.Gossiped(map[api.NodeID]bool{"a": true}, at(time.Minute)) }, time.Minute, ""},
		{"gossip extends no lease", api.NodeReady, func(tr *Tracker) { tr.Gossiped(map[api.NodeID]bool{"a": true}, at(time.Minute)) }, time.Minute, api.NodeDown},
		{"gossip does not replace another report", api.NodeDown, func(tr *Tracker) {
			tr.Reported("a", 5, 10, at(0))
			tr.Gossiped(map[api.NodeID]bool{"a": true}, at(time.Minute))
		}, time.Minute, ""},
		{"gossip of a death", api.NodeReady, func(tr *Tracker) { tr.Gossiped(map[api.NodeID]bool{"a": false}, at(time.Minute)) }, time.Minute, api.NodeDown},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tr := NewTracker()
			snap := cluster(map[api.NodeID]api.NodeState{"a": tt.before})
			tr.Lead(1, snap.Nodes, at(0))
			tt.report(tr)
			var want []api.Change
			if tt.want != "" {
				want = []api.Change{{Node: &api.Node{ID: "a", State: tt.want, Rebalance: tt.want == api.NodeReady}}}
			}
			if tt.want == api.NodeDown {
				want[0].Node.Absence = api.AbsenceMachine
			}
			if diff := cmp.Diff(want, tr.Leases(snap, at(tt.now)), comparable); diff != "" {
				t.Errorf("changes (-want +got):\n%s", diff)
			}
		})
	}
}

// The lease of a lost leader starts with its last contact by Raft, even if gossip considered it
// alive for longer.
func TestLeaseOfLostLeader(t *testing.T) {
	tr := NewTracker()
	snap := cluster(map[api.NodeID]api.NodeState{"dead": api.NodeReady, "other": api.NodeReady})
	tr.Gossiped(map[api.NodeID]bool{"dead": true, "other": true}, at(800*time.Millisecond))
	tr.LeaderHeard("dead", at(100*time.Millisecond))
	tr.LeaderHeard("nobody", at(0))
	tr.Lead(1, snap.Nodes, at(900*time.Millisecond))
	gossiped(tr, map[api.NodeID]bool{"dead": true, "other": true}, time.Second, 4*time.Second)
	tr.Reported("other", 10, 10, at(4*time.Second))
	want := []api.Change{{Node: &api.Node{ID: "dead", State: api.NodeDown, Absence: api.AbsenceMachine}}}
	if diff := cmp.Diff(want, tr.Leases(snap, at(4101*time.Millisecond)), comparable); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}
}

// A new leader knows from gossip how long a node has been silent. The node does not get a new
// lease.
func TestLeaseAtNewLeader(t *testing.T) {
	tr := NewTracker()
	snap := cluster(map[api.NodeID]api.NodeState{"dead": api.NodeReady, "unknown": api.NodeReady, "a": api.NodeReady, "b": api.NodeReady})
	tr.Gossiped(map[api.NodeID]bool{"dead": true}, at(0))
	gossiped(tr, map[api.NodeID]bool{"dead": false}, 250*time.Millisecond, time.Second)
	tr.Lead(1, snap.Nodes, at(time.Second))
	gossiped(tr, map[api.NodeID]bool{"dead": false}, time.Second, 4500*time.Millisecond)
	tr.Reported("a", 10, 10, at(4*time.Second))
	tr.Reported("b", 10, 10, at(4*time.Second))
	want := []api.Change{{Node: &api.Node{ID: "dead", State: api.NodeDown, Absence: api.AbsenceMachine}}}
	if diff := cmp.Diff(want, tr.Leases(snap, at(4500*time.Millisecond)), comparable); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}
	if got, want := tr.NextExpiry(snap, at(4500*time.Millisecond)), at(4*time.Second+time.Millisecond); !got.Equal(want) {
		t.Errorf("next expiry %v, want %v", got.Sub(t0), want.Sub(t0))
	}
}

// A node may be lost to gossip but have reported to the previous leader all the time. It gets time
// to report to the new leader.
func TestFirstReport(t *testing.T) {
	tr := NewTracker()
	snap := cluster(map[api.NodeID]api.NodeState{"reports": api.NodeReady, "dead": api.NodeReady})
	tr.Gossiped(map[api.NodeID]bool{"reports": true, "dead": true}, at(0))
	gossiped(tr, nil, 250*time.Millisecond, time.Minute)
	tr.Lead(1, snap.Nodes, at(time.Minute))
	for _, after := range []time.Duration{0, firstReport} {
		gossiped(tr, nil, time.Minute, time.Minute+after)
		if changes := tr.Leases(snap, at(time.Minute+after)); changes != nil {
			t.Errorf("%v after the start of the term: %v", after, changes)
		}
	}
	tr.Reported("reports", 5, 10, at(time.Minute+firstReport))
	want := []api.Change{{Node: &api.Node{ID: "dead", State: api.NodeDown, Absence: api.AbsenceMachine}}}
	if diff := cmp.Diff(want, tr.Leases(snap, at(time.Minute+firstReport+time.Millisecond)), comparable); diff != "" {
		t.Errorf("after that (-want +got):\n%s", diff)
	}
}

// Nodes without contact to this process may not know its address. They get a longer lease until
// their first report, even if they are alive by gossip.
func TestLeaseWithoutContact(t *testing.T) {
	tr := NewTracker()
	snap := cluster(map[api.NodeID]api.NodeState{"reports": api.NodeReady, "absent": api.NodeReady})
	tr.Lead(1, snap.Nodes, at(0))
	gossiped(tr, map[api.NodeID]bool{"reports": true, "absent": true}, time.Second, unheardLease)
	if changes := tr.Leases(snap, at(unheardLease)); changes != nil {
		t.Errorf("within %v: %v", unheardLease, changes)
	}
	tr.Reported("reports", 5, 10, at(10*time.Second))
	if got, want := tr.NextExpiry(snap, at(13*time.Second)), at(14*time.Second+time.Millisecond); !got.Equal(want) {
		t.Errorf("next expiry %v, want %v", got.Sub(t0), want.Sub(t0))
	}
	down := func(id api.NodeID) api.Change {
		return api.Change{Node: &api.Node{ID: id, State: api.NodeDown, Absence: api.AbsenceMachine}}
	}
	for after, want := range map[time.Duration][]api.Change{
		14*time.Second + time.Millisecond: {down("reports")},
		unheardLease + time.Millisecond:   {down("absent"), down("reports")},
	} {
		if diff := cmp.Diff(want, tr.Leases(snap, at(after)), comparable); diff != "" {
			t.Errorf("after %v (-want +got):\n%s", after, diff)
		}
	}
}

// A manager that is alone after a recovery forgets earlier contacts. These nodes may be busy trying
// the lost managers.
func TestLeaseAfterForget(t *testing.T) {
	tr := NewTracker()
	snap := cluster(map[api.NodeID]api.NodeState{"a": api.NodeReady})
	tr.Reported("a", 5, 10, at(0))
	tr.Forget()
	tr.Reported("a", 5, 10, at(2*time.Second)) // gets the answer that there is no leader
	tr.Lead(1, snap.Nodes, at(3*time.Second))
	if changes := tr.Leases(snap, at(3*time.Second+unheardLease)); changes != nil {
		t.Errorf("within %v: %v", unheardLease, changes)
	}
	if changes := tr.Leases(snap, at(3*time.Second+unheardLease+time.Millisecond)); len(changes) != 1 {
		t.Errorf("after the lease: %v", changes)
	}
}

// The leader must plan again when the wait for a node ends.
func TestNextExpiry(t *testing.T) {
	tests := []struct {
		name   string
		report func(*Tracker)
		now    time.Duration // after t0, like want
		want   time.Duration
	}{
		{"a lease", func(tr *Tracker) { tr.Reported("a", 10, 10, at(time.Second)) }, 2 * time.Second, 5 * time.Second},
		{"a silent node that is behind", func(tr *Tracker) { tr.Reported("a", 9, 10, at(time.Second)) }, 2 * time.Second, 3 * time.Second},
		{"a node without progress", func(tr *Tracker) {
			for i := range 5 {
				tr.Reported("a", 9, 10, at(time.Duration(i)*time.Second))
			}
		}, 4 * time.Second, 5 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tr := NewTracker()
			snap := cluster(map[api.NodeID]api.NodeState{"a": api.NodeReady})
			tr.Lead(1, snap.Nodes, at(0))
			tt.report(tr)
			if got, want := tr.NextExpiry(snap, at(tt.now)), at(tt.want+time.Millisecond); !got.Equal(want) {
				t.Errorf("%v, want %v", got.Sub(t0), want.Sub(t0))
			}
		})
	}
}

func TestReportsWakeTheLeader(t *testing.T) {
	tr := NewTracker()
	woken := func(report func()) bool {
		changed := tr.Changed()
		report()
		select {
		case <-changed:
			return true
		default:
			return false
		}
	}
	if !woken(func() { tr.Reported("a", 1, 2, at(0)) }) {
		t.Error("not woken by the first report")
	}
	if woken(func() { tr.Reported("a", 1, 2, at(time.Second)) }) {
		t.Error("woken by a heartbeat")
	}
	if !woken(func() { tr.Reported("a", 2, 2, at(2*time.Second)) }) {
		t.Error("not woken by an acknowledgement")
	}
	if !woken(func() { tr.Reported("a", 2, 2, at(time.Minute)) }) {
		t.Error("not woken by a returned node")
	}
}

// A lost node counts as fenced after the wait, even if it last reported to another leader.
func TestFenced(t *testing.T) {
	const wait = 15 * time.Second
	tests := []struct {
		name   string
		report func(*Tracker)
		fenced time.Duration // from t0; 0: never
	}{
		{"from the last report", func(tr *Tracker) { tr.Lead(1, nil, at(0)); tr.Reported("a", 1, 1, at(3*time.Second)) }, 3*time.Second + wait},
		{"gossip does not extend it", func(tr *Tracker) {
			tr.Lead(1, nil, at(0))
			tr.Reported("a", 1, 1, at(3*time.Second))
			tr.Gossiped(map[api.NodeID]bool{"a": true}, at(4*time.Second))
		}, 3*time.Second + wait},
		{"from the start of the term, after another leader", func(tr *Tracker) {
			tr.Gossiped(map[api.NodeID]bool{"a": true}, at(0))
			tr.Lead(1, nil, at(20*time.Second))
		}, 20*time.Second + wait},
		{"from the start of the term, after an earlier own term", func(tr *Tracker) {
			tr.Lead(1, nil, at(0))
			tr.Reported("a", 1, 1, at(time.Second))
			tr.Resign()
			tr.Lead(1, nil, at(9*time.Second))
		}, 9*time.Second + wait},
		{"unknown to a manager that does not lead", func(tr *Tracker) {
			tr.Lead(1, nil, at(0))
			tr.Reported("a", 1, 1, at(time.Second))
			tr.Resign()
		}, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tr := NewTracker()
			tt.report(tr)
			if tr.Fenced("a", wait, at(tt.fenced)) {
				t.Error("too early")
			}
			if got := tr.Fenced("a", wait, at(tt.fenced+time.Hour)); got != (tt.fenced > 0) {
				t.Errorf("an hour later: %v", got)
			}
			if tt.fenced > 0 && !tr.Fenced("a", wait, at(tt.fenced+time.Millisecond)) {
				t.Error("too late")
			}
		})
	}
}

// A suspended manager receives no reports. That time does not count as silence of the nodes,
// whichever method of the tracker is called first afterwards.
func TestSuspendedManager(t *testing.T) {
	const suspended, back = 4 * time.Second, 10 * time.Second
	alive := map[api.NodeID]bool{"a": true, "behind": true, "silent": false}
	for _, tt := range []struct {
		name  string
		first func(*Tracker, *api.Snapshot)
	}{
		{"Leases", func(*Tracker, *api.Snapshot) {}},
		{"Gossiped", func(tr *Tracker, _ *api.Snapshot) { tr.Gossiped(alive, at(back)) }},
		{"Reported", func(tr *Tracker, _ *api.Snapshot) { tr.Reported("a", 10, 10, at(back)) }},
		{"Acked", func(tr *Tracker, snap *api.Snapshot) { tr.Acked(snap, at(back)) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tr := NewTracker()
			snap := cluster(map[api.NodeID]api.NodeState{"a": api.NodeReady, "behind": api.NodeReady, "silent": api.NodeReady})
			tr.Lead(1, snap.Nodes, at(0))
			tr.Reported("silent", 10, 10, at(time.Second))
			gossiped(tr, alive, 0, suspended)
			tr.Reported("a", 10, 10, at(suspended))
			tr.Reported("behind", 7, 10, at(suspended))
			tt.first(tr, snap)
			if changes := tr.Leases(snap, at(back)); changes != nil {
				t.Errorf("directly after the suspension: %v", changes)
			}
			if got := tr.Acked(snap, at(back)); got != 7 {
				t.Errorf("acked %d, want 7", got)
			}
			if !tr.Fenced("silent", 5*time.Second, at(back)) {
				t.Error("the suspension extended the silent node's fence")
			}

			gossiped(tr, alive, back, back+time.Second)
			tr.Reported("a", 10, 10, at(back))
			tr.Reported("behind", 10, 10, at(back))
			if changes := tr.Leases(snap, at(back+time.Second)); changes != nil {
				t.Errorf("within the silent node's lease: %v", changes)
			}
			want := []api.Change{{Node: &api.Node{ID: "silent", State: api.NodeDown, Absence: api.AbsenceMachine}}}
			if diff := cmp.Diff(want, tr.Leases(snap, at(back+time.Second+time.Millisecond)), comparable); diff != "" {
				t.Errorf("after the lease (-want +got):\n%s", diff)
			}
		})
	}
}

// A node sends no report while the leader stores the previous one. That time does not count as silence.
func TestLeaseWhileAReportWaits(t *testing.T) {
	snap := cluster(map[api.NodeID]api.NodeState{"a": api.NodeReady})
	tr := NewTracker()
	tr.Lead(1, snap.Nodes, at(0))
	tr.Reported("a", 10, 10, at(0))
	release := tr.Hold("a")
	if changes := tr.Leases(snap, at(9*time.Second)); len(changes) > 0 {
		t.Errorf("while the report waits, the node becomes %s", changes[0].Node.State)
	}
	if next := tr.NextExpiry(snap, at(9*time.Second)); !next.After(at(9 * time.Second)) {
		t.Errorf("the next expiry is in the past: %v", next)
	}
	release(at(10 * time.Second))
	for now, want := range map[time.Duration]int{13 * time.Second: 0, 15 * time.Second: 1} {
		if changes := tr.Leases(snap, at(now)); len(changes) != want {
			t.Errorf("%d changes after %v, want %d", len(changes), now, want)
		}
	}
}

// A new leader gives every node a lease. That is no sign of life: a manager that has long been dead would count towards a quorum.
func TestLeaseOfANewLeaderIsNoContact(t *testing.T) {
	tracker, now := NewTracker(), time.Now()
	tracker.Lead(1, map[api.NodeID]*api.Node{"dead": {ID: "dead"}, "alive": {ID: "alive"}}, now)
	tracker.Gossiped(map[api.NodeID]bool{"alive": true}, now)
	for id, want := range map[api.NodeID]bool{"dead": false, "alive": true} {
		if seen := tracker.Heard(id); seen.IsZero() == want {
			t.Errorf("%s was seen at %v", id, seen)
		}
	}
}
