package main

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/keeper"
	"github.com/orch-dev/orch/pkg/plan/routing"
)

// node does what a node's daemon does for its front door.
type node struct {
	socket  string
	keeper  *keeper.Keeper
	planner routing.Planner
	view    *api.Snapshot
}

const (
	nodeID   api.NodeID = "here"
	doorTask api.TaskID = "door"
)

func newNode(dir, name string) (*node, error) {
	n := &node{socket: filepath.Join(dir, name, "http", "door.sock")}
	var err error
	n.keeper, err = keeper.Listen(n.socket, slog.New(slog.DiscardHandler))
	return n, err
}

// hostName returns the host name of service i. The first one is what all contenders serve.
func hostName(i int) string {
	if i == 0 {
		return host
	}
	return fmt.Sprintf("app%05d.bench.example", i*7919%100_000) // in another order than the services' names
}

func serviceID(i int) api.ServiceID { return api.ServiceID(fmt.Sprintf("service%05d", i)) }

// reset starts with a service for each of some host names. Each has a task on this node, and a draining one
// on another.
func (n *node) reset(ctx context.Context, hosts int, secrets *api.DoorSecrets) error {
	here, there := upstreamAddr, upstreamAddr.Next()
	changes := []api.Change{
		{Cluster: &api.Cluster{HTTP: &api.HTTPSettings{}}},
		{Node: &api.Node{ID: nodeID, State: api.NodeReady, Addr: here}},
		{Node: &api.Node{ID: "there", State: api.NodeReady, Addr: there}},
	}
	for i := range hosts {
		svc := &api.Service{ID: serviceID(i), Spec: api.ServiceSpec{
			Name: fmt.Sprintf("app%05d_web", i),
			HTTP: []api.HTTPRoute{{Host: hostName(i), Port: upstreamPort, Plain: true}},
		}}
		changes = append(changes, api.Change{Service: svc},
			api.Change{Task: newTask(svc, "1", nodeID, api.Endpoint{State: api.EndpointReady, Addr: here})},
			api.Change{Task: newTask(svc, "2", "there", api.Endpoint{State: api.EndpointDraining, Addr: there})})
	}
	n.view, n.planner = new(api.Snapshot).With(changes), routing.Planner{}
	n.keeper.SetSecrets(secrets)
	return n.apply(ctx)
}

func newTask(svc *api.Service, slot string, on api.NodeID, endpoint api.Endpoint) *api.Task {
	return &api.Task{
		ID: api.TaskID(svc.ID) + api.TaskID(slot), ServiceID: svc.ID, NodeID: on, Desired: api.DesiredRun,
		Status: api.TaskStatus{State: api.TaskRunning}, Endpoint: endpoint,
	}
}

// apply returns when these front doors follow the view.
func (n *node) apply(ctx context.Context, doors ...api.TaskID) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return n.keeper.Apply(ctx, n.planner.Plan(n.view, nodeID, nil), doors)
}

// changeEndpoint changes whether the second task of service i is draining.
func (n *node) changeEndpoint(i int) {
	task := *n.view.Tasks[api.TaskID(serviceID(i)+"2")]
	if task.Endpoint.State == api.EndpointReady {
		task.Endpoint.State = api.EndpointDraining
	} else {
		task.Endpoint.State = api.EndpointReady
	}
	n.view = n.view.With([]api.Change{{Task: &task}})
}

// changeRoute changes the route of service i.
func (n *node) changeRoute(i int) {
	svc := *n.view.Services[serviceID(i)]
	route := svc.Spec.HTTP[0]
	route.Strip = !route.Strip
	svc.Spec.HTTP = []api.HTTPRoute{route}
	n.view = n.view.With([]api.Change{{Service: &svc}})
}
