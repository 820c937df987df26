package volumecmd

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func oneVolume() *cmdtest.VolumeLeader {
	return &cmdtest.VolumeLeader{Volumes: []api.VolumeEntry{cmdtest.CopyOn("n1", "db_data", api.CopyCurrent, "db")}}
}

// The command starts the restore that its plan shows, and follows the restore through a change of leader.
func TestVolumeRestore(t *testing.T) {
	l := oneVolume()
	l.Watch = func(_ context.Context, n int, t api.Transfer, send func(*api.Transfer) error) error {
		t.Progress = api.Progress{Step: "fetching", Done: int64(n)}
		if _ = send(&t); n == 1 {
			return api.Errorf(api.CodeUnavailable, "no longer the leader")
		}
		t.Phase, t.Volumes = api.TransferDone, slices.Clone(t.Volumes)
		t.Volumes[0].Kept = "db_data_before"
		return send(&t)
	}
	cmdtest.HasInOrder(t, l.Serve(t).Run(t, orch, "volume", "restore", "db_data", "--at", "1h"),
		"db_data: restore on n2 from backup 0123456789ab of ", "(1h ago; mysql dump, 3.0 GiB). Writes since then are not in it", "Tasks of db stop",
		"fetching", "waiting for the leader", "db_data is restored on n2",
		"n2 had an old copy from an earlier time", "orch volume rm db_data_before",
		"orch volume use db_data --node n1", "orch volume rm db_data --node n1", "db: everything runs", "warning: n1 may be cut off", "exit 0")
	want := []api.TransferRequest{{Kind: api.TransferRestore, Volumes: []string{"db_data"}, Node: "id-n2", From: "n1", Backup: cmdtest.Backup.ID}}
	if diff := cmp.Diff(want, l.Started); diff != "" {
		t.Errorf("requests (-want +got):\n%s", diff)
	}
}

func TestVolumeTransferChangesNothing(t *testing.T) {
	l := oneVolume().Serve(t)
	for args, want := range map[string]string{
		"restore db_data --plan":             "This is a plan: nothing was changed.\nwarning: n1 may be cut off\nexit 0",
		"move db_data --node n3 --plan":      "db_data: move from n1 to n3.",
		"use db_data --node n3 --plan":       "db_data: use the copy on n3.",
		"use db_data --content other --plan": "db_data: use the content of other on n2.",
		"restore --lost":                     "No volume is lost.\nexit 0",
		"restore":                            "either names of volumes or --lost",
		"restore db_data --lost":             "either names of volumes or --lost",
		"restore db_data --at noon":          `--at "noon": give`,
		"restore db_data --at=":              `--at "": give`,
		"restore db_data --backup=":          "--backup is empty",
		"restore db_data --at 1h --backup 1": "exit 1",
		"move db_data":                       "give the target with --node",
	} {
		cmdtest.HasInOrder(t, l.Run(t, orch, strings.Fields("volume "+args)...), want)
	}
	l.Called(t)
}

func TestVolumeRestoreAsks(t *testing.T) {
	for _, tt := range []struct {
		args, answer string
		starts       bool
	}{{"restore db_data", "n", false}, {"use db_data", "", false}, {"restore db_data", "y", true}, {"restore db_data -y", "n", true}, {"move db_data --node n2", "n", true}} {
		l := oneVolume().Serve(t)
		keyboard, tty := clitest.OpenTerminal(t)
		io.WriteString(keyboard, tt.answer+"\n")
		root := orch.Root()
		root.SetIn(tty)
		root.SetOut(tty)
		root.SetErr(tty)
		root.SetArgs(strings.Fields("--host " + l.Host + " volume " + tt.args))
		if err := root.ExecuteContext(t.Context()); (err == nil) != tt.starts || (len(l.Started) > 0) != tt.starts {
			t.Errorf("%+v: %v, and %d transfers", tt, err, len(l.Started))
		}
	}
}

// A transfer goes on without its command, and the same command follows it again.
func TestVolumeMoveInterrupted(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	l := oneVolume()
	l.Watch = func(ctx context.Context, n int, t api.Transfer, send func(*api.Transfer) error) error {
		if n == 1 {
			interrupt()
			<-ctx.Done()
			return ctx.Err()
		}
		t.Phase, t.Error = api.TransferFailed, "the disk is full"
		return send(&t)
	}
	move := strings.Fields("volume move db_data --node n2")
	_, stderr, status := orch.Run(t, ctx, append(move, "--host", l.Serve(t).Host)...)
	if cmdtest.HasInOrder(t, stderr, "the move goes on", "`orch volume cancel db_data`"); status != 1 {
		t.Errorf("exit status %d", status)
	}
	cmdtest.HasInOrder(t, l.Run(t, orch, append(move, "-d")...), "The move runs", "exit 0")
	cmdtest.HasInOrder(t, l.Run(t, orch, move...), "This move is running already", "the move of db_data failed, and no volume was changed: the disk is full", "exit 1")
	l.Called(t, "move db_data to n2")

	rpc.Serve(l.Mux, api.CallCancelTransfer, func(context.Context, *api.TransferRef) (*api.Transfer, error) { return l.Running(), nil })
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "cancel", "db_data"), "The move of db_data is canceled", "exit 0")
}

func TestVolumeRestoreLost(t *testing.T) {
	l := (&cmdtest.VolumeLeader{Refuse: "big", Volumes: []api.VolumeEntry{
		cmdtest.CopyOn("n1", "big", api.CopyLost, "db2"),
		{Name: "cache", Node: "n1", State: api.CopyLost, UsedBy: []string{"cache"}},
		cmdtest.CopyOn("n1", "db_data", api.CopyLost, "db"),
		cmdtest.CopyOn("n1", "db_logs", api.CopyLost, "db"),
		cmdtest.CopyOn("n3", "fine", api.CopyCurrent),
		cmdtest.CopyOn("n4", "spare", api.CopyLost, "db"),
	}}).Serve(t)
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "restore", "--lost", "--plan"), "db_data: restore", "db_logs: restore", "spare: restore", "This is a plan")
	l.Called(t)
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "restore", "--lost"), "cache on n1 is lost and has no backup", "big is not restored: too little space", "exit 1")
	l.Called(t, "restore db_data to n2", "restore spare to n2", "await")
	if got := l.Started[0]; !got.At.Equal(cmdtest.Backup.At) || got.From != "n1" {
		t.Errorf("two volumes are restored by %+v", got)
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
	stdout, stderr, status := orch.Run(t, t.Context(), "--host", "unix://"+clitest.ServeLocal(t, mux), "volume", "restore", "--lost", "--plan")
	if diff := cmp.Diff([]string{"blog_data"}, asked); diff != "" || status != 0 || !strings.Contains(stdout, "no task needs them: a_old, c_old.") {
		t.Errorf("status %d, %s%s(-want +got):\n%s", status, stdout, stderr, diff)
	}
}
