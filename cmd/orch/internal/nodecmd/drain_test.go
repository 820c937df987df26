package nodecmd

import (
	"context"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
)

func TestDrainLeavesAnUnusedVolumeThatCannotMove(t *testing.T) {
	l := cmdtest.DrainLeader(t, "")
	l.Watch = func(_ context.Context, _ int, move api.Transfer, send func(*api.Transfer) error) error {
		l.EndTransfer()
		move.Phase = api.TransferDone
		if move.Volumes[0].Name == "unused" {
			move.Phase, move.Error = api.TransferFailed, "it has driver_opts"
		}
		return send(&move)
	}
	out := l.Run(t, orch, "node", "drain", "n1", "--move-volumes")
	cmdtest.HasInOrder(t, out, "n1 is empty", "unused stays on n1, where no service uses it", "it has driver_opts", "exit 0")
}

func TestDrainMovesVolumes(t *testing.T) {
	drain := func(refuse, args string, calls ...string) string {
		t.Helper()
		l := cmdtest.DrainLeader(t, refuse)
		out := l.Run(t, orch, strings.Fields("node drain "+args)...)
		l.Called(t, calls...)
		return out
	}
	cmdtest.HasInOrder(t, drain("", "n1 --move-volumes", "move db_data to n2", "await", "move unused to n2", "drain n1"),
		"db_logs is now on n2", "metrics stays on n1: the global service agent", "older stays on n1: it is an old copy", "n1 is empty", "exit 0")
	drain("", "n1 n2 --move-volumes -d", "move db_data to n3", "move unused to n3", "drain n1", "drain n2")
	cmdtest.HasInOrder(t, drain("", "n1 n2 n3 --move-volumes"), "nothing was changed", "db_data: it could move to n2, which is drained too", "exit 1")
	cmdtest.HasInOrder(t, drain("unused", "n1 --move-volumes"), "nothing was changed", "unused: too little space", "exit 1")
	plan := drain("", "n1 --move-volumes --plan")
	cmdtest.HasInOrder(t, plan, "db_data: move from n1 to n2", "older stays", "This is a plan", "exit 0")
	if strings.Contains(plan, "db.1") {
		t.Errorf("the plan lets a task wait whose volume moves:\n%s", plan)
	}
	cmdtest.HasInOrder(t, drain("", "n1 --plan"), "`orch node drain --move-volumes n1`")
	cmdtest.HasInOrder(t, drain("", "n1", "drain n1"), "`orch node drain --move-volumes n1`")
}
