package volumecmd

import (
	"context"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A backup that lacks data is printed, and fails its command.
func TestBackupThatLacksData(t *testing.T) {
	lacksData := func(send func(*api.BackupProgress) error) error {
		if err := send(&api.BackupProgress{Backups: []api.VolumeBackup{{ID: "b1", Volume: "db"}}}); err != nil {
			return err
		}
		return api.Errorf(api.CodeConflict, "its last backup is empty")
	}
	mux := rpc.NewMux()
	rpc.ServeStream(mux, api.CallBackUpVolume, func(_ context.Context, _ *api.BackUpRequest, send func(*api.BackupProgress) error) error {
		return lacksData(send)
	})
	rpc.ServeStream(mux, api.CallVerifyBackup, func(_ context.Context, _ *api.VolumeRequest, send func(*api.BackupProgress) error) error {
		return lacksData(send)
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	for _, command := range []string{"backup", "verify"} {
		stdout, stderr, status := orch.Run(t, t.Context(), "--host", host, "volume", command, "db")
		if status != 1 || !strings.Contains(stdout, "db: backup b1") || !strings.Contains(stderr, "its last backup is empty") {
			t.Errorf("%s: status %d:\n%s%s", command, status, stdout, stderr)
		}
	}
}

// A store that a node cannot use fails its test. An update has made its change, and only warns.
func TestStoreTestThatFails(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallUpdateStore, func(context.Context, *api.UpdateStoreRequest) (*api.StoreResponse, error) {
		return &api.StoreResponse{Unusable: []string{"n2"}}, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	for flag, want := range map[string]int{"--test": 1, "--forget-missing": 0} {
		if _, stderr, status := orch.Run(t, t.Context(), "--host", host, "volume", "store", "update", "offsite", flag); status != want {
			t.Errorf("%s: status %d, want %d: %s", flag, status, want, stderr)
		}
	}
}
