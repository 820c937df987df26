package volumecmd

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// The command names each pair, asks in the direction of the copy, and starts the restore of the backups that it has shown.
func TestVolumeRestoreOfStack(t *testing.T) {
	mux, backup := rpc.NewMux(), cmdtest.Backup
	backup.Volume = "shop_data"
	var started []api.TransferRequest
	rpc.Serve(mux, api.CallLeader, func(context.Context, *api.Empty) (*api.ClusterProtocol, error) {
		return &api.ClusterProtocol{Lowest: api.ThisProtocol}, nil
	})
	rpc.Serve(mux, api.CallStartTransfer, func(_ context.Context, req *api.TransferRequest) (*api.Transfer, error) {
		if !req.DryRun {
			started = append(started, *req)
		}
		return &api.Transfer{
			Kind: req.Kind, To: "id-n1", ToName: "n1", Volumes: []api.TransferVolume{{Name: "staging_data", To: "id-n2", ToName: "n2", Backup: &backup}},
			Stack: &api.StackTransfer{StackRestore: *req.Stack, LeftOut: []string{"staging_redis"}, Migrations: []string{"staging_migrate"}},
		}, nil
	})
	keyboard, tty := clitest.OpenTerminal(t)
	io.WriteString(keyboard, "y\n")
	var out strings.Builder
	root := orch.Root()
	root.SetIn(tty)
	root.SetOut(&out)
	root.SetErr(tty)
	root.SetArgs(strings.Fields("--host unix://" + clitest.ServeLocal(t, mux) + " volume restore -d --stack staging --from-stack shop --at 1h --except redis"))
	if err := root.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	cmdtest.HasInOrder(t, out.String(), "Stack staging gets the data of stack shop, which does not change",
		"shop_data -> staging_data on n2: backup 0123456789ab of "+timeOf(&backup), "Left out: staging_redis", "run again", "staging_migrate")
	var screen []byte
	for !bytes.Contains(screen, []byte("[y/N]")) {
		more := make([]byte, 1024)
		n, err := keyboard.Read(more)
		if err != nil {
			t.Fatal(err)
		}
		screen = append(screen, more[:n]...)
	}
	cmdtest.HasInOrder(t, string(screen), "Overwrite the data of stack staging with that of stack shop?")
	want := []api.TransferRequest{{Kind: api.TransferRestore, At: backup.At, Stack: &api.StackRestore{Into: "staging", From: "shop", Except: []string{"redis"}}}}
	if diff := cmp.Diff(want, started); diff != "" {
		t.Errorf("requests (-want +got):\n%s", diff)
	}
}

func TestVolumeRestoreNamesTheFormForStacks(t *testing.T) {
	l := oneVolume().Serve(t)
	for args, want := range map[string]string{
		"a b --backup 1 --backup 2":            stackForm,
		"--stack staging":                      stackForm,
		"--stack= --from-stack shop":           stackForm,
		"db_data --except redis":               stackForm,
		"db_data --from-stack shop":            "only --stack with --from-stack",
		"--stack a --from-stack b --node n1":   "--stack takes no",
		"--stack staging --from shop":          stackForm,
		"--stack a --from-stack b --backup 12": "--stack takes no",
	} {
		cmdtest.HasInOrder(t, l.Run(t, orch, strings.Fields("volume restore "+args)...), want, "exit 1")
	}
	l.Called(t)
}
