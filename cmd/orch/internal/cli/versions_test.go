package cli

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// checkAsDeployer checks a deploy with a key of version 0.5 at a manager that does not list its nodes.
func checkAsDeployer(t *testing.T, info *api.Info) error {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallNodes, func(context.Context, *api.NodesRequest) (*api.NodeList, error) {
		return nil, api.Errorf(api.CodeDenied, "ci is a deployer")
	})
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) { return info, nil })
	client := rpc.NewLocalClient(strings.TrimPrefix(clitest.ServeLocal(t, mux), "unix://"))
	defer client.Close()
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	spec := api.ServiceSpec{Name: "web", Balance: api.Balance{KeepOutliers: true}}
	return CheckVersions(cmd, NewDaemon(client), &api.DeployRequest{Services: []api.ServiceSpec{spec}})
}

func TestDeployerIsRefusedKeysThatTheLeaderWouldDrop(t *testing.T) {
	today := api.NodeInfo{}.WithFeatures().Features
	older := slices.DeleteFunc(slices.Clone(today), func(f api.NodeFeature) bool { return f == api.FeatureOutliers })
	const refusal = "nothing was changed:\nservice web: `x-orch.eject` needs orch 0.5: upgrade "
	for _, tt := range []struct {
		name            string
		manager, leader []api.NodeFeature
		want            string
	}{
		{"both are new", today, today, ""},
		{"the manager is older", older, nil, refusal + "n1 first"},
		{"only the leader is older", today, older, refusal + "n2 first"},
		{"the manager does not report the leader's features", today, nil, ""},
	} {
		manager := api.Node{Hostname: "n1", Role: api.RoleManager, Info: api.NodeInfo{Features: tt.manager}}
		got := ""
		if err := checkAsDeployer(t, &api.Info{Node: manager, Leader: "n2", LeaderFeatures: tt.leader}); err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
