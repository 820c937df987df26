package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// applied is the version of the network plan in the kernel, with the tasks' interfaces.
type applied struct {
	version api.Version
	links   map[api.TaskID]int
}

// networkInterval is how often the network is applied even if nothing changes. It restores
// what other programs removed: tunnel devices, or reserved ports (`sysctl --system`).
const networkInterval = 10 * time.Second

// syncNetwork keeps the data plane and the name server equal to the view, without the
// endpoints that are dead according to gossip. syncFollower passes the result on.
func (a *Agent) syncNetwork(ctx context.Context) {
	var failed failure
	suspected := make(suspicions)
	again := time.NewTicker(networkInterval)
	defer again.Stop()
	for ctx.Err() == nil {
		var nextSilent <-chan time.Time
		gossip := a.Gossip.Changed()
		view, viewChanged := a.view.Get()
		links, linksChanged := a.links.Get()
		_, localChanged := a.local.Get()
		machines, machinesChanged := a.silentMachines.Get()
		if view != nil && view.Cluster != nil {
			suspects := a.Gossip.Suspects()
			died := a.Gossip.Died()
			ownKnowledge := slices.Concat(withHalts(view, a.Gossip.Halting(), died), withoutDead(view, died), withSilence(view, machines, suspects))
			now := shown{view.With(ownKnowledge), suspects}
			err := a.updateNetwork(ctx, now, links)
			var silent []netip.Addr
			silent, nextSilent = suspected.update(now, a.Node, time.Now())
			a.Dataplane.SetSilent(silent)
			a.noteNetwork(err)
			if failed.isNew(err) {
				a.Log.Error("cannot apply the network", "index", view.Index, "err", err)
			}
			if err != nil {
				wait.Sleep(ctx, retryDelay)
				continue
			}
			a.applied.Set(applied{view.Version(), links})
			a.shown.Set(now)
		}
		select {
		case <-ctx.Done():
		case <-gossip:
		case <-nextSilent:
		case <-viewChanged:
		case <-linksChanged:
		case <-localChanged:
		case <-machinesChanged:
		case <-a.reapply:
			a.isApplied = false
		case <-again.C:
			a.reserved, a.isApplied = nil, false
		}
	}
}

// ApplyAgain applies the network although its plan is the same. The data plane and the tunnels then read the uplink's MTU.
func (a *Agent) ApplyAgain() { a.reapply.send() }

// SetLocal tells the agent which addresses the machine has, sorted. The first call must come before Run. Otherwise the first
// plan may lack the ports on these addresses.
func (a *Agent) SetLocal(ranges []netip.Prefix) {
	if known, _ := a.local.Get(); !slices.Equal(known, ranges) {
		a.local.Set(ranges)
		a.Changed()
	}
}

// Local returns the addresses of the last SetLocal.
func (a *Agent) Local() []netip.Prefix {
	ranges, _ := a.local.Get()
	return ranges
}

// updateNetwork applies the network, unless nothing has changed that concerns this node.
func (a *Agent) updateNetwork(ctx context.Context, now shown, links map[api.TaskID]int) error {
	local, _ := a.local.Get()
	planned, changed := a.planner.Plan(network.Input{View: now.view, Node: a.Node, Suspects: now.suspects, Links: links, Local: local})
	if a.isApplied && !changed {
		return nil
	}
	planned.Plan.Rules.Blocked = a.blocks.Of(now.view)
	err := a.applyNetwork(ctx, planned.Plan, planned.Zone)
	a.isApplied = err == nil
	return err
}

// shown is the view that the data plane has.
type shown struct {
	view     *api.Snapshot // with what gossip and the node's own probes say
	suspects map[api.NodeID]bool
}

// Serving returns the view that the data plane has, nil before the first. The channel is closed at the next change.
func (a *Agent) Serving() (*api.Snapshot, <-chan struct{}) {
	now, changed := a.shown.Get()
	return now.view, changed
}

// syncFollower keeps the Follower equal to the data plane. A version is acknowledged when both have it, so that
// no node sends clients to a task that stops.
func (a *Agent) syncFollower(ctx context.Context) {
	_, _ = a.shown.Await(ctx, func(now shown) bool {
		if now.view != nil && ctx.Err() == nil {
			a.Follower.Follow(ctx, now.view, now.suspects)
			a.settled.Set(now.view.Version())
			a.reports.ack(now.view.Version())
		}
		return false
	})
}

func (a *Agent) applyNetwork(ctx context.Context, plan api.NetworkPlan, zone api.Zone) error {
	a.makeTunnels(&plan)
	a.guardMembers(plan.Members)
	// A port is reserved before the data plane answers on it, and released after.
	ports := plan.Published()
	reserve := a.reserved == nil || !slices.Equal(*a.reserved, ports)
	var reserveErr error
	if reserve {
		a.reserved, reserveErr = nil, a.Ports.ReservePorts(ports)
	}
	if err := a.Dataplane.Apply(ctx, plan); err != nil {
		return err
	}
	if before, _ := a.pairSteps.Get(); before != plan.Tunnels.Steps {
		a.pairSteps.Set(plan.Tunnels.Steps)
		a.Changed()
	}
	if reserve {
		if err := errors.Join(reserveErr, a.Ports.ReleasePorts(ports)); a.unreserved.isNew(err) {
			a.Log.Error("cannot reserve the published ports: connections that this node opens from them may fail", "err", err)
		} else if err == nil {
			a.reserved = &ports
		}
	}
	a.Names.Set(zone)
	return nil
}

// withoutDead marks the endpoints of dead tasks as gone. The store will soon say the same,
// and only the store can make an endpoint ready again.
func withoutDead(view *api.Snapshot, died map[api.TaskID]bool) []api.Change {
	var changes []api.Change
	for id := range died {
		if t := view.Tasks[id]; t != nil && t.Endpoint.State != api.EndpointGone {
			dead := *t
			dead.Endpoint.State = api.EndpointGone
			changes = append(changes, api.Change{Task: &dead})
		}
	}
	return changes
}

// withHalts marks the tasks that stop with their machines, and have not died yet. The store never says that.
func withHalts(view *api.Snapshot, halting, died map[api.TaskID]bool) []api.Change {
	var changes []api.Change
	for id := range halting {
		if t := view.Tasks[id]; t != nil && !died[id] && t.Endpoint.State != api.EndpointGone {
			changes = append(changes, api.Change{Task: network.Halting(view, t)})
		}
	}
	return changes
}

// makeTunnels creates the devices of a plan and adds their indexes to the plan. New devices
// have new keys, and new members have new sessions, of which the managers must learn.
func (a *Agent) makeTunnels(plan *api.NetworkPlan) {
	devices, err := a.Tunnels.Apply(*plan)
	if err != nil {
		a.Log.Error("cannot encrypt traffic to other nodes: it is dropped", "err", err)
	}
	plan.Tunnels.Devices = devices
	peersChange := len(devices) > 0 && len(plan.Members) != a.tunnelMembers
	if peersChange || !slices.Equal(devices, a.tunnelDevices) {
		a.tunnelDevices, a.tunnelMembers = devices, len(plan.Members)
		a.Changed()
	}
}

func (a *Agent) guardMembers(members []api.Member) {
	addrs := make([]netip.Addr, len(members))
	for i, m := range members {
		addrs[i] = m.Addr
	}
	if err := a.Links.GuardMembers(addrs); err != nil {
		a.Log.Error("cannot keep other programs on this node from sending VXLAN packets to its members", "err", err)
	}
}

// attachment says how this process has set up a task's interface.
type attachment struct {
	netns     string
	encrypted bool // see Links.Attach
}

// attach creates a task's interface and name server, and waits until the data plane knows the task.
// A task with a network mode needs neither.
func (a *Agent) attach(ctx context.Context, t *api.Task, netns string) error {
	if t.Spec.NetworkMode != "" {
		return nil
	}
	view := a.View()
	links, _ := a.links.Get()
	ifindex := links[t.ID]
	wanted := attachment{netns, view.OnEncrypted(t.Networks) || network.HasPeers(view, a.Node)}
	if known, _ := a.attached.Load(t.ID); known != wanted || ifindex == 0 { // each step of a running task comes here
		var err error
		if ifindex, err = a.Links.Attach(t.ID, netns, t.Endpoint.Addr, wanted.encrypted); err != nil {
			return fmt.Errorf("connect to the network: %w", err)
		}
		a.attached.Store(t.ID, wanted)
	}
	if err := a.Names.Join(t.ID, netns); err != nil {
		return err
	}
	a.setLink(t.ID, ifindex)
	created := api.Version{Epoch: view.Version().Epoch, Index: t.Meta.Created}
	_, err := a.applied.Await(ctx, func(now applied) bool {
		return now.links[t.ID] == ifindex && now.version.Compare(created) >= 0
	})
	if err == nil && view.Cluster.TrustsService(t.ServiceID) {
		a.settle(ctx) // the Follower must know a trusted proxy's address before its first request
	}
	return err
}

func (a *Agent) detach(id api.TaskID) error {
	a.attached.Delete(id)
	a.Names.Leave(id)
	if err := a.Links.Detach(id); err != nil {
		return fmt.Errorf("disconnect from the network: %w", err)
	}
	a.setLink(id, 0)
	return nil
}

// setLink records the index of a task's interface, 0 for none.
func (a *Agent) setLink(id api.TaskID, ifindex int) {
	if links, _ := a.links.Get(); links[id] == ifindex {
		return
	}
	a.links.Update(func(links map[api.TaskID]int) map[api.TaskID]int {
		next := maps.Clone(links)
		if next == nil {
			next = make(map[api.TaskID]int)
		}
		next[id] = ifindex
		if ifindex == 0 {
			delete(next, id)
		}
		return next
	})
}

// settleLimit bounds the wait of settle, because the kernel may reject the network.
const settleLimit = 2 * time.Second

// settle waits until the data plane and the Follower have the current view. This node must stop
// sending clients to a task before the task stops. After a restart of the daemon, the kernel may
// still have an old plan with the task as a backend.
func (a *Agent) settle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	wanted := a.version()
	_, _ = a.settled.Await(ctx, func(v api.Version) bool { return v.Compare(wanted) >= 0 })
}
