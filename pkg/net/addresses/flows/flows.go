// Package flows keeps the open connections of a floating address when the address moves.
//
// The node of a task knows the task's connections, so nothing is lost with the old holder. The new holder asks
// every node for these connections. pkg/net/dataplane/floating.go has the kernel's side.
package flows

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/rpc"
)

// addresses reads the records of package addresses.
var addresses = api.RecordKind[api.FloatingAddress]{Name: network.FloatingKind, Shared: true}

// Dataplane is the node's load balancer.
type Dataplane interface {
	FollowHolder(addr, holder netip.Addr) ([]api.OpenFlow, error)
	AdoptFlows(addr netip.Addr, flows []api.OpenFlow) error
	AwaitFlows(addr netip.Addr, length time.Duration) error
}

// Keeper is a node's part in keeping connections.
type Keeper struct {
	Node api.NodeID
	// View returns the node's view of the cluster, or nil before the first one.
	View func() *api.Snapshot
	// Suspects returns the nodes that gossip considers dead.
	Suspects  func() map[api.NodeID]bool
	Peers     *rpc.Pool
	Dataplane Dataplane
	Log       *slog.Logger
}

const (
	// beforeLimit is how long a silent node can delay the move of an address.
	beforeLimit = time.Second
	// switchTime is how long clients and routers may take to follow an announcement.
	switchTime = time.Second
	afterLimit = 10 * time.Second
)

// FollowHolder answers the new holder of an address. It refuses a node whose labels keep the address away. A drained node
// may still hold the address for a while.
func (k *Keeper) FollowHolder(ctx context.Context, req *api.FollowHolderRequest) (*api.OpenFlows, error) {
	view, caller := k.View(), rpc.CallerOf(ctx).Node
	if view == nil {
		return nil, api.Errorf(api.CodeUnavailable, "the node does not have the cluster's state yet")
	}
	if view.Nodes[caller] == nil || !view.Nodes[caller].Addr.Is4() {
		return nil, api.Errorf(api.CodeDenied, "the caller is not a known node of this cluster")
	}
	floating, err := addresses.Get(view, req.Addr.String())
	if err != nil {
		return nil, err
	}
	if floating == nil {
		return nil, api.Errorf(api.CodeNotFound, "%s is not a floating address", req.Addr)
	}
	if n := view.Nodes[caller]; !network.MayHold(view, n, floating.Labels) {
		return nil, api.Errorf(api.CodeDenied, "the labels of node %s do not let it hold %s", n.Hostname, req.Addr)
	}
	open, err := k.Dataplane.FollowHolder(req.Addr, view.Nodes[caller].Addr)
	return &api.OpenFlows{Flows: open}, err
}

// Before takes over the connections of an address. The new holder calls it before it announces the address:
// a packet that goes to the wrong task resets its connection.
func (k *Keeper) Before(ctx context.Context, addr netip.Addr) { k.collect(ctx, addr, beforeLimit) }

// Await keeps the connections that begin at the old holder between Before and the announcement. Their packets go
// unanswered until After has brought them.
func (k *Keeper) Await(addr netip.Addr) {
	if err := k.Dataplane.AwaitFlows(addr, switchTime+beforeLimit); err != nil {
		k.Log.Warn("cannot wait for the connections that begin during the move; some may be reset", "address", addr, "err", err)
	}
}

// After takes over the connections that went through the old holder during the move, and those of nodes that
// answered too late. It waits until clients have followed the announcement. Ctx must end with the claim.
func (k *Keeper) After(ctx context.Context, addr netip.Addr) {
	if wait.Sleep(ctx, switchTime) {
		k.collect(ctx, addr, afterLimit)
	}
}

// collect adopts each answer at once: a silent node must not delay the connections of the others.
// It only logs failures. Most connections survive them, because all nodes balance alike.
func (k *Keeper) collect(ctx context.Context, addr netip.Addr, limit time.Duration) {
	view := k.View()
	if view == nil || view.Nodes[k.Node] == nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	suspects := k.Suspects()
	homes := nodesOfTasks(view)
	var asking sync.WaitGroup
	for _, n := range view.Nodes {
		if n.ID != k.Node && (suspects[n.ID] || n.State == api.NodeDown) {
			continue
		}
		asking.Go(func() {
			open, err := k.ask(limited, n, addr, view.Nodes[k.Node].Addr)
			open = slices.DeleteFunc(open, func(f api.OpenFlow) bool { return homes[f.Task] != "" && homes[f.Task] != n.ID })
			if len(open) > 0 && err == nil {
				err = k.Dataplane.AdoptFlows(addr, open)
			}
			if err != nil && ctx.Err() == nil {
				k.Log.Warn("cannot take over the open connections to a node's tasks; some may be reset", "address", addr, "node", n.Hostname, "err", err)
			}
		})
	}
	asking.Wait()
}

// nodesOfTasks returns the node of each task's address. A node's answer counts only for its own tasks.
func nodesOfTasks(view *api.Snapshot) map[netip.Addr]api.NodeID {
	nodes := map[netip.Addr]api.NodeID{}
	for _, t := range view.Tasks {
		if t.HasAddress() {
			nodes[t.Endpoint.Addr] = t.NodeID
		}
	}
	return nodes
}

func (k *Keeper) ask(ctx context.Context, n *api.Node, addr, self netip.Addr) ([]api.OpenFlow, error) {
	if n.ID == k.Node {
		return k.Dataplane.FollowHolder(addr, self)
	}
	open, err := rpc.Do(ctx, k.Peers.Node(n), api.CallFollowHolder, &api.FollowHolderRequest{Addr: addr})
	if err != nil {
		return nil, err
	}
	return open.Flows, nil
}
