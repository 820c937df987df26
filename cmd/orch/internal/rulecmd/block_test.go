package rulecmd

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func TestReadClients(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeff; a list\r\n192.0.2.0/24 ; SBL1\r\n\r\n2001:db8::1 # one\n": "[203.0.113.9/32 192.0.2.0/24 2001:db8::1/128] <nil>",
		"192.0.2.1\n<html>\n": `[] nothing has changed: "<html>" is neither`,
	} {
		if got := fmt.Sprint(readClients(strings.NewReader(text), []string{"203.0.113.9", "-"})); !strings.HasPrefix(got, want) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
	if _, err := readClients(strings.NewReader("# none\n"), []string{"-"}); err == nil {
		t.Error("an empty list is no error")
	}
}

func TestUnblockOfAClientThatStaysBlocked(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallBlock, func(context.Context, *api.BlockRequest) (*api.BlockResponse, error) {
		return &api.BlockResponse{StillBlocked: true}, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	for line, want := range map[string]int{"unblock 203.0.113.9": 1, "unblock 203.0.113.9 --within 1h": 0} {
		_, stderr, status := cmdtest.With(newUnblockCommand).Run(t, t.Context(), append([]string{"--host", host}, strings.Fields(line)...)...)
		if status != want {
			t.Errorf("%s: status %d, want %d: %s", line, status, want, stderr)
		}
	}
}
