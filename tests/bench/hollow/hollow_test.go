package main

import (
	"os"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/hollow/rig"
	"github.com/orch-dev/orch/tests/need"
)

func TestMain(m *testing.M) {
	rig.Serve()
	os.Exit(m.Run())
}

// The rig assembles the leader and the agents itself, so a change of their set-up can break it. A run fails unless
// the measured node ends with the leader's tasks.
func TestSmallCluster(t *testing.T) {
	need.Root(t)
	need.Program(t, "ip")
	var got strings.Builder
	if err := run(t.Context(), &figures.Report{Writer: &got}, options{rounds: 1, size: "5x30", only: "node,leader"}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(got.String(), "\n| 5 nodes, 30 tasks ") {
		t.Errorf("the output lacks the cluster's row:\n%s", &got)
	}
}
