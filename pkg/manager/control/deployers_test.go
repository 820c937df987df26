package control

import (
	"context"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// pipeline is a cluster of one manager, with a deployer for the stack shop.
type pipeline struct {
	*peer
	t  *testing.T
	ci *rpc.Client
}

func newPipeline(t *testing.T, grants ...api.Grant) pipeline {
	g := newGroup(t, 1)
	g.commit(t, activateAll)
	m := g.leader(t)
	m.registry.Store(true)
	user := api.AddUserRequest{Name: "ci", Role: api.UserDeployer, Scope: &api.Scope{Stacks: []string{"shop"}, Grants: grants}}
	return pipeline{m, t, g.user(t, user, m.Replica.Snapshot().Nodes[m.Node].APIAddr())}
}

// deploy deploys shop_web with a mount.
func (p pipeline) deploy(by *rpc.Client, m api.Mount) error {
	web := spec("shop_web")
	m.Type, m.Target = api.MountVolume, "/data"
	web.Task.Mounts = []api.Mount{m}
	p.has.Store(m.DriverOptions["device"], true)
	req := &api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{web}}
	if m.DriverOptions == nil {
		req.ExternalVolumes = []string{m.Source}
		p.made.LoadOrStore(m.Source, api.MadeVolume{Name: m.Source, Driver: "local", Stack: "shop"})
	}
	_, err := rpc.Do(changingVolumes(p.t), by, api.CallDeploy, req)
	return err
}

// changingVolumes returns the context of a call that may give shop_web another volume, or further copies of one.
func changingVolumes(t *testing.T) context.Context {
	return api.Accept(deadline(t), "empty:shop_web", "split:shop_data", "split:shop_old", "split:shop_plain")
}

func (p pipeline) mustDeploy(by *rpc.Client, m api.Mount) {
	p.t.Helper()
	if err := p.deploy(by, m); err != nil {
		p.t.Fatal(err)
	}
}

// attempt is a call that any user may try.
type attempt func(by *rpc.Client) error

func attemptOf[Req, Res any](t *testing.T, call api.UnaryCall[Req, Res], req Req) attempt {
	return func(by *rpc.Client) error {
		_, err := rpc.Do(changingVolumes(t), by, call, &req)
		return err
	}
}

// onlyAdminMay checks that the deployer's request is refused with some words, and that an admin's succeeds.
func (p pipeline) onlyAdminMay(name string, do attempt, words string) {
	p.t.Helper()
	if err := do(p.ci); api.CodeOf(err) != api.CodeDenied || !strings.Contains(err.Error(), words) {
		p.t.Errorf("%s by the deployer: %v", name, err)
	} else if err := do(p.client); err != nil {
		p.t.Errorf("%s by an admin: %v", name, err)
	}
}

func bindOptions(device string) map[string]string {
	return map[string]string{"type": "none", "o": "bind", "device": device}
}

// An earlier version has let a deployer store a path with "..", in a spec or in a volume's options. The kernel resolves that
// path anew for each task.
func TestStoredPathStartsNoTask(t *testing.T) {
	t.Parallel()
	const device = "/srv/shop/link/.."
	for name, stored := range map[string]api.Mount{"spec": {Source: "shop_data", DriverOptions: bindOptions(device)}, "volume": {Source: "shop_old"}} {
		t.Run(name, func(t *testing.T) {
			p := newPipeline(t, "path=/srv/shop")
			p.mustDeploy(p.client, stored)
			p.made.Store(stored.Source, api.MadeVolume{Name: stored.Source, Driver: "local", Options: bindOptions(device), Stack: "shop"})
			p.onlyAdminMay("deploy", func(by *rpc.Client) error { return p.deploy(by, stored) }, device)
			p.onlyAdminMay("restart", attemptOf(t, api.CallRestart, api.RestartRequest{Names: []string{"shop_web"}}), device)
			p.onlyAdminMay("forced update", attemptOf(t, api.CallUpdate, api.UpdateRequest{Service: "shop_web", Force: true}), device)
			p.onlyAdminMay("scale", attemptOf(t, api.CallScale, api.ScaleRequest{Replicas: map[string]int{"shop_web": 7}}), device)
			if err := attemptOf(t, api.CallScale, api.ScaleRequest{Replicas: map[string]int{"shop_web": 0}})(p.ci); err != nil {
				t.Errorf("the deployer cannot stop the service: %v", err)
			}
			p.mustDeploy(p.ci, api.Mount{Source: "shop_plain"})
			p.onlyAdminMay("rollback", attemptOf(t, api.CallSteer, api.SteerRequest{Service: "shop_web", Action: api.SteerRollback}), device)
		})
	}
}

// A volume keeps its options, whatever a spec says. So the spec alone does not show that a task gets a path of the node.
func TestVolumeWithAPathNeedsAGrant(t *testing.T) {
	t.Parallel()
	const words = "--grant-add path=/etc"
	p := newPipeline(t)
	p.mustDeploy(p.client, api.Mount{Source: "shop_old"})
	p.made.Store("shop_old", api.MadeVolume{Name: "shop_old", Driver: "local", Options: bindOptions("/etc"), Stack: "shop"})
	if err := attemptOf(t, api.CallRestart, api.RestartRequest{Names: []string{"shop_web"}})(p.ci); err != nil {
		t.Errorf("a restart needs no grant: %v", err)
	}
	p.onlyAdminMay("update", attemptOf(t, api.CallUpdate, api.UpdateRequest{Service: "shop_web", AddEnv: []string{"A=b"}}), words)
	p.mustDeploy(p.ci, api.Mount{Source: "shop_plain"})
	back := attemptOf(t, api.CallRollBackStack, api.RollBackStackRequest{Stack: "shop", To: 1})
	if err := back(p.ci); api.CodeOf(err) != api.CodeDenied || !strings.Contains(err.Error(), words) {
		t.Errorf("rollback of the stack: %v", err)
	}
}
