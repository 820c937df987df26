package services

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/progress"
)

func TestWhyFailedNetwork(t *testing.T) {
	snap := whyState()
	node := snap.Nodes["b2"]
	node.Info.NetworkError = "8519 frontends, but the data plane has room for 8191"
	want := `node n2: ready, but takes no tasks until it can apply its network plan
because it cannot apply its network plan, so it starts no task and may send clients to tasks that have stopped: 8519 frontends, but the data plane has room for 8191
because remove services, replicas or published ports until the plan fits; ` + "`orch net ls`" + ` lists each port with its tasks
`
	if why := whyNode(snap, node, t0); !strings.HasPrefix(told(why), want) || why.Code != api.ProblemNetworkFailed {
		t.Errorf("got the code %q and\n%s\nwant\n%s", why.Code, told(why), want)
	}
	if diff := cmp.Diff(map[string]string{"n2": node.Info.NetworkError}, networkErrors(snap)); diff != "" {
		t.Errorf("errors for a deploy's progress (-want +got):\n%s", diff)
	}

	task := snap.Tasks["runs"]
	task.NodeID, task.Status.State = node.ID, api.TaskPreparing
	reason := "its node n2 cannot apply its network plan (" + node.Info.NetworkError + "): `orch why n2` says what to do"
	if why := whyTask(snap, task, t0); !slices.Contains(why.Reasons, reason) {
		t.Errorf("a task that prepares has the reasons %q", why.Reasons)
	}
	snap.Tasks = map[api.TaskID]*api.Task{task.ID: task}
	if status := progress.NewView(snap, snap.Index, t0).Status(snap.Services["web"]); status.Reason != "blog_web.1: "+reason {
		t.Errorf("its service has the reason %q", status.Reason)
	}
}
