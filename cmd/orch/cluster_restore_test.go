package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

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
		_, stderr, status := runIn(t, t.Context(), append([]string{"--host", host, "cluster", "restore"}, args...)...)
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
		_, stderr, status := runIn(t, t.Context(), append([]string{"--host", host, "cluster", "restore", "FILE"}, strings.Fields(flags)...)...)
		if status == 0 || !strings.Contains(stderr, want) {
			t.Errorf("%s: status %d, %s", flags, status, stderr)
		}
	}
}

func TestRestoreOfLostVolumesLeavesUnusedOnes(t *testing.T) {
	mux, saved := rpc.NewMux(), time.Now()
	rpc.Serve(mux, api.CallVolumes, func(context.Context, *api.VolumesRequest) (*api.VolumeList, error) {
		return &api.VolumeList{Volumes: []api.VolumeEntry{
			{Name: "a_old", Node: "n1", State: api.CopyLost, LastBackup: saved},
			{Name: "blog_data", Node: "n1", State: api.CopyLost, LastBackup: saved, UsedBy: []string{"blog_db"}},
			{Name: "c_old", Node: "n1", State: api.CopyLost, LastBackup: saved},
		}}, nil
	})
	var asked []string
	rpc.Serve(mux, api.CallStartTransfer, func(_ context.Context, req *api.TransferRequest) (*api.Transfer, error) {
		asked = append(asked, req.Volumes...)
		return &api.Transfer{Kind: req.Kind, Volumes: []api.TransferVolume{{Name: req.Volumes[0], FromName: "n1", Backup: &api.VolumeBackup{At: saved}}}}, nil
	})
	stdout, stderr, status := runIn(t, t.Context(), "--host", "unix://"+clitest.ServeLocal(t, mux), "volume", "restore", "--lost", "--plan")
	if diff := cmp.Diff([]string{"blog_data"}, asked); diff != "" || status != 0 || !strings.Contains(stdout, "no task needs them: a_old, c_old.") {
		t.Errorf("status %d, %s%s(-want +got):\n%s", status, stdout, stderr, diff)
	}
}
