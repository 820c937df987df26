package members

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/oversize"
)

// withValidIdentity gives a node what Validate needs, apart from the oversized field.
func withValidIdentity(n *api.Node, oversized string) {
	if oversized != "ID" {
		n.ID = api.NodeID(strings.Repeat("a", api.IDLength))
	}
	if oversized != "Addr" {
		n.Addr = netip.MustParseAddr("192.0.2.1")
	}
	n.APIPort, n.GossipPort = 2377, 7946
	n.Key = nil // Admit sets it
}

func TestEachFieldOfAJoiningNodeHasALimit(t *testing.T) {
	for field, node := range oversize.Each[api.Node]() {
		withValidIdentity(node, field)
		if err := node.Validate(); err != nil {
			if !slices.Contains([]string{"ID", "Hostname", "Addr"}, field) {
				t.Errorf("with an oversized %s: %.200v", field, err)
			}
			continue
		}
		changes, err := PlanAdmit(&api.Snapshot{}, *node, api.RoleWorker)
		if excess := oversize.Find(changes); excess != "" || err != nil {
			t.Errorf("an oversized %s is stored in %s: %v", field, excess, err)
		}
	}
}

// A joining node describes only its machine. All other fields are the managers', also those that are added later.
func TestJoiningNodeSetsOnlyItsOwnFields(t *testing.T) {
	own := []string{"ID", "Hostname", "Addr", "APIPort", "GossipPort", "Key", "Info"}
	var modest, bold api.Node
	for _, filled := range oversize.Each[api.Node]() {
		bold = *filled
		break
	}
	withValidIdentity(&bold, "")
	for field, value := range reflect.ValueOf(&bold).Elem().Fields() {
		switch {
		case slices.Contains(own, field.Name):
			reflect.ValueOf(&modest).Elem().FieldByIndex(field.Index).Set(value)
		case value.Kind() == reflect.Bool:
			value.SetBool(true)
		case value.CanInt():
			value.SetInt(1)
		case value.CanUint():
			value.SetUint(1)
		case field.Type == reflect.TypeFor[time.Time]():
			value.Set(reflect.ValueOf(time.Unix(1, 0)))
		}
	}
	member := &api.Node{ID: bold.ID, Role: api.RoleWorker, State: api.NodeDown}
	for _, snap := range []*api.Snapshot{{}, {Nodes: map[api.NodeID]*api.Node{member.ID: member}}} {
		want, wantErr := PlanAdmit(snap, modest, api.RoleWorker)
		got, err := PlanAdmit(snap, bold, api.RoleWorker)
		if err != nil || wantErr != nil {
			t.Fatal(err, wantErr)
		}
		if !reflect.DeepEqual(want, got) {
			t.Errorf("got %+v, want %+v", got[0].Node, want[0].Node)
		}
	}
}

// A node with the tunnel key of another one would receive that node's packets.
func TestJoiningNodeBringsNoTunnelKey(t *testing.T) {
	key := api.TunnelKey{Epoch: 1, Public: make([]byte, api.TunnelKeyBytes)}
	node := api.Node{Info: api.NodeInfo{Encryption: &api.Encryption{Keys: []api.TunnelKey{key}}}}
	changes, err := PlanAdmit(&api.Snapshot{}, node, api.RoleWorker)
	if err != nil || changes[0].Node.TunnelKey(1) != nil {
		t.Errorf("the node is admitted with a key: %v", err)
	}
}
