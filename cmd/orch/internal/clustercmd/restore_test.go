package clustercmd

import (
	"context"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// The daemon would ignore the new fields, and restore for real.
func TestOlderDaemonGetsNoRehearsal(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallRestoreFromStore, func(context.Context, *api.RestoreFromStoreRequest) (*api.RestoredCluster, error) {
		t.Error("the daemon was asked to restore")
		return &api.RestoredCluster{}, nil
	})
	host, dir := "unix://"+clitest.ServeLocal(t, mux), t.TempDir()
	for _, args := range [][]string{{"--rehearse", "--store", dir}, {"--rehearse", "FILE"}, {"--epoch=0", "--store", dir}} {
		_, stderr, status := orch.Run(t, t.Context(), append([]string{"--host", host, "cluster", "restore"}, args...)...)
		if status == 0 || !strings.Contains(stderr, "daemon is too old") {
			t.Errorf("%v: status %d, %s", args, status, stderr)
		}
	}
}

// The daemon would run the rehearsal's tasks with access to the outside.
func TestOlderDaemonGetsNoIsolation(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallRestored, func(context.Context, *api.Empty) (*api.RestoredCluster, error) { return &api.RestoredCluster{}, nil })
	host := "unix://" + clitest.ServeLocal(t, mux)
	for flags, want := range map[string]string{"--rehearse --isolate": "too old for --isolate", "--isolate": "give --rehearse too"} {
		_, stderr, status := orch.Run(t, t.Context(), append([]string{"--host", host, "cluster", "restore", "FILE"}, strings.Fields(flags)...)...)
		if status == 0 || !strings.Contains(stderr, want) {
			t.Errorf("%s: status %d, %s", flags, status, stderr)
		}
	}
}
