package migrate

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/migrate/planner"
)

// A replica that Swarm puts on another node than that of its data fails the return.
func TestReturnToAnotherNode(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode([]swarm.Task{{Slot: 1, NodeID: "a"}, {Slot: 2, NodeID: "a"}}) // the client reports a failure
	}))
	defer server.Close()
	manager, err := client.New(client.WithHost("tcp://" + server.Listener.Addr().String()))
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	m := &migration{cmd: &cobra.Command{}, engines: &engines{manager: &engine{Client: manager}}}
	m.cmd.SetContext(t.Context())
	db := &planner.Service{}
	db.Spec.Name = "db"
	if err := m.isPlaced(db, 1, planner.Place{SwarmNode: "a", Hostname: "n1"}); err != nil || m.checkPlaces() != nil {
		t.Errorf("on its node: %v, %v", err, m.checkPlaces())
	}
	if err := m.isPlaced(db, 2, planner.Place{SwarmNode: "b", Hostname: "n2"}); err != nil {
		t.Fatal(err)
	}
	if err := m.checkPlaces(); err == nil || !strings.Contains(err.Error(), "db.2 is not on n2") {
		t.Errorf("on another node: %v", err)
	}
}
