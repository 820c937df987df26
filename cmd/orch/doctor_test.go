package main

import (
	"context"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A manager whose certificate has expired reaches no node, not even itself. It checks itself through
// the local socket.
func TestDoctorOnARefusedManager(t *testing.T) {
	const refused = "this node's certificate expired: run `orch leave --force`"
	mux := rpc.NewMux()
	rpc.Handle(mux, api.ProcInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		return &api.Info{Node: api.Node{Hostname: "n1", Role: api.RoleManager}, Refused: refused}, nil
	})
	rpc.Handle(mux, api.ProcDiagnose, func(context.Context, *api.Empty) (*api.NodeFacts, error) {
		return &api.NodeFacts{Refused: refused}, nil
	})
	stdout, stderr, status := runIn(t, t.Context(), "--host", "unix://"+serveLocal(t, mux), "doctor")
	if status != 1 || !strings.Contains(stderr, "checks only itself") ||
		!strings.Contains(stdout, "this node's certificate expired\n") || !strings.Contains(stdout, "-> run `orch leave --force`") {
		t.Errorf("status %d:\n%s%s", status, stderr, stdout)
	}
}
