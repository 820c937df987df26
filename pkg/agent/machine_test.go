package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// machine fakes a node's kernel and container runtime. Its state outlives agents, and it
// records what agents do.
type machine struct {
	mu        sync.Mutex
	states    map[api.TaskID]api.ContainerState
	links     map[api.TaskID]int
	names     map[api.TaskID]string // network namespaces with a name server
	plans     []api.NetworkPlan
	silent    []netip.Addr
	done      []string
	images    []string // requested
	notify    func(api.TaskID)
	open      int                     // connections to tasks
	paused    bool                    // no client waits for a response
	counts    int                     // calls of Connections
	deaf      int                     // calls of Listening until tasks do
	listeners []api.Listener          // of tasks that are not deaf
	traffic   func() []api.Connection // replaces open
	shutsDown bool

	files map[api.TaskID][]string // placed and not removed

	hooks map[string]time.Time // when each has begun

	volumes    string // anonymous volumes of containers
	exposed    uint16 // port of containers
	imagePorts *[]api.PortRange
	adoptErr   error

	local      []string // volumes that only this node has
	restartErr error

	imageErr, startErr, planErr error
	tunnelErr, probeErr         error
	health                      api.ContainerHealth // of new containers
	probes, healthyAfter        int                 // healthchecks that ran; the first that passes, 0: none
	hangs                       bool                // the runtime does not answer
	stuck                       string              // image whose containers never start
	slow                        time.Duration       // duration of a container's start
	stopTime                    time.Duration       // from the stop signal to the exit
	log                         slog.Handler        // of the agent; nil: none
	copies                      Copies              // images of other nodes

	undermine func(*api.ContainerState) error // makes the first start fail
}

func newMachine() *machine {
	return &machine{states: make(map[api.TaskID]api.ContainerState), links: make(map[api.TaskID]int), files: make(map[api.TaskID][]string),
		names: make(map[api.TaskID]string), listeners: listening("0.0.0.0:80"), hooks: make(map[string]time.Time)}
}

func (m *machine) did(format string, args ...any) {
	m.done = append(m.done, fmt.Sprintf(format, args...))
}

func (m *machine) history() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]string(nil), m.done...)
}

// set changes the state of a task's container and sends an event.
func (m *machine) set(id api.TaskID, edit func(*api.ContainerState)) {
	m.mu.Lock()
	s := m.states[id]
	edit(&s)
	m.states[id] = s
	notify := m.notify
	m.mu.Unlock()
	if notify != nil {
		notify(id)
	}
}

func (m *machine) Tasks(context.Context) (map[api.TaskID]api.ContainerState, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.states), nil
}

func (m *machine) Task(_ context.Context, id api.TaskID) (api.ContainerState, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.states[id], nil
}

func (m *machine) Ping(ctx context.Context) error {
	m.mu.Lock()
	hangs := m.hangs
	m.mu.Unlock()
	if hangs {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (m *machine) Info(ctx context.Context) api.NodeInfo {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // like the daemon's
	defer cancel()
	if m.Ping(ctx) != nil {
		return api.NodeInfo{}
	}
	return api.NodeInfo{OS: "linux", EngineVersion: "29.0.0", Volumes: m.local}
}

func (m *machine) Watch(ctx context.Context, notify func(api.TaskID)) error {
	m.mu.Lock()
	m.notify = notify
	m.mu.Unlock()
	notify("")
	<-ctx.Done()
	return ctx.Err()
}

func (m *machine) Logs(_ context.Context, _ api.TaskID, _ api.LogOptions, stdout, _ io.Writer) error {
	_, err := io.WriteString(stdout, "cannot reach the database\n")
	return err
}

func (m *machine) Probe(context.Context, string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.probes++
	if m.probeErr != nil {
		return false, m.probeErr
	}
	return m.probes >= m.healthyAfter && m.healthyAfter > 0, nil
}

// slowImage takes a minute to pull: use it only under synctest.
const slowImage = "slow"

func (m *machine) EnsureImage(_ context.Context, spec *api.TaskSpec) error {
	if spec.Image == slowImage {
		time.Sleep(time.Minute)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.images = append(m.images, spec.Image)
	return m.imageErr
}

func (m *machine) FindImage(context.Context, *api.TaskSpec) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.imageErr != nil {
		return api.ErrImageNotHere
	}
	return nil
}

func (m *machine) RecordDigest(context.Context, *api.TaskSpec, string) error { return nil }

func (m *machine) ImportImage(ctx context.Context, id, name string, from api.ImageContent, progress func(done, total int64)) error {
	_, err := from.Manifest(ctx, id)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.did("copy %s (%s): %v", name, id, err)
	progress(1, 2)
	return err
}

func (m *machine) CreateSandbox(_ context.Context, t *api.Task, _ api.SandboxNet) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.did("sandbox %s", t.ID)
	m.states[t.ID] = api.ContainerState{SandboxRunning: true, NetNS: "/ns/" + string(t.ID)}
	return "/ns/" + string(t.ID), nil
}

func (m *machine) PlaceFiles(_ context.Context, t *api.Task, contents [][]byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files[t.ID] = nil
	for i, f := range t.Spec.Files {
		m.files[t.ID] = append(m.files[t.ID], f.Target+"="+string(contents[i]))
	}
	m.did("files of %s: %v", t.ID, m.files[t.ID])
	return nil
}

func (m *machine) RemoveFiles(id api.TaskID) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.files[id]; ok {
		m.did("remove files of %s", id)
	}
	delete(m.files, id)
	return nil
}

// StartTask records whether the network was ready.
func (m *machine) StartTask(ctx context.Context, t *api.Task) error {
	if t.Spec.Image == m.stuck {
		<-ctx.Done()
		return ctx.Err()
	}
	if m.slow > 0 {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(m.slow):
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.startErr != nil {
		return m.startErr
	}
	if undermine := m.undermine; undermine != nil {
		m.undermine = nil
		s := m.states[t.ID]
		defer func() { m.states[t.ID] = s }()
		return undermine(&s)
	}
	known := false
	if n := len(m.plans); n > 0 {
		for _, e := range m.plans[n-1].Endpoints {
			known = known || e.Addr == t.Endpoint.Addr && e.IfIndex == m.links[t.ID] && e.IfIndex != 0
		}
	}
	m.did("start %s, network ready: %v", t.ID, known)
	s := m.states[t.ID]
	s.Phase, s.Health, s.ContainerID, s.AnonymousVolumes, s.ExposedPort = api.ContainerRunning, m.health, "c-"+string(t.ID), m.volumes, m.exposed
	s.Exposed = m.imagePorts
	m.states[t.ID] = s
	return nil
}

func (m *machine) RestartTask(_ context.Context, t *api.Task) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.restartErr != nil {
		return m.restartErr
	}
	m.did("restart %s", t.ID)
	s := m.states[t.ID]
	s.Phase, s.Health, s.ExitCode = api.ContainerRunning, m.health, 0
	m.states[t.ID] = s
	return nil
}

func (m *machine) StopTask(_ context.Context, id api.TaskID, grace time.Duration) error {
	time.Sleep(min(m.stopTime, grace))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.did("stop %s", id)
	s := m.states[id]
	if m.stopTime > grace {
		s.ExitCode = 137
	}
	s.Phase = api.ContainerExited
	m.states[id] = s
	return nil
}

func (m *machine) AdoptVolumes(_ context.Context, t *api.Task) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.did("keep the volumes of %s", t.ID)
	return m.adoptErr
}

func (m *machine) StopTaskAfter(ctx context.Context, id api.TaskID, grace time.Duration, await func() bool) error {
	if !await() {
		return nil
	}
	return m.StopTask(ctx, id, grace)
}

// KeepTask keeps a container for an hour after its end.
func (m *machine) KeepTask(ctx context.Context, id api.TaskID, now time.Time) (time.Duration, error) {
	state, _ := m.Task(ctx, id)
	if left := time.Hour - now.Sub(state.FinishedAt); state.Phase == api.ContainerExited && left > 0 {
		return left, nil
	}
	return 0, m.RemoveTask(ctx, id)
}

func (m *machine) RemoveTask(_ context.Context, id api.TaskID) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.states[id]; ok {
		m.did("remove %s", id)
	}
	delete(m.states, id)
	delete(m.files, id)
	return nil
}

func (m *machine) Attach(task api.TaskID, netns string, _ netip.Addr, _ bool) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.links[task] == 0 {
		m.links[task] = 100 + len(m.links)
		m.did("attach %s to %s", task, netns)
	}
	return m.links[task], nil
}

func (m *machine) Detach(task api.TaskID) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.links, task)
	return nil
}

func (m *machine) GuardMembers([]netip.Addr) error { return nil }

// Connections returns connections whose clients wait for a response.
func (m *machine) Connections(string) (conns []api.Connection, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counts++
	if m.traffic != nil {
		return m.traffic(), nil
	}
	for i := range m.open {
		id := api.ConnectionID{Client: netip.AddrPortFrom(netip.MustParseAddr("192.0.2.9"), uint16(40000+i)), Port: 80}
		conns = append(conns, api.Connection{ID: id, In: api.Flow{Bytes: 100, Packets: 1}, Out: api.Flow{Silent: time.Second}})
	}
	return conns, nil
}

// AwaitPause waits until the connections end or paused is set.
func (m *machine) AwaitPause(ctx context.Context, _ string, _ []api.ConnectionID) (paused bool, err error) {
	for !paused && ctx.Err() == nil {
		wait.Sleep(ctx, time.Millisecond)
		m.mu.Lock()
		paused = m.paused || m.open == 0
		m.mu.Unlock()
	}
	return paused, nil
}

func (m *machine) Listening(string) ([]api.Listener, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.deaf--; m.deaf >= 0 {
		return nil, nil
	}
	return m.listeners, nil
}

func (m *machine) List() (map[api.TaskID]int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.links), nil
}

func (m *machine) Apply(_ context.Context, plan api.NetworkPlan) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.planErr != nil {
		return m.planErr
	}
	m.plans = append(m.plans, plan)
	return nil
}

func (m *machine) SetSilent(nodes []netip.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.silent = nodes
}

// noPorts reserves nothing.
type noPorts struct{}

func (noPorts) ReservePorts([]uint16) error { return nil }
func (noPorts) ReleasePorts([]uint16) error { return nil }

// wires fakes a machine's tunnel devices. A device's index is 40 plus its epoch.
type wires struct{ *machine }

func (w wires) Apply(plan api.NetworkPlan) ([]int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tunnelErr != nil {
		return make([]int, len(plan.Tunnels.Epochs)), w.tunnelErr
	}
	var devices []int
	for _, epoch := range plan.Tunnels.Epochs {
		devices = append(devices, 40+int(epoch))
	}
	return devices, nil
}

func (m *machine) lastPlan() (api.NetworkPlan, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.plans) == 0 {
		return api.NetworkPlan{}, false
	}
	return m.plans[len(m.plans)-1], true
}

func (m *machine) Set(api.Zone) {}

func (m *machine) Join(id api.TaskID, netns string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.names[id] = netns
	return nil
}

func (m *machine) named() map[api.TaskID]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.names)
}

func (m *machine) Leave(id api.TaskID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.names, id)
}

// run starts an agent and returns a function that stops it.
func run(t *testing.T, m *machine, c *cluster) (stop func()) {
	t.Helper()
	return runWith(t, m, c, newLease())
}

// quickFollower follows at once.
type quickFollower struct{}

func (quickFollower) Follow(context.Context, *api.Snapshot, map[api.NodeID]bool) {}

// Callers takes the task with the ID "proxy" for a follower.
func (quickFollower) Callers(view *api.Snapshot, _ *api.Task) []netip.Addr {
	if proxy := view.Tasks["proxy"]; proxy != nil && !proxy.HasEnded() {
		return []netip.Addr{proxy.Endpoint.Addr}
	}
	return nil
}

func newAgent(m *machine, c *cluster, l *lease) *Agent {
	log := m.log
	if log == nil {
		log = slog.DiscardHandler
	}
	return New(Config{
		MayBeShared: func(_ context.Context, path string) bool { return path == sharedPath },
		ShutsDown:   func(*api.Snapshot, api.NodeID) bool { return m.shutsDown },
		Node:        "n1", Runtime: m, Links: m, Dataplane: m, Tunnels: wires{m}, Ports: noPorts{}, Names: m, Gossip: c, Managers: c, Fence: l, Copies: m.copies, Follower: quickFollower{},
		Search: func() []string { return nil }, Info: m.Info,
		Now: time.Now, Log: slog.New(log),
	})
}

func runWith(t *testing.T, m *machine, c *cluster, l *lease) (stop func()) {
	t.Helper()
	return runAgent(t, newAgent(m, c, l))
}

func runAgent(t *testing.T, a *Agent) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	var once sync.Once
	stop = func() {
		once.Do(func() {
			cancel()
			if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
				t.Errorf("agent: %v", err)
			}
		})
	}
	t.Cleanup(stop)
	return stop
}

// sharedPath is on a file server.
const sharedPath = "/mnt/nfs"
