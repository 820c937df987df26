package wire

import (
	"encoding/json"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

// Other versions read and write these texts: see the package's comment.
func TestFormat(t *testing.T) {
	addr := netip.MustParseAddr("10.0.0.1")
	plan := api.DoorPlan{Version: api.Version{Index: 7}, Services: []api.DoorService{{Name: "web", Backends: []api.DoorBackend{{Task: "t", Addr: addr, Draining: true}}}}}
	routes := map[string][]api.DoorRoute{"web": {{HTTPRoute: api.HTTPRoute{Host: "example.com", Port: 80}, Service: "web"}}}
	check(t, ToDoor{Plan: &Change{Number: 2, Plan: plan, Gone: []string{"old"}, Routes: routes}},
		`{"plan":{"number":2,"plan":{"version":{"index":7},"services":[{"name":"web","backends":[{"task":"t","addr":"10.0.0.1","draining":true}]}]},`+
			`"gone":["old"],"routes":{"web":[{"host":"example.com","port":80,"service":"web"}]}}}`)
	check(t, ToDoor{Secrets: &api.DoorSecrets{Update: true, Users: map[string][]byte{"staff": []byte("x")}}}, `{"secrets":{"update":true,"users":{"staff":"eA=="}}}`)
	check(t, FromDoor{Task: "a", Serves: true}, `{"task":"a","serves":true}`)
	check(t, FromDoor{Applied: 2}, `{"applied":2}`)
	check(t, FromDoor{Stats: &api.DoorStats{Connections: 3}}, `{"stats":{"connections":3}}`)
}

func check[T any](t *testing.T, message T, text string) {
	t.Helper()
	written, err := json.Marshal(message)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(text, string(written)); diff != "" {
		t.Errorf("written (-want +got):\n%s", diff)
	}
	var read T
	if err := json.Unmarshal([]byte(`{"later":{"than":"this version"},`+text[1:]), &read); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(message, read, cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); diff != "" {
		t.Errorf("read (-want +got):\n%s", diff)
	}
}
