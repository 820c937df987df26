package control

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// patience limits each wait. Only a test that fails waits so long.
const patience = 2 * time.Minute

// group is a cluster of managers in this process. Each has a real log, a leader's loop, and an
// API with TLS on loopback.
type group struct {
	authority *pki.Authority
	cluster   *api.Cluster
	managers  []*peer // that run; only the test changes them, with mu held

	electionTimeout time.Duration

	mu  sync.Mutex
	all []*peer // including stopped ones
}

// peer is one manager of a group.
type peer struct {
	*Server
	node   *api.Node
	dir    string
	sec    *rpc.Security
	client *rpc.Client // calls its API as a manager
	stop   func()      // like a crash
	// nodeMux answers as its node.
	nodeMux *rpc.Mux
	has     sync.Map     // paths that exist on its node
	ports   sync.Map     // netip.AddrPort of listening processes on its node
	made    sync.Map     // api.MadeVolume on its node, by name
	write   atomic.Int64 // duration of a small synchronous write, in nanoseconds
	ended   chan struct{}
	silent  bool         // it never answers which index it has applied
	lags    atomic.Bool  // it claims to have applied almost nothing
	asked   atomic.Int64 // how often it was asked for its index

	facts    atomic.Pointer[api.NodeFacts]   // of its node; nil: it does not tell any
	image    atomic.Pointer[api.ImageStatus] // on its node; nil: none
	untagged atomic.Pointer[api.ImageStatus] // as image, but known only by its ID
	lookup   atomic.Int64                    // how long its node needs to look for an image, in nanoseconds; negative: it fails
	registry atomic.Bool                     // its node can reach the image registry
	revoked  atomic.Bool                     // the registry refuses all credentials
	shown    atomic.Int64                    // how often it received registry credentials
}

// newGroup starts n managers, and waits until all are ready and have a vote. No election timeout passes during a test,
// so the leader changes only if it hands over.
func newGroup(t *testing.T, n int) *group {
	t.Helper()
	return newTimedGroup(t, n, 5*patience)
}

// newTimedGroup is newGroup with an election timeout.
func newTimedGroup(t *testing.T, n int, electionTimeout time.Duration) *group {
	t.Helper()
	authority := must(pki.NewAuthority(rand.Reader, newID(), time.Now()))
	g := &group{authority: authority, electionTimeout: electionTimeout, cluster: &api.Cluster{
		ID: newID(), Pool: api.DefaultPool, Authority: must(authority.Store()), CertificateLife: pki.DefaultLife,
		WorkerToken: newID(), ManagerToken: newID(), GossipKey: []byte(newID()), GossipKeySince: time.Now(), LeaseTimeout: time.Minute,
	}}
	first := g.start(t, api.RoleManager)
	if err := first.Replica.Raft.(*consensus.Node).Bootstrap(); err != nil {
		t.Fatal(err)
	}
	first.elect(t)
	must(first.Replica.Commit(deadline(t), []api.Change{{Cluster: g.cluster}, {Node: first.node}}))
	g.awaitReady(t, first)
	for range n - 1 {
		g.add(t)
	}
	return g
}

// add starts another manager, and waits until it is ready and has a vote.
func (g *group) add(t *testing.T) *peer {
	t.Helper()
	p := g.start(t, api.RoleManager)
	g.commit(t, func(*api.Snapshot) []api.Change { return []api.Change{{Node: p.node}} })
	g.joinGroup(t, p)
	g.awaitReady(t, p)
	return p
}

// addWorker adds a started node as a worker, and waits until it is ready.
func (g *group) addWorker(t *testing.T, p *peer) {
	t.Helper()
	g.commit(t, func(*api.Snapshot) []api.Change { return []api.Change{{Node: p.node}} })
	g.awaitReady(t, p)
}

func (g *group) awaitReady(t *testing.T, p *peer) {
	t.Helper()
	until(t, "the node is ready", func() error {
		if state := g.leader(t).Replica.Snapshot().Nodes[p.node.ID].State; state != api.NodeReady {
			return fmt.Errorf("it is %q", state)
		}
		return nil
	})
}

// joinGroup adds a manager to the Raft group, and waits until it has a vote.
func (g *group) joinGroup(t *testing.T, p *peer) {
	t.Helper()
	g.addMember(t, p)
	until(t, "it has a vote", func() error {
		if stats := p.Replica.Raft.Stats(); !stats.Votes(p.node.ID) {
			return fmt.Errorf("the members are %+v", stats.Peers)
		}
		return nil
	})
}

// addMember adds a manager to the Raft group. It has no vote at first.
func (g *group) addMember(t *testing.T, p *peer) {
	t.Helper()
	until(t, "it is a member", func() error {
		_, err := rpc.Do(deadline(t), g.leader(t).client, api.CallAddToGroup, &api.AddToGroupRequest{Node: p.node.ID})
		return err
	})
}

// start starts a manager that is not in a Raft group yet.
func (g *group) start(t *testing.T, role api.Role) *peer {
	t.Helper()
	return g.run(t, api.NodeID(newID()), t.TempDir(), "127.0.0.1:0", role)
}

func (g *group) run(t *testing.T, id api.NodeID, dir, addr string, role api.Role) *peer {
	t.Helper()
	listener := must(net.Listen("tcp", addr))
	at := listener.Addr().(*net.TCPAddr).AddrPort()
	own := newKeyPair()
	cert := must(g.authority.Issue(rand.Reader, own.request, pki.Identity{Cluster: g.cluster.ID, Role: role, Node: id}, g.cluster.CertificateLife, time.Now()))
	credentials := must(pki.NewCredentials(own.key, api.Certificate{Node: cert, Roots: [][]byte{g.cluster.Authority.Certificate}}))
	p := &peer{
		dir:  dir,
		node: &api.Node{ID: id, Hostname: fmt.Sprintf("m%d", len(g.managers)), Role: role, Addr: at.Addr(), APIPort: at.Port()},
		sec:  &rpc.Security{Credentials: func() *pki.Credentials { return credentials }, Now: time.Now},
	}
	log := slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn})).With("node", p.node.Hostname)
	layer := consensus.NewStreamLayer(listener.Addr(), func(ctx context.Context, addr string) (net.Conn, error) {
		return rpc.DialRaft(ctx, p.sec, addr)
	})
	state := store.New()
	raft := must(consensus.New(consensus.Config{ID: id, Dir: dir, FSM: state, Log: log, Transport: layer, ElectionTimeout: g.electionTimeout}))
	p.sec.State = state.Snapshot
	p.sec.InGroup = func(node api.NodeID) bool { return raft.Stats().Has(node) }
	replica, tracker, peers := &leader.Replica{Store: state, Raft: raft}, leader.NewTracker(), rpc.NewPool(p.sec)
	p.Server = New(Config{Manager: &feature.Manager{
		Features: features(), Node: id, Replica: replica, Tracker: tracker,
		Peers: peers, NewID: newID, Rand: rand.Reader, Now: time.Now, Log: log,
	}, Trail: newTrail(p.node.Hostname, state, log)})
	p.client = peers.Manager(at.String())

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	mux := rpc.NewMux()
	p.nodeMux = mux
	mux.HandlePrefix("/orch.cluster/", p.Server)
	rpc.Serve(mux, api.CallMissingPaths, func(_ context.Context, req *api.Paths) (*api.Paths, error) {
		return &api.Paths{Paths: slices.DeleteFunc(req.Paths, func(path string) bool { _, ok := p.has.Load(path); return ok })}, nil
	})
	rpc.Serve(mux, api.CallListeners, func(context.Context, *api.Empty) (*api.Listeners, error) {
		list := &api.Listeners{}
		p.ports.Range(func(addr, protocol any) bool {
			if protocol == api.UDP {
				list.UDP = append(list.UDP, addr.(netip.AddrPort))
			} else {
				list.Addrs = append(list.Addrs, addr.(netip.AddrPort))
			}
			return true
		})
		return list, nil
	})
	rpc.Serve(mux, api.CallMadeVolumes, func(_ context.Context, req *api.VolumeNames) (*api.MadeVolumes, error) {
		list := &api.MadeVolumes{}
		for _, name := range req.Names {
			if v, ok := p.made.Load(name); ok {
				list.Volumes = append(list.Volumes, v.(api.MadeVolume))
			}
		}
		return list, nil
	})
	rpc.Serve(mux, api.CallDiagnose, func(context.Context, *api.Empty) (*api.NodeFacts, error) {
		if facts := p.facts.Load(); facts != nil {
			return facts, nil
		}
		return nil, errors.New("no facts")
	})
	rpc.Serve(mux, api.CallImageStatus, func(ctx context.Context, req *api.ImageStatusRequest) (*api.ImageStatus, error) {
		if delay := time.Duration(p.lookup.Load()); delay != 0 && req.Ask == api.AskNever {
			if delay < 0 || !wait.Sleep(ctx, delay) {
				return nil, errors.New("the engine is busy")
			}
		}
		if req.Auth != nil {
			p.shown.Add(1)
		}
		if image := p.untagged.Load(); image != nil && image.ID == req.Image {
			return image, nil
		}
		if req.Ask == api.AskNever && p.image.Load() != nil {
			return p.image.Load(), nil
		}
		if req.Auth != nil && p.revoked.Load() {
			return &api.ImageStatus{LoginRefused: true, Reason: "refused"}, nil
		}
		return &api.ImageStatus{Pullable: req.Ask == api.AskAlways && p.registry.Load(), Digest: "sha256:1"}, nil
	})
	rpc.Serve(mux, api.CallRaft, func(context.Context, *api.Empty) (*api.RaftInfo, error) {
		return &api.RaftInfo{Applied: raft.Stats().AppliedIndex}, nil
	})
	running.Go(func() {
		if err := witnessed(mux, p.sec, p.Server).ServePeers(ctx, hangsUp{listener, t.Context()}, layer.Deliver); err != nil {
			t.Error(err)
		}
	})
	rpc.Serve(mux, api.CallDisk, func(context.Context, *api.Empty) (*api.Disk, error) {
		return &api.Disk{Write: time.Duration(p.write.Load())}, nil
	})
	members := &leader.Group{Replica: replica, Tracker: tracker, Log: log, Applied: func(ctx context.Context, n *api.Node) (api.Index, error) {
		for _, other := range g.runningManagers() {
			if other.node.ID == n.ID {
				if other.silent {
					<-ctx.Done()
				}
				if ctx.Err() != nil {
					return 0, ctx.Err()
				}
				if other.asked.Add(1); other.lags.Load() {
					return 1, nil
				}
				return other.Replica.Raft.Stats().AppliedIndex, nil
			}
		}
		return 0, fmt.Errorf("no manager %s", n.ID)
	}}
	running.Go(func() { _ = members.Run(ctx) })
	running.Go(func() { g.signsOfLife(ctx, p) })
	running.Go(func() {
		_ = leader.New(replica, tracker, features().Steps(), newID, rand.Reader, time.Now, log).Run(ctx)
	})
	p.ended = make(chan struct{})
	p.stop = sync.OnceFunc(func() {
		close(p.ended)
		cancel()
		if err := raft.Shutdown(); err != nil {
			t.Error(err)
		}
		running.Wait()
	})
	t.Cleanup(p.stop)
	g.mu.Lock()
	g.managers, g.all = append(g.managers, p), append(g.all, p)
	g.mu.Unlock()
	return p
}

func (g *group) setManagers(managers []*peer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.managers = managers
}

// runningManagers is g.managers for other goroutines than the test's.
func (g *group) runningManagers() []*peer {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.managers)
}

// signsOfLife simulates gossip and reports from all running managers to one manager, until ctx
// ends.
func (g *group) signsOfLife(ctx context.Context, p *peer) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		alive := make(map[api.NodeID]bool)
		g.mu.Lock()
		for _, other := range g.all {
			select {
			case <-other.ended:
			default:
				alive[other.node.ID] = true
			}
		}
		g.mu.Unlock()
		now, index := time.Now(), p.Replica.Snapshot().Index
		p.Tracker.Gossiped(alive, now)
		for id := range alive {
			p.Tracker.Reported(id, index, index, now)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// testLog writes log lines to the test's output while the test runs.
type testLog struct{ t testing.TB }

func (l testLog) Write(b []byte) (int, error) {
	if l.t.Context().Err() == nil {
		l.t.Log(string(b))
	}
	return len(b), nil
}

// leader returns the leader.
func (g *group) leader(t *testing.T) *peer {
	t.Helper()
	var leader *peer
	until(t, "there is a leader", func() error {
		for _, p := range g.managers {
			if p.Leads() {
				leader = p
				return nil
			}
		}
		return errors.New("there is none")
	})
	return leader
}

// followers returns the other managers.
func (g *group) followers(t *testing.T) []*peer {
	t.Helper()
	return g.others(g.leader(t))
}

// others returns all managers but one.
func (g *group) others(but *peer) []*peer {
	return slices.DeleteFunc(slices.Clone(g.managers), func(p *peer) bool { return p == but })
}

// call calls a follower, which must succeed.
func (g *group) call(t *testing.T, fn func(*peer) error) {
	t.Helper()
	if err := fn(g.followers(t)[0]); err != nil {
		t.Fatal(err)
	}
}

func (g *group) commit(t *testing.T, changes func(*api.Snapshot) []api.Change) {
	t.Helper()
	_, err := g.leader(t).Replica.CommitPlan(deadline(t), func(snap *api.Snapshot) ([]api.Change, error) { return changes(snap), nil })
	if err != nil {
		t.Fatal(err)
	}
}

// label sets a label of a node through this manager.
func (p *peer) label(ctx context.Context, node api.NodeID, value string) error {
	_, err := rpc.Do(ctx, p.client, api.CallUpdateNode,
		&api.UpdateNodeRequest{Node: string(node), AddLabels: map[string]string{"value": value}})
	return err
}

// labelOf returns the label as this manager answers it, with that kind of read.
func (p *peer) labelOf(ctx context.Context, node api.NodeID, read api.Read) (string, error) {
	nodes, err := rpc.Do(rpc.WithRead(ctx, read), p.client, api.CallNodes, &api.NodesRequest{})
	if err != nil {
		return "", err
	}
	for _, n := range nodes.Nodes {
		if n.ID == node {
			return n.Labels["value"], nil
		}
	}
	return "", fmt.Errorf("no node %s", node)
}

// until waits until check returns nil.
func until(t *testing.T, what string, check func() error) {
	t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("not after %v: %s: %v", patience, what, err)
		}
	}
}

// hangsUp closes a listener's connections at the end of a test. A graceful shutdown would wait for idle clients.
type hangsUp struct {
	net.Listener
	test context.Context
}

func (l hangsUp) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		context.AfterFunc(l.test, func() { conn.Close() })
	}
	return conn, err
}
