package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/nameserver"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/net/wireguard"
	"github.com/orch-dev/orch/pkg/node/departure"
	"github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
)

// Leave takes this node out of its cluster in two steps and reports the progress. Depart
// lets the cluster forget the node, and forgetCluster removes everything of the cluster
// from the node.
func (n *node) Leave(ctx context.Context, req *api.LeaveRequest, tell func(*api.LeaveProgress) error) error {
	return n.leave(ctx, req, tell, func() {})
}

// dismissLimit is how long a dismissed node tries to depart. The node is drained already, so it has little to wait for.
const dismissLimit = time.Minute

// Dismiss is Leave at the leader's request. It answers between the two steps, because the second one ends the node's
// connections. The departure outlasts the call, so that a change of leader leaves no removed node with its identity.
func (n *node) Dismiss(context.Context, *api.Empty) (*api.Empty, error) {
	result := make(chan error, 2)
	go func() {
		ctx, cancel := context.WithTimeout(n.ctx, dismissLimit)
		defer cancel()
		wait.Poll(ctx, 100*time.Millisecond, func() bool { // a node that has just been demoted would ask for that again
			_, err := n.manager()
			return err != nil
		})
		err := n.leave(ctx, &api.LeaveRequest{}, func(*api.LeaveProgress) error { return nil }, func() { result <- nil })
		if err != nil {
			n.log.Error("cannot leave the cluster, as an admin has asked", "err", err)
		}
		result <- err
	}()
	return &api.Empty{}, <-result
}

// leave calls departed once the cluster has removed the node.
func (n *node) leave(ctx context.Context, req *api.LeaveRequest, tell func(*api.LeaveProgress) error, departed func()) error {
	n.changing.Lock()
	defer n.changing.Unlock()
	if err := n.yieldIfCopy(ctx); err != nil {
		return err
	}
	if m, err := n.member(); err == nil {
		leaving := departure.Node{
			ID: m.self.Node, View: m.view, StopTask: m.engine.StopTask, Log: m.log,
			Manager: func() *rpc.Client { return m.peers.Manager(m.managers.Addr()) },
			Manages: func() bool { return m.manager.Load() != nil },
		}
		if err := leaving.Depart(ctx, req, tell); err != nil {
			return err
		}
		departed()
		m.addresses.HandOver(m.ctx, "is leaving the cluster")
		if err := m.gossip.members.Leave(time.Second); err != nil {
			n.log.Warn("cannot tell the other nodes that this one leaves", "err", err)
		}
	} else if !req.Force || n.current() == (out{}) {
		return err
	}
	if err := n.forgetCluster(req.Purge); err != nil {
		return fmt.Errorf("this node has left the cluster, but still has parts of it (repeat with `orch leave --force`): %w", err)
	}
	n.log.Info("this node has left its cluster")
	return tell(&api.LeaveProgress{Line: "This node has left the cluster.", Left: true})
}

// yieldIfCopy keeps a copy from removing its original. A member that has not got the state yet may be a copy, and
// so may one whose address has changed while it ran.
func (n *node) yieldIfCopy(ctx context.Context) error {
	m, running := n.current().(*member)
	if !running {
		return nil
	}
	var original netip.Addr
	if !hasAddr(m.self.Addr) {
		original = n.findOriginal(ctx, n.id.Get(), m.self.Addr, false)
	} else if m.view() == nil {
		original = n.askForOriginal(ctx, n.id.Get(), m.self.Addr)
	}
	if !original.IsValid() {
		return nil
	}
	return n.yield(m, original)
}

// removeTasks removes the node's containers. The guard of singletons ends by itself when none is
// left. Images that contain orch itself are large, so they go too. purge also removes the sandbox image.
func (b *base) removeTasks(ctx context.Context, self identity.Self, purge bool) error {
	engine, err := docker.New(b.engineConfig(self))
	if err != nil {
		return err
	}
	defer func() { _ = engine.Close() }()
	ctx, cancel := whileEngineAnswers(ctx, engine, enginePatience, ownWorkLimit)
	defer cancel()
	err = errors.Join(engine.Purge(ctx), mirrors.NewKeeper(mirrors.Config{Host: b.mirrorHost(), Engine: engine}).Release(ctx), os.RemoveAll(fenceDir(b.RunDir)), b.removeSockets())
	if err == nil {
		err = errors.Join(engine.Images.RemovePrograms(ctx), engine.Images.RemoveSecondTags(ctx))
	}
	if err == nil && purge {
		err = engine.RemoveSandboxImage(ctx)
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return err
}

// removeNetwork removes the name server, interfaces, routes and rules, and the plan in the data plane. purge also
// removes the data plane's programs and maps, and restores kernel settings.
func (b *base) removeNetwork(ctx context.Context, self identity.Self, purge bool) error {
	links, err := b.openLinks(self, "")
	if err != nil {
		return err
	}
	if err := errors.Join(nameserver.Remove(namesDir(b.RunDir)), links.Purge(), os.RemoveAll(b.addressFile()), b.removeLabels(), wireguard.New("", ownerTag(self.ClusterID)).Purge()); err != nil {
		return err
	}
	if purge {
		return errors.Join(dataplane.Purge(b.PinDir), b.sysctls.Restore())
	}
	uplink, err := netdev.UplinkOf(self.Addr)
	if err != nil { // the node has another address: the uplink of the data plane is unknown
		return errors.Join(dataplane.Purge(b.PinDir), b.sysctls.ReleasePorts(nil))
	}
	plane, err := b.openPlane(self, uplink, nil)
	if err != nil {
		return err
	}
	nothing := api.NetworkPlan{Node: self.Node, Underlay: self.Addr, Pool: netip.MustParsePrefix(self.Pool)} // openLinks has parsed it
	if err := errors.Join(plane.Apply(ctx, nothing), plane.Close(), dataplane.RemoveMergeDevice()); err != nil {
		return err
	}
	return b.sysctls.ReleasePorts(nil)
}

// removeRaft removes a manager's copy of the cluster's state, its keys and its history.
func (b *base) removeRaft() error {
	b.trail.Forget()
	if err := os.RemoveAll(b.historyDir()); err != nil {
		return fmt.Errorf("remove the history: %w", err)
	}
	if err := os.RemoveAll(b.id.RaftDir()); err != nil {
		return fmt.Errorf("remove the Raft state: %w", err)
	}
	return nil
}

func (b *base) historyDir() string { return filepath.Join(b.StateDir, "history") }

func (b *base) imageDir() string { return filepath.Join(b.StateDir, "images") }
