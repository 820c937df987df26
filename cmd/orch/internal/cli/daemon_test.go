package cli

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// interruptedCall returns the error of a call that is interrupted while the daemon works on it.
func interruptedCall[Req, Res any](t *testing.T, procedure api.UnaryCall[Req, Res]) error {
	ctx, interrupt := context.WithCancel(t.Context())
	returned := make(chan struct{})
	defer close(returned)
	socket := clitest.ServeLocal(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		interrupt()
		<-returned
	}))
	client := rpc.NewLocalClient(strings.TrimPrefix(socket, "unix://"))
	defer client.Close()
	cmd := &cobra.Command{}
	cmd.SetContext(ctx)
	known := NewDaemon(client)
	known.protocol = &api.ClusterProtocol{Lowest: api.ThisProtocol} // so the call itself is interrupted
	_, err := Call(cmd, known, procedure, new(Req))
	return err
}

func TestInterruptedWriteMayStillBeMade(t *testing.T) {
	const notice = "the change may still be made"
	if err := interruptedCall(t, api.CallSteer); err == nil || !strings.Contains(err.Error(), notice) {
		t.Errorf("a write: %v", err)
	}
	if err := interruptedCall(t, api.CallBlocks); err == nil || strings.Contains(err.Error(), notice) {
		t.Errorf("a read: %v", err)
	}
}
