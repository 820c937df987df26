package network

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// step is a change of a task on another node. A side is nil if the task does not exist there, or if the planners pass over it.
type step struct{ was, is *api.Task }

// remoteSteps returns the changes of other nodes' tasks that the planners can notice. It returns false if the inputs may
// differ in anything else. It takes time only for the objects that differ.
func remoteSteps(old, in Input) (steps []step, only bool) {
	if old.View == nil || !sameButView(old, in) {
		return nil, false
	}
	refs, known := in.View.Since(old.View)
	seen := make(map[api.Ref]bool)
	for _, ref := range refs {
		if seen[ref] {
			continue
		}
		seen[ref] = true
		if ref.Kind != api.KindTask {
			if !sameObject(old.View, in.View, ref) {
				return nil, false
			}
			continue
		}
		id := api.TaskID(ref.ID)
		was, is := old.View.Tasks[id], in.View.Tasks[id]
		same := reflect.DeepEqual(traitsOf(old.View, was), traitsOf(in.View, is))
		_, linked := in.Links[id]
		switch own := linked || isOnNode(was, in.Node) || isOnNode(is, in.Node); {
		case own && (!same || !sameOwnTask(was, is)):
			return nil, false
		case !same:
			steps = append(steps, step{unlessPast(old.View, was), unlessPast(in.View, is)})
		}
	}
	return steps, known
}

func sameButView(old, in Input) bool {
	sameMachine := old.Node == in.Node && maps.Equal(old.Links, in.Links) && slices.Equal(old.Local, in.Local)
	return sameMachine && maps.Equal(old.Suspects, in.Suspects)
}

func isOnNode(t *api.Task, node api.NodeID) bool { return t != nil && t.NodeID == node }

func sameObject(old, view *api.Snapshot, ref api.Ref) bool {
	switch ref.Kind {
	case api.KindService:
		id := api.ServiceID(ref.ID)
		return sameExcept(old.Services[id], view.Services[id], func(svc *api.Service) { svc.Meta = api.Meta{} })
	case api.KindNode:
		id := api.NodeID(ref.ID)
		return sameExcept(old.Nodes[id], view.Nodes[id], func(n *api.Node) { n.Meta = api.Meta{} })
	case api.KindCluster:
		return sameExcept(old.Cluster, view.Cluster, func(c *api.Cluster) { c.Meta, c.AddrCursor = api.Meta{}, netip.Addr{} })
	}
	return false
}

// sameExcept compares copies of two objects, after erase has cleared some fields of each.
func sameExcept[T any](a, b *T, erase func(*T)) bool {
	if a == nil || b == nil {
		return a == b
	}
	x, y := *a, *b
	erase(&x)
	erase(&y)
	return reflect.DeepEqual(x, y)
}

// sameOwnTask compares what the planners read only of the node's own tasks, even after their endpoints are gone.
func sameOwnTask(was, is *api.Task) bool {
	if was == nil || is == nil {
		return was == is
	}
	return was.ServiceID == is.ServiceID && was.Stack == is.Stack && reflect.DeepEqual(&was.Spec, &is.Spec)
}

// unlessPast returns nil for a task whose endpoint is gone, unless clients wait because of it.
func unlessPast(view *api.Snapshot, t *api.Task) *api.Task {
	if t == nil || (t.Endpoint.State == api.EndpointGone && !promises(view, view.Services[t.ServiceID], t, ByPort)) {
		return nil
	}
	return t
}

// traits are what the planners of this package read of every task.
type traits struct {
	service          api.ServiceID
	serviceName      string
	slot             int
	version          api.Index
	node             api.NodeID
	networks         []api.NetworkID
	addr             netip.Addr
	endpoint         api.EndpointState
	rank             rank
	live, hasProcess bool

	promises, successor, awaitsPeers bool
}

// traitsOf returns nil for a task that the planners pass over.
func traitsOf(view *api.Snapshot, t *api.Task) *traits {
	if unlessPast(view, t) == nil {
		return nil
	}
	return &traits{
		service: t.ServiceID, serviceName: t.ServiceName, slot: t.Slot, version: t.SpecVersion, node: t.NodeID, networks: t.Networks,
		addr: t.Endpoint.Addr, endpoint: t.Endpoint.State, rank: rankOf(t), live: isLive(view, t), hasProcess: hasProcess(t),
		promises: promises(view, view.Services[t.ServiceID], t, ByPort), successor: t.Successor, awaitsPeers: t.Status.AwaitsPeers,
	}
}
