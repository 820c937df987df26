package networkcmd

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func TestParseNetworkOptions(t *testing.T) {
	for options, want := range map[string]string{
		"": "false", "encrypted": "true", "encrypted=": "true", "encrypted=true": "true", "encrypted encrypted=false": "false",
		"encrypted=much": "error", "mtu=1400": "error", "encrypted mtu": "error",
	} {
		got, err := parseNetworkOptions(strings.Fields(options))
		if (err != nil) != (want == "error") || err == nil && got != (want == "true") {
			t.Errorf("%q: %v, %v; want %s", options, got, err, want)
		}
	}
}

// Docker Swarm's flags are accepted, except for other drivers.
func TestCreateNetworkAsInSwarm(t *testing.T) {
	made := 0
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallCreateNetwork, func(_ context.Context, req *api.CreateNetworkRequest) (*api.NetworkEntry, error) {
		made++
		return &api.NetworkEntry{Network: api.Network{ID: "n", Name: req.Spec.Name}}, nil
	})
	socket := clitest.ServeLocal(t, mux)
	for args, want := range map[string]string{
		"--driver=overlay --attachable shared": "", "-d overlay shared": "", "-d macvlan shared": "--driver macvlan: the only driver is overlay",
	} {
		made = 0
		root := orch.Root()
		root.SetOut(io.Discard)
		root.SetErr(io.Discard)
		root.SetArgs(append([]string{"--host", "unix://" + socket, "network", "create"}, strings.Fields(args)...))
		err := root.ExecuteContext(t.Context())
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) || (made == 1) != (err == nil) {
			t.Errorf("%s: %v, %d made; want %q", args, err, made, want)
		}
	}
}

// After an error, the remaining arguments are still processed.
func TestRemoveContinuesAfterAnError(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallRemoveNetwork, func(_ context.Context, req *api.NetworkRequest) (*api.NetworkEntry, error) {
		if req.Network == "busy" {
			return nil, api.Errorf(api.CodeConflict, "network busy is in use")
		}
		return &api.NetworkEntry{Network: api.Network{Name: req.Network}}, nil
	})
	out, err := orch.Output("--host", "unix://"+clitest.ServeLocal(t, mux), "network", "rm", "old", "busy", "older")
	if out != "old\nolder\n" || err == nil || !strings.Contains(err.Error(), "busy is in use") {
		t.Errorf("%q, %v", out, err)
	}
}
