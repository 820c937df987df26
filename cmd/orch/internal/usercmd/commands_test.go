package usercmd

import (
	"context"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A manager that is cut off does not learn that a user has lost rights.
func TestRevocationNamesLostManagers(t *testing.T) {
	node := func(name string, role api.Role, state api.NodeState) api.NodeEntry {
		return api.NodeEntry{Node: api.Node{Hostname: name, Role: role, State: state}}
	}
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallRemoveUser, func(context.Context, *api.RemoveUserRequest) (*api.Empty, error) { return &api.Empty{}, nil })
	rpc.Serve(mux, api.CallUpdateUser, func(context.Context, *api.UpdateUserRequest) (*api.User, error) { return &api.User{}, nil })
	rpc.Serve(mux, api.CallNodes, func(context.Context, *api.NodesRequest) (*api.NodeList, error) {
		return &api.NodeList{Nodes: []api.NodeEntry{
			node("n1", api.RoleManager, api.NodeReady), node("n2", api.RoleWorker, api.NodeDown), node("n3", api.RoleManager, api.NodeDown),
		}}, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	const warning = "warning: manager n3 does not respond: if it is only cut off, it allows reads and open sessions with the previous access until it returns\n"
	for line, want := range map[string]string{"user rm ci": warning, "user update ci --stack-rm a": warning, "user update ci --stack-add a": ""} {
		var out, warnings strings.Builder
		cmd := orch.Root()
		cmd.SetOut(&out)
		cmd.SetErr(&warnings)
		cmd.SetArgs(append([]string{"--host", host}, strings.Fields(line)...))
		if err := cmd.ExecuteContext(t.Context()); err != nil || warnings.String() != want {
			t.Errorf("%s: %v, and the warnings %q", line, err, warnings.String())
		}
	}
}
