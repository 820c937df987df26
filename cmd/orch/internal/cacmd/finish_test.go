package cacmd

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A script runs `ca finish` right after `ca rotate --detach`. That must not lock out a node that is about to renew.
func TestFinishAwaitsNodesThatAreUp(t *testing.T) {
	next := []byte("next")
	renewing := api.AuthorityStatus{Next: next, Waiting: []string{"n2", "n3"}, Down: []string{"n3"}}
	onlyAbsent := api.AuthorityStatus{Next: next, Waiting: []string{"n3"}, Down: []string{"n3"}}
	for name, tt := range map[string]struct {
		answers  []api.AuthorityStatus
		finishes bool
	}{
		"only an absent node is left": {[]api.AuthorityStatus{onlyAbsent}, true},
		"a node renews":               {[]api.AuthorityStatus{renewing, renewing, onlyAbsent}, true},
		"the rotation ends by itself": {[]api.AuthorityStatus{renewing, {}}, false},
	} {
		var asked atomic.Int32
		var finished atomic.Bool
		mux := rpc.NewMux()
		rpc.Serve(mux, api.CallAuthority, func(context.Context, *api.Empty) (*api.AuthorityStatus, error) {
			return &tt.answers[min(int(asked.Add(1)), len(tt.answers))-1], nil
		})
		rpc.Serve(mux, api.CallFinishRotation, func(context.Context, *api.Empty) (*api.AuthorityStatus, error) {
			finished.Store(true)
			return &api.AuthorityStatus{}, nil
		})
		_, stderr, status := cmdtest.With(NewCommand).Run(t, t.Context(), "--host", "unix://"+clitest.ServeLocal(t, mux), "ca", "finish", "--yes")
		if status != 0 || int(asked.Load()) != len(tt.answers) || finished.Load() != tt.finishes {
			t.Errorf("%s: status %d after %d questions, finished: %t: %s", name, status, asked.Load(), finished.Load(), stderr)
		}
	}
}
