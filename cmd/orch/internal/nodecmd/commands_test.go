package nodecmd

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A manager that demotes itself then refuses to list nodes. The command still ends with success.
func TestDemoteItself(t *testing.T) {
	asked := 0
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallUpdateNode, func(context.Context, *api.UpdateNodeRequest) (*api.UpdateNodeResponse, error) {
		return &api.UpdateNodeResponse{}, nil
	})
	rpc.Serve(mux, api.CallLeader, func(context.Context, *api.Empty) (*api.ClusterProtocol, error) {
		return &api.ClusterProtocol{Lowest: api.ThisProtocol}, nil
	})
	rpc.Serve(mux, api.CallNodes, func(context.Context, *api.NodesRequest) (*api.NodeList, error) {
		return nil, api.Errorf(api.CodeDenied, "node n1 is not a manager any more")
	})
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		info := &api.Info{Node: api.Node{ID: "abcdef", Hostname: "n1", Role: api.RoleManager}}
		if asked++; asked > 1 {
			info.Node.Role = api.RoleWorker
		}
		return info, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	for node, want := range map[string]string{"n1": "n1 is a worker\n", "abc": "n1 is a worker\n", "n2": ""} {
		asked = 0
		var out strings.Builder
		cmd := orch.Root()
		cmd.SetOut(&out)
		cmd.SetArgs([]string{"--host", host, "node", "demote", node})
		err := cmd.ExecuteContext(t.Context())
		if out.String() != want || (err == nil) != (want != "") {
			t.Errorf("demote %s: %q, %v", node, out.String(), err)
		}
	}
}

// When a drain makes no progress, the command says how to find the reason.
func TestStuckDrain(t *testing.T) {
	for waited, want := range map[time.Duration]string{
		time.Second: "n2: 1 task left, shop_db.1",
		time.Minute: "n2: 1 task left, shop_db.1 (see `orch why shop_db.1`)",
	} {
		if got := drainProgress("n2", []string{"shop_db.1"}, waited); got != want {
			t.Errorf("after %v: %q, want %q", waited, got, want)
		}
	}
}
