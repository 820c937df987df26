package rig

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	appPort = 8080
	// A container takes this long to start, and to stop.
	startTime = 300 * time.Millisecond
	stopTime  = 100 * time.Millisecond
	sandbox   = "hollow" // stands for the path of each task's network namespace
)

var containerID = strings.Repeat("c", 64)

// agentConfig returns the parts that are hollow on each node. ifindex stands for the interface of each task.
func agentConfig(m *member, ifindex int) agent.Config {
	containers := &engine{phases: make(map[api.TaskID]api.ContainerPhase)}
	for _, id := range m.Running {
		containers.phases[id] = api.ContainerRunning
	}
	return agent.Config{
		Node: m.Node.ID, Runtime: containers, Links: links{ifindex: ifindex}, Tunnels: noTunnels{}, Ports: noPorts{},
		Gossip: noGossip{}, Fence: noFence{}, Search: func() []string { return nil },
		Info: func(context.Context) api.NodeInfo { return m.Node.Info }, Now: time.Now, Log: errorLog.With("node", m.Node.Hostname),
	}
}

// connect returns a node's connection to the managers. The node calls them at its own address, which then is the
// source of its connections: managers limit the handshakes of each source.
func connect(m *member) (*agent.Directory, *rpc.Pool, error) {
	security, err := credentials(m.Cluster, api.RoleWorker, m.Node.ID)
	if err != nil {
		return nil, nil, err
	}
	var addrs []string
	for i := range managers {
		addrs = append(addrs, fmt.Sprint(m.Node.Addr, ":", firstPort+i))
	}
	pool := rpc.NewPool(security)
	return agent.NewDirectory(m.Node.ID, pool, "", addrs, func([]string) {}), pool, nil
}

// tapped is a connection to the managers that shows each update to tap, before the agent gets it.
type tapped struct {
	*agent.Directory
	tap func(*api.StateUpdate)
}

func (t tapped) StreamState(ctx context.Context, req api.StreamStateRequest, each func(*api.StateUpdate) error) error {
	return t.Directory.StreamState(ctx, req, func(u *api.StateUpdate) error {
		t.tap(u)
		return each(u)
	})
}

// Know keeps the addresses that connect has chosen.
func (tapped) Know([]string) {}

// engine is a container engine that only remembers the phase of each container. The stacks need none of the
// methods that it lacks.
type engine struct {
	agent.Runtime
	mu     sync.Mutex
	phases map[api.TaskID]api.ContainerPhase
}

func containerIn(phase api.ContainerPhase) api.ContainerState {
	return api.ContainerState{Phase: phase, SandboxRunning: true, NetNS: sandbox, ContainerID: containerID, ExposedPort: appPort}
}

func (e *engine) Tasks(context.Context) (map[api.TaskID]api.ContainerState, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := make(map[api.TaskID]api.ContainerState)
	for id, phase := range e.phases {
		all[id] = containerIn(phase)
	}
	return all, nil
}

func (e *engine) Task(_ context.Context, id api.TaskID) (api.ContainerState, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if phase, exists := e.phases[id]; exists {
		return containerIn(phase), nil
	}
	return api.ContainerState{}, nil
}

func (e *engine) enter(ctx context.Context, id api.TaskID, phase api.ContainerPhase, after time.Duration) error {
	if !wait.Sleep(ctx, after) {
		return ctx.Err()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.phases[id] = phase
	return nil
}

func (e *engine) StartTask(ctx context.Context, t *api.Task) error {
	return e.enter(ctx, t.ID, api.ContainerRunning, startTime)
}

func (e *engine) StopTask(ctx context.Context, id api.TaskID, _ time.Duration) error {
	return e.enter(ctx, id, api.ContainerExited, stopTime)
}

func (e *engine) RemoveTask(_ context.Context, id api.TaskID) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.phases, id)
	return nil
}

func (e *engine) KeepTask(ctx context.Context, id api.TaskID, _ time.Time) (time.Duration, error) {
	return 0, e.RemoveTask(ctx, id)
}

func (*engine) Watch(ctx context.Context, notify func(api.TaskID)) error {
	notify("")
	<-ctx.Done()
	return ctx.Err()
}

func (*engine) CreateSandbox(context.Context, *api.Task, api.SandboxNet) (string, error) {
	return sandbox, nil
}

func (*engine) Ping(context.Context) error                       { return nil }
func (*engine) EnsureImage(context.Context, *api.TaskSpec) error { return nil }
func (*engine) FindImage(context.Context, *api.TaskSpec) error   { return nil }
func (*engine) AdoptVolumes(context.Context, *api.Task) error    { return nil }
func (*engine) EndPause(api.TaskID) error                        { return nil }
func (*engine) RemoveFiles(api.TaskID) error                     { return nil }

// links creates no interfaces. Each task listens on its ports, and has no clients.
type links struct {
	agent.Links
	ifindex int
}

func (links) Listening(string) (list []api.Listener, _ error) {
	ports := []uint16{appPort}
	for _, p := range api.DoorPorts {
		ports = append(ports, p.Target)
	}
	for _, port := range ports {
		list = append(list, api.Listener{Protocol: api.TCP, Addr: netip.AddrPortFrom(netip.IPv4Unspecified(), port)})
	}
	return list, nil
}

func (l links) Attach(api.TaskID, string, netip.Addr, bool) (int, error) { return l.ifindex, nil }
func (links) Detach(api.TaskID) error                                    { return nil }
func (links) List() (map[api.TaskID]int, error)                          { return nil, nil }
func (links) Connections(string) ([]api.Connection, error)               { return nil, nil }
func (links) GuardMembers([]netip.Addr) error                            { return nil }

// withoutSockets is a name server that opens no sockets in tasks, because these have no namespaces.
type withoutSockets struct{ agent.Names }

func (withoutSockets) Join(api.TaskID, string) error { return nil }
func (withoutSockets) Leave(api.TaskID)              {}

type noTunnels struct{}

func (noTunnels) Apply(api.NetworkPlan) ([]int, error) { return nil, nil }

type noPorts struct{}

func (noPorts) ReservePorts([]uint16) error { return nil }
func (noPorts) ReleasePorts([]uint16) error { return nil }

type noGossip struct{}

func (noGossip) Suspects() map[api.NodeID]bool { return nil }
func (noGossip) Died() map[api.TaskID]bool     { return nil }
func (noGossip) Halting() map[api.TaskID]bool  { return nil }
func (noGossip) AnnounceHalt(api.TaskID)       {}
func (noGossip) Changed() <-chan struct{}      { return nil }
func (noGossip) Broadcast(api.TaskID)          {}
func (noGossip) SetKeys([][]byte)              {}

// noFence suits a node without singletons.
type noFence struct{ agent.Fence }

func (noFence) Now() time.Duration       { return 0 }
func (noFence) Left() time.Duration      { return time.Hour }
func (noFence) Release(api.TaskID) error { return nil }
