package httpcmd_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// `orch http retry` ends with the result of an attempt that outlasts a call.
func TestHTTPRetryWaitsForASlowAttempt(t *testing.T) {
	for says, failure := range map[string]error{"has a new certificate": nil, "no such record": api.Errorf(api.CodeConflict, "no such record")} {
		var calls atomic.Int32
		mux := rpc.NewMux()
		rpc.Serve(mux, api.CallRetryCertificate, func(context.Context, *api.RetryRequest) (*api.RetryResponse, error) {
			if calls.Add(1) < 3 {
				return &api.RetryResponse{}, nil
			}
			return &api.RetryResponse{Certificate: &api.RouteCertificate{Issuer: api.LetsEncrypt}}, failure
		})
		stdout, stderr, status := orch.Run(t, t.Context(), "--host", "unix://"+clitest.ServeLocal(t, mux), "http", "retry", "a.dev")
		if (status == 0) != (failure == nil) || !strings.Contains(stdout+stderr, says) {
			t.Errorf("status %d, want the words %q:\n%s%s", status, says, stdout, stderr)
		}
	}
}
