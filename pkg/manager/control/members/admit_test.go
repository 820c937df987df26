package members

import (
	"crypto/sha256"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestRoleOf(t *testing.T) {
	rotated := sha256.Sum256([]byte("old"))
	c := &api.Cluster{WorkerToken: "worker", ManagerToken: "manager", RotatedTokens: [][]byte{rotated[:]}}
	for secret, want := range map[string]string{
		"worker": "worker", "manager": "manager", "old": "error: replaced", "": "error: wrong", "worke": "error: wrong", "x": "error: wrong",
	} {
		role, err := roleOf(c, secret)
		problem, denied := strings.CutPrefix(want, "error: ")
		switch {
		case denied && (role != "" || err == nil || api.CodeOf(err) != api.CodeDenied || !strings.Contains(err.Error(), problem)):
			t.Errorf("%q: role %q, %v; want an error that says %q", secret, role, err, problem)
		case !denied && (err != nil || string(role) != want):
			t.Errorf("%q: role %q, %v; want %s", secret, role, err, want)
		}
	}
	if role, err := roleOf(&api.Cluster{}, ""); err == nil {
		t.Errorf("no secret is the %s's of a cluster without tokens", role)
	}
}

func TestPlanAdmit(t *testing.T) {
	id := func(c string) api.NodeID { return api.NodeID(strings.Repeat(c, api.IDLength)) }
	node := func(c, addr string, edit func(*api.Node)) api.Node {
		n := api.Node{ID: id(c), Hostname: "n-" + c, Addr: netip.MustParseAddr(addr), APIPort: 2377, GossipPort: 7946}
		if edit != nil {
			edit(&n)
		}
		return n
	}
	member := func(state api.NodeState, role api.Role) *api.Node {
		n := node("a", "192.0.2.1", func(n *api.Node) {
			n.Meta.Modified, n.State, n.Role, n.Availability = 5, state, role, api.AvailabilityDrain
			n.Labels = map[string]string{"disk": "fast"}
		})
		return &n
	}
	again := member(api.NodeDown, api.RoleWorker)
	again.Addr = netip.MustParseAddr("192.0.2.9")
	tests := []struct {
		name string
		old  *api.Node
		node api.Node
		want *api.Node
		err  string
	}{
		{"again, from another address, keeps what was set", member(api.NodeDown, api.RoleWorker), node("a", "192.0.2.9", nil), again, ""},
		{"a copy of a member", member(api.NodeReady, api.RoleWorker), node("a", "192.0.2.9", nil), nil, "has this node's ID"},
		{"again with another role", member(api.NodeDown, api.RoleManager), node("a", "192.0.2.1", nil), nil, "admitted as a manager"},
		{"an address that is taken", member(api.NodeReady, api.RoleWorker), node("b", "192.0.2.1", nil), nil, "already has the address"},
		{"an address that is taken, with another port", member(api.NodeReady, api.RoleWorker), node("b", "192.0.2.1", func(n *api.Node) { n.APIPort = 1 }), nil, "already has the address"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{tt.old.ID: tt.old}}
			changes, err := PlanAdmit(snap, tt.node, api.RoleWorker)
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) {
					t.Fatalf("error %v, want %q", err, tt.err)
				}
				return
			}
			if diff := cmp.Diff([]api.Change{{Node: tt.want}}, changes, comparable); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
