package agent

import (
	"context"
	"io"
	"log/slog"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Config connects an Agent to the rest of the node.
type Config struct {
	Node      api.NodeID
	Addr      netip.AddrPort // of the node's API
	Runtime   Runtime
	Links     Links
	Dataplane Dataplane
	Tunnels   Tunnels
	Ports     Ports
	Names     Names
	Follower  Follower
	Gossip    Gossip
	Managers  Managers
	Fence     Fence
	Copies    Copies
	Search    func() []string // DNS search domains of the node, which its tasks share
	Info      func(ctx context.Context) api.NodeInfo
	Now       func() time.Time
	Log       *slog.Logger

	// MayBeShared reports whether other machines may see a path of this node.
	MayBeShared func(ctx context.Context, path string) bool
	// Probe reports whether another node's kernel answers. If it is nil, no machine counts as silent.
	Probe func(context.Context, *api.Node) bool
	// ShutsDown reports whether a node's machine shuts down. If it is nil, no machine does.
	ShutsDown func(*api.Snapshot, api.NodeID) bool
}

// Runtime runs containers. All operations are idempotent. An error that wraps
// api.ErrRuntimeUnavailable says nothing about the task.
type Runtime interface {
	// Ping returns an error unless the runtime answers.
	Ping(ctx context.Context) error
	Tasks(ctx context.Context) (map[api.TaskID]api.ContainerState, error)
	Task(ctx context.Context, id api.TaskID) (api.ContainerState, error)
	// Watch calls notify with the task of each event, and with "" once it is subscribed.
	Watch(ctx context.Context, notify func(api.TaskID)) error
	// Probe runs the healthcheck of a container once. The error may wrap an *api.MissingProgramError.
	Probe(ctx context.Context, containerID string) (healthy bool, err error)
	Output

	// The other methods create, start, stop and remove the containers of a task.

	EnsureImage(ctx context.Context, spec *api.TaskSpec) error
	// FindImage returns api.ErrImageNotHere where EnsureImage would pull.
	FindImage(ctx context.Context, spec *api.TaskSpec) error
	// RecordDigest records that the copied image with this ID has the digest of the spec's pin.
	RecordDigest(ctx context.Context, spec *api.TaskSpec, id string) error
	ImportImage(ctx context.Context, id, name string, from api.ImageContent, progress func(done, total int64)) error
	// CreateSandbox returns the path of the task's network namespace.
	CreateSandbox(ctx context.Context, t *api.Task, net api.SandboxNet) (string, error)
	// PlaceFiles creates the task's secrets and configs. The sandbox must be running. Contents are in
	// the order of the task's spec.
	PlaceFiles(ctx context.Context, t *api.Task, contents [][]byte) error
	RemoveFiles(id api.TaskID) error
	// StartTask waits for the task's init containers, and then starts its program.
	StartTask(ctx context.Context, t *api.Task) error
	// Hook starts a command in the task's container, once for each name and each start of the container. It
	// returns the command's state without waiting.
	Hook(ctx context.Context, id api.TaskID, name string, hook *api.Hook) (api.HookState, error)
	// RestartTask starts the task's exited container again.
	RestartTask(ctx context.Context, t *api.Task) error
	StopTask(ctx context.Context, id api.TaskID, grace time.Duration) error
	// StopTaskAfter is StopTask, but sends the stop signal as soon as await returns true. After false it does nothing.
	StopTaskAfter(ctx context.Context, id api.TaskID, grace time.Duration, await func() bool) error
	// EndPause lets a task continue that a backup has paused.
	EndPause(id api.TaskID) error
	// AdoptVolumes keeps an ended task's anonymous volumes for the slot's next task.
	AdoptVolumes(ctx context.Context, t *api.Task) error
	// KeepTask is RemoveTask, but the exited container may stay. It returns for how long; 0: it was removed.
	KeepTask(ctx context.Context, id api.TaskID, now time.Time) (time.Duration, error)
	RemoveTask(ctx context.Context, id api.TaskID) error
}

// Output reads what tasks wrote to stdout and stderr.
type Output interface {
	Logs(ctx context.Context, id api.TaskID, opts api.LogOptions, stdout, stderr io.Writer) error
}

// Links manages the network interfaces of tasks.
type Links interface {
	// Attach creates eth0 in the network namespace and returns the index of the host's end.
	// With encrypted, the MTU leaves room for encryption between nodes. It is idempotent.
	Attach(task api.TaskID, netns string, addr netip.Addr, encrypted bool) (ifindex int, err error)
	Detach(task api.TaskID) error
	List() (map[api.TaskID]int, error)
	// Connections returns the connections of other tasks and machines to servers in the namespace.
	Connections(netns string) ([]api.Connection, error)
	// AwaitPause returns right after a server in the namespace has sent a response, when no
	// client waits for another one, or when ctx ends. The clients of heartbeats never wait.
	// Paused: no client waits.
	AwaitPause(ctx context.Context, netns string, heartbeats []api.ConnectionID) (paused bool, err error)
	// Listening returns the TCP and UDP sockets of the servers in the namespace.
	Listening(netns string) ([]api.Listener, error)
	// GuardMembers drops VXLAN packets to these nodes unless the data plane sent them.
	GuardMembers(nodes []netip.Addr) error
}

// Dataplane makes the kernel's state equal to a plan.
type Dataplane interface {
	Apply(ctx context.Context, plan api.NetworkPlan) error
	// SetSilent moves UDP flows away from the draining backends on the nodes with these addresses.
	SetSilent(nodes []netip.Addr)
}

// Tunnels manages the devices that encrypt traffic to other nodes.
type Tunnels interface {
	// Apply creates the plan's devices and returns their indexes. The index of a device that
	// could not be created is 0, and the error says why.
	Apply(plan api.NetworkPlan) ([]int, error)
}

// Ports reserves published ports: the kernel does not use them for outgoing connections,
// whose replies the data plane would mistake for clients' packets.
type Ports interface {
	ReservePorts(ports []uint16) error
	// ReleasePorts releases all reserved ports except these, including an earlier daemon's.
	ReleasePorts(except []uint16) error
}

// Names resolves the names of services and tasks.
type Names interface {
	Set(zone api.Zone)
	// Join gives a task a name server inside its network namespace. It is idempotent.
	Join(task api.TaskID, netns string) error
	Leave(task api.TaskID)
}

// Follower is a part of the node that sends clients to tasks, like the data plane but outside the kernel. It gets
// each view after the data plane.
type Follower interface {
	// Follow returns when the follower acts on the view, or after a time limit of its own. Suspects are the nodes
	// that gossip considers dead.
	Follow(ctx context.Context, view *api.Snapshot, suspects map[api.NodeID]bool)
	// Callers returns the addresses from which the followers of all nodes reach a stopping task. They keep no unused
	// connection to that task.
	Callers(view *api.Snapshot, t *api.Task) []netip.Addr
}

// Gossip spreads which nodes are alive, and which tasks have just ended.
type Gossip interface {
	// Suspects returns the nodes that are believed dead, or that are back without their tasks.
	Suspects() map[api.NodeID]bool
	// Died returns the tasks whose end was broadcast.
	Died() map[api.TaskID]bool
	// Halting returns the tasks whose halt was announced.
	Halting() map[api.TaskID]bool
	// Changed returns a channel that closes when one of these changes.
	Changed() <-chan struct{}
	// Broadcast tells all nodes that a task has ended.
	Broadcast(task api.TaskID)
	// AnnounceHalt tells all nodes that a task stops with its machine. They forget that soon, unless it is repeated.
	AnnounceHalt(task api.TaskID)
	// SetKeys replaces the keys. The first one encrypts.
	SetKeys(keys [][]byte)
}

// Managers connects the node to the cluster's managers.
type Managers interface {
	// StreamState calls each with every update of the cluster's state, until an error occurs.
	StreamState(ctx context.Context, req api.StreamStateRequest, each func(*api.StateUpdate) error) error
	Report(ctx context.Context, report *api.Report) (*api.ReportResponse, error)
	// TaskFiles returns a task's secrets and configs, in the order of its spec.
	TaskFiles(ctx context.Context, id api.TaskID) ([]api.File, error)
	// MoveOn ends the stream of the state. The next one is from another manager.
	MoveOn()
	// Know replaces the managers' addresses.
	Know(addrs []string)
}

// Copies gives access to the images of other nodes.
type Copies interface {
	// Sources returns the nodes that have the task's image and let this node read it, best first.
	// It sets the request's Node.
	Sources(ctx context.Context, req api.ImageSourcesRequest) (*api.ImageSources, error)
	Images(from *api.Node) api.ImageContent
}

// Fence stops the tasks of singletons when the node's lease ends, even if this process is
// dead or hangs. Its times are since the machine's start.
type Fence interface {
	Now() time.Duration
	// Left returns how long the lease is still valid.
	Left() time.Duration
	// Renew extends the lease.
	Renew(until time.Duration) error
	// Guard stops the task when the lease ends, unless Release comes first. The
	// container is empty until its ID is known.
	Guard(task api.TaskID, container string) error
	Release(task api.TaskID) error
}
