package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/released"
)

// versions describes the daemon that a command line calls. stated is nil unless its leader knows api.CallLeader.
type versions struct {
	daemon, leader api.NodeInfo
	stated         *api.ClusterProtocol
	noLeader       bool
}

// callAt makes a call, and reports whether it has reached the daemon.
func callAt[Req, Res any](t *testing.T, v versions, call api.UnaryCall[Req, Res], req *Req) (reached bool, _ error) {
	mux := rpc.NewMux()
	rpc.Serve(mux, call, func(context.Context, *Req) (*Res, error) {
		reached = true
		return new(Res), nil
	})
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		return &api.Info{Node: api.Node{Info: v.daemon}, LeaderFeatures: v.leader.Features}, nil
	})
	if v.stated != nil || v.noLeader {
		rpc.Serve(mux, api.CallLeader, func(context.Context, *api.Empty) (*api.ClusterProtocol, error) {
			if v.noLeader {
				return nil, api.NotDone("no quorum")
			}
			return v.stated, nil
		})
	}
	client := rpc.NewLocalClient(clitest.ServeLocal(t, mux))
	defer client.Close()
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	_, err := Call(cmd, NewDaemon(client), call, req)
	return reached, err
}

func TestDeployToOtherReleases(t *testing.T) {
	released.Add(t, released.SlowStart)
	today, last, of05 := api.NodeInfo{}.WithProtocol(), released.NodeInfo(t, released.Last), released.NodeInfo(t, released.Version05)
	silent := &api.ClusterProtocol{}
	const tooOld = "the cluster runs a version of orch older than 0.6.0, which does not work with 0.7: upgrade the cluster to 0.6.0 first"
	const needs = "`x-orch.slow_start` needs orch 0.7 on all nodes: upgrade "
	for name, tt := range map[string]struct {
		versions
		plain, withKey string // the refusals
	}{
		"today":               {versions{daemon: today, leader: today, stated: &api.ClusterProtocol{Lowest: api.ThisProtocol}}, "", ""},
		"a worker of 0.6.0":   {versions{daemon: today, leader: today, stated: &api.ClusterProtocol{Lowest: api.OldestProtocol, Behind: []string{"n3"}}}, "", needs + "n3 first"},
		"a leader of 0.6.0":   {versions{daemon: today, leader: last, stated: silent}, "", needs + "the nodes first"},
		"0.6.0":               {versions{daemon: last, leader: last, stated: silent}, "", needs + "the nodes first"},
		"only the leader 0.5": {versions{daemon: last, leader: of05, stated: silent}, tooOld, tooOld},
		"0.5":                 {versions{daemon: of05, stated: silent}, tooOld, tooOld},
		"0.3":                 {versions{daemon: released.NodeInfo(t, released.Version03)}, tooOld, tooOld},
	} {
		for slowStart, want := range map[time.Duration]string{0: tt.plain, time.Minute: tt.withKey} {
			req := &api.DeployRequest{Services: []api.ServiceSpec{{Balance: api.Balance{SlowStart: slowStart}}}}
			reached, err := callAt(t, tt.versions, api.CallDeploy, req)
			if reached != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s, with the slow start %v: sent %t, %v; want %q", name, slowStart, reached, err, want)
			}
			if reached, _ := callAt(t, tt.versions, api.CallPlan, &api.PlanRequest{Deploy: req}); slowStart != 0 && reached != (want == "") {
				t.Errorf("%s: the plan was sent: %t", name, reached)
			}
		}
	}
}

// An old daemon would ignore --rehearse, and restore for real. It may still be asked for a backup.
func TestCallsOfAnOldDaemon(t *testing.T) {
	old := versions{daemon: released.NodeInfo(t, released.Version03)}
	reached, err := callAt(t, old, api.CallRestoreFromStore, &api.RestoreFromStoreRequest{})
	if reached || !strings.Contains(fmt.Sprint(err), "the daemon runs a version of orch older than 0.6.0") {
		t.Errorf("a restore: sent %t, %v", reached, err)
	}
	if reached, err := callAt(t, old, api.CallNodes, &api.NodesRequest{}); !reached {
		t.Errorf("a read: %v", err)
	}
}

func TestNewFlagForADaemonOfTheLastRelease(t *testing.T) {
	released.Add(t, api.Addition{Name: "`--new`", Request: func(req any) bool { _, is := req.(*api.JoinRequest); return is }})
	reached, err := callAt(t, versions{daemon: released.NodeInfo(t, released.Last)}, api.CallJoin, &api.JoinRequest{})
	if reached || !strings.Contains(fmt.Sprint(err), "`--new` needs orch 0.7") {
		t.Errorf("to the last release: sent %t, %v", reached, err)
	}
	if reached, err := callAt(t, versions{daemon: api.NodeInfo{}.WithProtocol()}, api.CallJoin, &api.JoinRequest{}); !reached {
		t.Errorf("to this release: %v", err)
	}
}

// A manager moves a floating address by itself, so a user can do that while the cluster has no quorum.
func TestChangeThatNeedsNoLeader(t *testing.T) {
	leaderless := versions{daemon: api.NodeInfo{}.WithProtocol(), noLeader: true}
	if reached, err := callAt(t, leaderless, api.CallMoveAddress, &api.MoveAddressRequest{}); !reached {
		t.Errorf("the move was not sent: %v", err)
	}
	if reached, err := callAt(t, leaderless, api.CallDeploy, &api.DeployRequest{}); reached || api.CodeOf(err) != api.CodeUnavailable {
		t.Errorf("a deploy: sent %t, %v", reached, err)
	}
}
