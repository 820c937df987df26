package stackcmd

import (
	"context"
	"slices"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A pipeline's teardown may run twice. It must still fail if the cluster does not answer.
func TestRemoveStackIfItExists(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallPlan, func(_ context.Context, req *api.PlanRequest) (*api.Plan, error) {
		if stack := req.RemoveStacks.Stacks[0]; stack != "preview" {
			return nil, api.Errorf(api.CodeNotFound, "no stack is called %s", stack)
		}
		return &api.Plan{}, nil
	})
	rpc.Serve(mux, api.CallRemoveStacks, func(_ context.Context, req *api.RemoveStacksRequest) (*api.RemoveStacksResponse, error) {
		if !slices.Equal(req.Stacks, []string{"preview"}) {
			return nil, api.Errorf(api.CodeNotFound, "not all of %v exist", req.Stacks)
		}
		return &api.RemoveStacksResponse{Services: []string{"preview_web"}}, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	if out, err := orch.Output("--host", host, "stack", "rm", "--detach", "--if-exists", "gone", "preview"); out != "preview_web: removing\n" || err != nil {
		t.Errorf("one of two exists: %q, %v", out, err)
	}
	if out, err := orch.Output("--host", host, "stack", "rm", "--if-exists", "gone"); out != "" || err != nil {
		t.Errorf("none exists: %q, %v", out, err)
	}
	if _, err := orch.Output("--host", host+".missing", "stack", "rm", "--if-exists", "gone"); err == nil {
		t.Error("it succeeds without a daemon")
	}
}
