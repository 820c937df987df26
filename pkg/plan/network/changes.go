package network

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

type serviceSet map[api.ServiceID]bool

// changes says which inputs may differ from those of the last plan.
type changes struct {
	all      bool       // something that any service's share may depend on, such as a node or a network
	specs    bool       // a service itself
	links    bool       // Input.Links
	services serviceSet // those with a change of their own, of a task, or of a task's link
}

// changesOf takes time only for the objects that differ. It leaves out the changes that the planners cannot notice.
func changesOf(old, in Input) changes {
	all := changes{all: true, specs: true}
	refs, known := since(old.View, in.View)
	sameMachine := old.Node == in.Node && slices.Equal(old.Local, in.Local)
	if !known || !sameMachine || !maps.Equal(old.Suspects, in.Suspects) {
		return all
	}
	c := changes{services: serviceSet{}, links: !maps.Equal(old.Links, in.Links)}
	if c.links {
		c.addLinks(old, in)
	}
	for ref := range refs {
		switch {
		case ref.Kind == api.KindTask:
			c.addTask(old, in, api.TaskID(ref.ID))
		case sameObject(old.View, in.View, ref):
		case ref.Kind == api.KindService:
			c.specs = true
			c.services[api.ServiceID(ref.ID)] = true
		default:
			return all
		}
	}
	return c
}

func (c *changes) addLinks(old, in Input) {
	for _, links := range []map[api.TaskID]int{old.Links, in.Links} {
		for id := range links {
			if t := in.View.Tasks[id]; t != nil && old.Links[id] != in.Links[id] {
				c.services[t.ServiceID] = true
			}
		}
	}
}

func (c *changes) addTask(old, in Input, id api.TaskID) {
	was, is := old.View.Tasks[id], in.View.Tasks[id]
	same := reflect.DeepEqual(traitsOf(old.View, was), traitsOf(in.View, is))
	if _, linked := in.Links[id]; linked || isOnNode(was, in.Node) || isOnNode(is, in.Node) {
		same = same && sameOwnTask(was, is)
	}
	for _, t := range []*api.Task{was, is} {
		if t != nil && !same {
			c.services[t.ServiceID] = true
		}
	}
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
		return sameExcept(old.Cluster, view.Cluster, func(c *api.Cluster) {
			c.Meta, c.AddrCursor = api.Meta{}, netip.Addr{}
			c.Departing = nil // the views have them as services
		})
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

// isPast reports whether a task's endpoint is gone, and no client waits because of the task.
func isPast(view *api.Snapshot, t *api.Task) bool {
	return t.Endpoint.State == api.EndpointGone && !promises(view, view.Services[t.ServiceID], t, ByPort)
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
	if t == nil || isPast(view, t) {
		return nil
	}
	return &traits{
		service: t.ServiceID, serviceName: t.ServiceName, slot: t.Slot, version: t.SpecVersion, node: t.NodeID, networks: t.Networks,
		addr: t.Endpoint.Addr, endpoint: t.Endpoint.State, rank: rankOf(t), live: isReachable(view, t), hasProcess: hasProcess(t),
		promises: promises(view, view.Services[t.ServiceID], t, ByPort), successor: t.Successor, awaitsPeers: t.Status.AwaitsPeers,
	}
}
