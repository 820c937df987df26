package rig

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/dockerapi"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/control"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/net/addresses"
	"github.com/orch-dev/orch/pkg/net/addresses/addresshooks"
	"github.com/orch-dev/orch/pkg/net/netrules"
	"github.com/orch-dev/orch/pkg/operate/reboots"
	"github.com/orch-dev/orch/pkg/operate/webui"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/stacks/errorrate"
	"github.com/orch-dev/orch/pkg/stacks/jobs"
	"github.com/orch-dev/orch/pkg/stacks/releases"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

const (
	// The managers share one replica. Their APIs have consecutive ports.
	managers  = 3
	firstPort = 2377
	// ballastSize is that of a real manager, in pkg/node.
	ballastSize = 8 << 20

	uplink   = "up0"
	taskLink = "task0" // stands for the interfaces of all tasks
)

// cluster is the leader's process.
type cluster struct {
	*feature.Manager
	Config
	ballast []byte
	planner reconcile.Planner
	nodes   []api.NodeID // the managers come first, and the probe last
	servers [managers]server
	turn    int // counts the steps, so that each takes another stack, node or manager

	probe    []*process // the daemon comes last
	crowd    *process   // nil unless the cluster is live
	replaced time.Time  // the end of the last ReplaceTask
}

// server is the API of a manager.
type server struct {
	*control.Server
	stop func()
}

func openLeader(ctx context.Context, first order) (handler, error) {
	c := &cluster{Config: *first.Config, ballast: make([]byte, ballastSize)}
	if c.Nodes <= managers || c.Tasks < c.stackSize() {
		return nil, fmt.Errorf("a cluster needs at least %d nodes and %d tasks", managers+1, c.stackSize())
	}
	for _, step := range []struct {
		name string
		do   func(context.Context) error
	}{
		{"set up the namespaces", c.setUpNamespaces},
		{"start Raft", c.openReplica},
		{"add the nodes", c.addNodes},
		{"deploy the stacks", c.addStacks},
		{"start the managers", c.startManagers},
		{"start the probe", c.startProbe},
		{"start the other nodes", c.goLive},
	} {
		if err := step.do(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return c.handle, nil
}

func (c *cluster) handle(ctx context.Context, o order) (res answer, err error) {
	if o.Profile != nil {
		_, err := c.askProbe(o)
		return res, err
	}
	step := map[Step]func(context.Context) (Sample, error){
		ReplaceTask: c.replaceTask, AcceptUpdate: c.acceptUpdate, Verify: c.verify,
		UpdateStack: c.updateStack, LoseNode: c.loseNode, LoseManager: c.loseManager,
	}[o.Step]
	c.turn++
	res.Sample, err = step(ctx)
	return res, err
}

// setUpNamespaces makes the addresses of all nodes and tasks local. The mounts vanish with the cluster's processes.
func (c *cluster) setUpNamespaces(ctx context.Context) error {
	if err := syscall.Mount("tmpfs", c.Dir, "tmpfs", 0, ""); err != nil {
		return fmt.Errorf("mount %s: %w", c.Dir, err)
	}
	pins := filepath.Join(c.Dir, "bpf")
	if err := os.Mkdir(pins, 0o700); err != nil {
		return err
	}
	if err := syscall.Mount("bpf", pins, "bpf", 0, ""); err != nil {
		return fmt.Errorf("mount %s: %w", pins, err)
	}
	ip := exec.CommandContext(ctx, "ip", "-batch", "-")
	ip.Stdin = strings.NewReader(strings.Join([]string{
		"link set lo up",
		"route add local 172.16.0.0/16 dev lo",
		"route add local " + api.DefaultPool + " dev lo",
		"link add " + uplink + " up type veth peer name " + taskLink,
		"link set " + taskLink + " up",
	}, "\n"))
	if text, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("ip: %w: %s", err, text)
	}
	return nil
}

func newID() string { return api.NewID(rand.Reader) }

// features lists those of pkg/node that check or plan changes.
func features() feature.List {
	return feature.List{
		volumes.New(volumes.Config{}), mirrors.New(new(mirrors.Keeper)), backups.New(backups.Config{}),
		frontdoor.New(frontdoor.Config{}), netrules.New(netrules.Config{}), jobs.New(), errorrate.New(errorrate.Config{}),
		addresses.New(new(addresses.Keeper)), addresshooks.New(addresshooks.Config{}),
		webui.New(webui.Config{}), dockerapi.New(new(dockerapi.Server)),
		reboots.New(new(reboots.Machine), nil), releases.New(),
	}
}

func (c *cluster) openReplica(ctx context.Context) error {
	const id = "manager"
	alone := func(context.Context, string) (net.Conn, error) { return nil, errors.New("there is no other member") }
	state := store.New()
	raft, err := consensus.New(consensus.Config{
		ID: id, Dir: filepath.Join(c.Dir, "raft"), FSM: state, Keys: seal.NewRing(rand.Reader), Log: errorLog,
		Transport: consensus.NewStreamLayer(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, alone),
	})
	if err != nil {
		return err
	}
	if err := raft.Bootstrap(); err != nil {
		return err
	}
	if _, _, err := raft.WaitLeader(ctx); err != nil {
		return err
	}
	c.Manager = &feature.Manager{
		Node: id, Replica: &leader.Replica{Store: state, Raft: raft}, Tracker: leader.NewTracker(), Features: features(),
		NewID: newID, Rand: rand.Reader, Now: time.Now, Log: errorLog,
	}
	c.planner.Steps = c.Features.Steps()
	return nil
}

func (c *cluster) startManagers(ctx context.Context) error {
	c.Replica.Forget(c.Replica.Index()) // as a real manager would have by now
	background(ctx, "history", c.Replica.ForgetHistory)
	c.Tracker.Lead(c.Replica.Raft.Term(), c.Replica.Snapshot().Nodes, time.Now())
	initial := c.Features
	for i := range c.servers {
		c.Features = initial // control.New adds features of its own, and all servers share one Manager
		c.servers[i].Server = control.New(control.Config{Manager: c.Manager})
		if err := c.listen(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

// listen serves a manager's API until its stop is called.
func (c *cluster) listen(ctx context.Context, manager int) error {
	security, err := credentials(c.Replica.Snapshot().Cluster, api.RoleManager, c.nodes[manager])
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", fmt.Sprint(":", firstPort+manager))
	if err != nil {
		return err
	}
	s := &c.servers[manager]
	ctx, s.stop = context.WithCancel(ctx)
	peers := rpc.NewServer(s.Server, security, errorLog)
	background(ctx, "API", func(ctx context.Context) error { return peers.ServePeers(ctx, l, nil) })
	return nil
}

// credentials issues a node's certificate.
func credentials(c *api.Cluster, as api.Role, node api.NodeID) (*rpc.Security, error) {
	authority, err := pki.LoadAuthority(c.Authority)
	if err != nil {
		return nil, err
	}
	key, err := pki.NewKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	request, err := pki.Request(key)
	if err != nil {
		return nil, err
	}
	cert, err := authority.Issue(rand.Reader, request, pki.Identity{Cluster: c.ID, Role: as, Node: node}, pki.DefaultLife, time.Now())
	if err != nil {
		return nil, err
	}
	own, err := pki.NewCredentials(key, api.Certificate{Node: cert, Roots: [][]byte{c.Authority.Certificate}})
	if err != nil {
		return nil, err
	}
	return &rpc.Security{Credentials: func() *pki.Credentials { return own }, Now: time.Now}, nil
}

func (c *cluster) probeID() api.NodeID { return c.nodes[len(c.nodes)-1] }

func (c *cluster) member(id api.NodeID) *member {
	snap := c.Replica.Snapshot()
	m := &member{Cluster: snap.Cluster, Node: snap.Nodes[id]}
	for _, t := range c.Replica.TasksByNode(id) {
		if t.Status.State != api.TaskRunning {
			continue
		}
		m.Running = append(m.Running, t.ID)
		if snap.Services[t.ServiceID].IsDoor() {
			m.Door = t.ID
		}
	}
	return m
}

// startChild starts a process of this program.
func (c *cluster) startChild(ctx context.Context, r role, join *member) (*process, error) {
	return startProcess(ctx, r, order{Config: &c.Config, Join: join})
}

func (c *cluster) startProbe(ctx context.Context) error {
	for _, r := range []role{roleNames, roleDoor, roleProbe} {
		p, err := c.startChild(ctx, r, c.member(c.probeID()))
		if err != nil {
			return err
		}
		c.probe = append(c.probe, p)
	}
	if err := c.awaitProbe(ctx); err != nil {
		return err
	}
	if _, err := c.awaitQuiet(ctx); err != nil {
		return err
	}
	_, err := c.settle(ctx, c.reportsInSteps)
	return err
}

// askProbe gives an order to each process of the probe. It returns the daemon's answer, with the usage of all.
func (c *cluster) askProbe(o order) (res answer, err error) {
	var sum Usage
	for _, p := range c.probe {
		if res, err = p.ask(o); err != nil {
			return res, err
		}
		sum = sum.plus(res.Usage)
	}
	res.Usage = sum
	return res, nil
}

// awaitProbe waits until the probe, if it runs, has acknowledged the current state.
func (c *cluster) awaitProbe(ctx context.Context) error {
	index := c.Replica.Index()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if len(c.probe) == 0 || wait.Until(ctx, c.Tracker.Changed, func() bool { return c.hasAcked(c.probeID(), index) }) {
		return nil
	}
	return fmt.Errorf("the probe has not acknowledged entry %d after %v", index, patience)
}

func (c *cluster) hasAcked(node api.NodeID, index api.Index) bool {
	_, acked := c.Tracker.Contact(node)
	return acked >= index
}

// awaitQuiet returns the probe's usage once it is idle. So a sample includes the work that follows an acknowledgement.
// A very large node may never be idle, because it also plans at intervals.
func (c *cluster) awaitQuiet(ctx context.Context) (Usage, error) {
	const window, idle, longest = 100 * time.Millisecond, 5 * time.Millisecond, 50
	var last Usage
	for range longest {
		now, err := c.askProbe(order{})
		if err != nil || now.Usage.CPU-last.CPU < idle {
			return now.Usage, err
		}
		last = now.Usage
		wait.Sleep(ctx, window)
	}
	return last, nil
}
