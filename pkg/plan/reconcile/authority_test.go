package reconcile

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

func TestEndRotation(t *testing.T) {
	now := time.Unix(1e9, 0)
	old, next := api.Authority{Certificate: []byte("old")}, api.Authority{Certificate: []byte("new")}
	node := func(id api.NodeID, state api.NodeState, issuer *api.Authority) *api.Node {
		return &api.Node{ID: id, State: state, Info: api.NodeInfo{Issuer: issuer.ID()}}
	}
	renewed, late, down := node("a", api.NodeReady, &next), node("b", api.NodeReady, &old), node("c", api.NodeDown, &old)
	tests := []struct {
		name  string
		users []api.User
		nodes []*api.Node
		at    time.Duration
		ends  bool
	}{
		{"all have renewed", nil, []*api.Node{renewed}, 0, true},
		{"a node has not", nil, []*api.Node{renewed, late}, 0, false},
		{"a ready node has not, after the deadline", nil, []*api.Node{renewed, late}, time.Hour, false},
		{"a node is down", nil, []*api.Node{renewed, down}, 0, false},
		{"a node is down after the deadline", nil, []*api.Node{renewed, down}, time.Hour, true},
		{"a user has not", []api.User{{Issuer: old.ID()}}, []*api.Node{renewed}, 0, false},
		{"a user has not, after the deadline", []api.User{{Issuer: old.ID()}}, []*api.Node{renewed}, time.Hour, true},
		{"all users have", []api.User{{Issuer: next.ID()}}, []*api.Node{renewed}, 0, true},
	}
	for _, tt := range tests {
		cluster := &api.Cluster{ID: "x", Authority: old, Users: tt.users, Rotation: &api.Rotation{Next: next, Until: now.Add(time.Hour)}}
		snap := &api.Snapshot{Cluster: cluster, Nodes: map[api.NodeID]*api.Node{}}
		for _, n := range tt.nodes {
			snap.Nodes[n.ID] = n
		}
		var want []api.Change
		if tt.ends {
			want = []api.Change{{Cluster: &api.Cluster{ID: "x", Authority: next, Users: tt.users}}}
		}
		if diff := cmp.Diff(want, endRotation(snap, now.Add(tt.at)), cmpopts.EquateComparable(netip.Addr{})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
	if got := endRotation(&api.Snapshot{Cluster: &api.Cluster{Authority: old}}, now); got != nil {
		t.Errorf("without a rotation: %v", got)
	}
}

// An urgent rotation waits for ready managers. It waits for a limited time for the other nodes that can renew, and for its admin.
func TestEndUrgentRotation(t *testing.T) {
	now := time.Unix(1e9, 0)
	old, next := api.Authority{Certificate: []byte("old")}, api.Authority{Certificate: []byte("new")}
	const never = -1
	for name, tt := range map[string]struct {
		late  api.Node
		admin api.NodeID
		ends  time.Duration
	}{
		"a node that is down":  {late: api.Node{Role: api.RoleManager, State: api.NodeDown}},
		"a ready worker":       {late: api.Node{Role: api.RoleWorker, State: api.NodeReady}, ends: api.UrgentWorkersWait},
		"a node that answered": {late: api.Node{ID: "late", Role: api.RoleManager, State: api.NodeDown}, ends: api.UrgentWorkersWait},
		"a ready manager":      {late: api.Node{Role: api.RoleManager, State: api.NodeReady}, ends: never},
		"the admin":            {late: api.Node{State: api.NodeDown}, admin: "ada", ends: api.UrgentAdminWait},
	} {
		rotation := &api.Rotation{Next: next, Until: now.Add(api.UrgentAdminWait), Urgency: &api.Urgency{Admin: tt.admin, Answered: []api.NodeID{"late"}}}
		snap := &api.Snapshot{
			Cluster: &api.Cluster{Authority: old, Rotation: rotation, Users: []api.User{{ID: "ada"}, {ID: "bob"}}},
			Nodes:   map[api.NodeID]*api.Node{"late": &tt.late},
		}
		ended := time.Duration(never)
		for at := time.Duration(0); at < 2*api.UrgentAdminWait && ended == never; at += time.Minute {
			snap = snap.With(endRotation(snap, now.Add(at)))
			if snap.Cluster.Rotation == nil {
				ended = at
			}
		}
		if ended != tt.ends {
			t.Errorf("%s: the rotation has ended after %v, want %v", name, ended, tt.ends)
		}
	}
}
