package nodecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// mirrorLeader has three managers and a worker. n1 has the second copy of a mirror, which moves to n3 after the drain.
type mirrorLeader struct {
	mu    sync.Mutex
	nodes []api.NodeEntry
	looks int // at the volumes, since the drain
	calls []string
}

func answer[Req, Res any](l *mirrorLeader, mux *rpc.Mux, call api.UnaryCall[Req, Res], with func(*Req, *Res)) {
	rpc.Serve(mux, call, func(_ context.Context, req *Req) (*Res, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		res := new(Res)
		if with != nil {
			with(req, res)
		}
		return res, nil
	})
}

func (l *mirrorLeader) serve(t *testing.T) (host string) {
	mux := rpc.NewMux()
	clitest.ServeCluster(mux, "")
	answer(l, mux, api.CallPlan, nil)
	answer(l, mux, api.CallTasks, nil)
	answer(l, mux, api.CallAddresses, nil)
	answer(l, mux, api.CallServices, nil)
	answer(l, mux, api.CallNodes, func(req *api.NodesRequest, res *api.NodeList) {
		res.Nodes = slices.DeleteFunc(slices.Clone(l.nodes), func(n api.NodeEntry) bool { return len(req.Nodes) > 0 && !strings.HasSuffix(req.Nodes[0], n.Hostname) })
	})
	answer(l, mux, api.CallUpdateNode, func(req *api.UpdateNodeRequest, _ *api.UpdateNodeResponse) {
		n := &l.nodes[slices.IndexFunc(l.nodes, func(n api.NodeEntry) bool { return strings.HasSuffix(req.Node, n.Hostname) })]
		if req.Role != "" {
			n.Role, n.Voter = req.Role, req.Role == api.RoleManager
		} else {
			n.Availability, n.Retiring = req.Availability, req.Retire
		}
		l.calls = append(l.calls, fmt.Sprint(n.Hostname, " ", req.Role, req.Availability))
	})
	answer(l, mux, api.CallVolumes, func(_ *api.VolumesRequest, res *api.VolumeList) {
		if l.nodes[0].Retiring {
			l.looks++
		}
		res.Volumes = []api.VolumeEntry{{Name: "data", Node: "n2", State: api.CopyCurrent, Mirror: "primary", MirrorAtRest: l.looks != 2}, l.second()}
	})
	answer(l, mux, api.CallRemoveNode, func(req *api.RemoveNodeRequest, _ *api.Empty) {
		if req.Leave {
			l.calls = append(l.calls, fmt.Sprint("leave with ", l.second().State, " on ", l.second().Node))
		}
	})
	return "unix://" + clitest.ServeLocal(t, mux)
}

func (l *mirrorLeader) second() api.VolumeEntry {
	second := api.VolumeEntry{Name: "data", Node: "n3", State: api.CopyMirror, Mirror: "second copy"}
	switch l.looks {
	case 0, 1:
		second.Node = "n1"
	case 2:
		second.State = api.CopyJoining
	}
	return second
}

func TestRetiredManagerStaysUntilItsMirrorHasTwoCopies(t *testing.T) {
	l := &mirrorLeader{nodes: nodesOf("MMMW")}
	stdout, stderr, status := orch.Run(t, t.Context(), "--host", l.serve(t), "node", "rm", "--drain", "n1")
	if diff := cmp.Diff([]string{"n4 manager", "n1 drain", "n1 worker", "leave with mirror on n3"}, l.calls); diff != "" {
		t.Errorf("calls (-want +got):\n%s", diff)
	}
	if status != 0 || stderr != "" || strings.Contains(stdout, "keeps a copy") {
		t.Errorf("exit %d:\n%s%s", status, stdout, stderr)
	}
}
