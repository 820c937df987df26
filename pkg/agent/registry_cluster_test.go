package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/control"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

const registryDigest = "sha256:d1"

// registry has one image for some platforms. It counts its requests.
type registry struct {
	url       string
	platforms api.PlatformList
	expired   atomic.Bool // it refuses all requests

	mu       sync.Mutex
	requests map[string]int // "lookup", or "pull ARCH"
}

func (r *registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	what := strings.ReplaceAll(req.URL.Path[1:], "/", " ")
	r.mu.Lock()
	r.requests[what]++
	r.mu.Unlock()
	switch {
	case r.expired.Load():
		w.WriteHeader(http.StatusUnauthorized)
	case what == "lookup":
		fmt.Fprint(w, r.platforms)
	default:
		fmt.Fprint(w, "sha256:"+strings.TrimPrefix(what, "pull "))
	}
}

// engine has images as Docker has them: it knows the digest of an image only after a pull or a record.
type engine struct {
	*machine
	ImageStore
	registry *registry
	arch     string
	hangs    atomic.Bool           // its pulls do
	fails    atomic.Pointer[error] // its next pull does
	pulling  atomic.Bool
	ids      sync.Map // of its images
	byDigest atomic.Pointer[string]
}

func (e *engine) request(path string) (string, error) {
	res, err := http.Get(e.registry.url + path)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return "", errors.New(res.Status)
	}
	body, err := io.ReadAll(res.Body)
	return string(body), err
}

func (e *engine) FindImage(context.Context, *api.TaskSpec) error {
	if e.byDigest.Load() == nil {
		return api.ErrImageNotHere
	}
	return nil
}

func (e *engine) EnsureImage(ctx context.Context, spec *api.TaskSpec) error {
	if e.FindImage(ctx, spec) == nil {
		return nil
	}
	if err := e.fails.Swap(nil); err != nil {
		return *err
	}
	if e.hangs.Load() {
		e.pulling.Store(true)
		<-ctx.Done()
		return ctx.Err()
	}
	id, err := e.request("/pull/" + e.arch)
	if err == nil {
		e.ids.Store(id, true)
		e.byDigest.Store(&id)
	}
	return err
}

func (e *engine) ImportImage(ctx context.Context, id, _ string, from api.ImageContent, _ func(done, total int64)) error {
	_, err := from.Manifest(ctx, id)
	if err == nil {
		e.ids.Store(id, true)
	}
	return err
}

func (e *engine) RecordDigest(_ context.Context, _ *api.TaskSpec, id string) error {
	e.byDigest.Store(&id)
	return nil
}

func (e *engine) ImageManifest(_ context.Context, id string) (*api.ImageManifest, error) {
	if _, has := e.ids.Load(id); !has {
		return nil, api.ErrImageNotHere
	}
	return &api.ImageManifest{}, nil
}

func (e *engine) ImageStatus(_ context.Context, req *api.ImageStatusRequest) (api.ImageStatus, error) {
	if req.Ask == api.AskAlways {
		platforms, err := e.request("/lookup")
		return api.ImageStatus{Pullable: err == nil, Digest: registryDigest, Platforms: api.PlatformList(platforms)}, nil
	}
	if id := e.byDigest.Load(); id != nil && req.Image == "app@"+registryDigest {
		return api.ImageStatus{Present: true, ID: *id, Platform: api.Platform{OS: "linux", Arch: e.arch}}, nil
	}
	return api.ImageStatus{}, nil
}

// fleet is a cluster in this process: a real manager, and nodes with real agents and APIs. Only the
// engines are simulated. The first node is the manager.
type fleet struct {
	*control.Server
	registry *registry
	nodes    []*fleetNode
	late     atomic.Int64 // how far the manager's clock is ahead, as a time.Duration
}

type fleetNode struct {
	api.Node
	engine   *engine
	agent    *Agent
	sec      *rpc.Security
	listener net.Listener
	die      context.CancelFunc
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func randomID() string { return api.NewID(rand.Reader) }

// newFleet starts a node for each architecture.
func newFleet(t *testing.T, platforms api.PlatformList, archs ...string) *fleet {
	f := &fleet{registry: &registry{platforms: platforms, requests: map[string]int{}}}
	web := httptest.NewServer(f.registry)
	t.Cleanup(web.Close)
	f.registry.url = web.URL
	authority := must(pki.NewAuthority(rand.Reader, randomID(), time.Now()))
	cluster := &api.Cluster{
		ID: randomID(), Pool: api.DefaultPool, Authority: must(authority.Store()), CertificateLife: pki.DefaultLife,
		WorkerToken: randomID(), ManagerToken: randomID(), GossipKey: []byte(randomID()), LeaseTimeout: time.Hour,
	}
	changes := []api.Change{{Cluster: cluster}}
	for i, arch := range archs {
		n := &fleetNode{listener: must(net.Listen("tcp", "127.0.0.1:0")), engine: &engine{machine: newMachine(), registry: f.registry, arch: arch}}
		at := n.listener.Addr().(*net.TCPAddr).AddrPort()
		n.Node = api.Node{ID: api.NodeID(randomID()), Hostname: fmt.Sprint("n", i), Role: api.RoleWorker, Addr: at.Addr(), APIPort: at.Port(),
			Info: api.NodeInfo{OS: "linux", Arch: arch}}
		if i == 0 {
			n.Role = api.RoleManager
		}
		key := must(pki.NewKey(rand.Reader))
		cert := must(authority.Issue(rand.Reader, must(pki.Request(key)), pki.Identity{Cluster: cluster.ID, Role: n.Role, Node: n.ID}, pki.DefaultLife, time.Now()))
		credentials := must(pki.NewCredentials(key, api.Certificate{Node: cert, Roots: [][]byte{cluster.Authority.Certificate}}))
		n.sec = &rpc.Security{Credentials: func() *pki.Credentials { return credentials }, Now: time.Now}
		f.nodes = append(f.nodes, n)
		stored := n.Node
		changes = append(changes, api.Change{Node: &stored})
	}
	f.run(t)
	await(t, "the state is written", func() bool {
		_, err := f.Replica.Commit(t.Context(), changes)
		return err == nil || errors.Is(err, store.ErrConflict)
	})
	await(t, "all nodes are ready", func() bool {
		return !slices.ContainsFunc(api.Sorted(f.Replica.Snapshot().Nodes), func(n *api.Node) bool { return n.State != api.NodeReady })
	})
	return f
}

// run starts the manager, and the APIs of all nodes.
func (f *fleet) run(t *testing.T) {
	log, first, state, tracker := slog.New(slog.DiscardHandler), f.nodes[0], store.New(), leader.NewTracker()
	layer := consensus.NewStreamLayer(first.listener.Addr(), func(ctx context.Context, addr string) (net.Conn, error) { return rpc.DialRaft(ctx, first.sec, addr) })
	raft := must(consensus.New(consensus.Config{ID: first.ID, Dir: t.TempDir(), FSM: state, Log: log, Transport: layer}))
	replica := &leader.Replica{Store: state, Raft: raft}
	f.Server = control.New(control.Config{Manager: &feature.Manager{
		Node: first.ID, Replica: replica, Tracker: tracker, Peers: rpc.NewPool(first.sec), NewID: randomID, Rand: rand.Reader, Log: log,
		Now: func() time.Time { return time.Now().Add(time.Duration(f.late.Load())) },
	}})
	var running sync.WaitGroup
	t.Cleanup(func() { raft.Shutdown(); running.Wait() })
	alive := map[api.NodeID]bool{}
	for _, n := range f.nodes {
		mux := rpc.NewMux()
		if alive[n.ID] = true; n == first {
			mux.HandlePrefix("/orch.cluster/", f.Server)
		}
		ServeImages(mux, func(context.Context) (ImageStore, error) { return n.engine, nil }, time.Now)
		rpc.Serve(mux, feature.CallFetchImage, func(ctx context.Context, req *feature.FetchImage) (*feature.FetchedImage, error) {
			return &feature.FetchedImage{}, n.engine.EnsureImage(ctx, &api.TaskSpec{Image: req.Image, Pin: req.Pin})
		})
		ctx, cancel := context.WithCancel(t.Context())
		n.die = cancel
		running.Go(func() { rpc.NewServer(mux, n.sec, log).ServePeers(ctx, n.listener, layer.Deliver) })
		managers := NewDirectory(n.ID, rpc.NewPool(n.sec), "", []string{first.listener.Addr().String()}, func([]string) {})
		n.agent = New(Config{Node: n.ID, Runtime: n.engine, Managers: managers, Gossip: newCluster(), Fence: newLease(), Copies: managers, Now: time.Now})
	}
	running.Go(func() { leader.New(replica, tracker, nil, randomID, rand.Reader, time.Now, log).Run(t.Context()) })
	running.Go(func() {
		for ; t.Context().Err() == nil; wait.Sleep(t.Context(), 100*time.Millisecond) {
			now, index := time.Now(), replica.Snapshot().Index
			tracker.Gossiped(alive, now)
			for id := range alive {
				tracker.Reported(id, index, index, now)
			}
		}
	})
	if err := raft.Bootstrap(); err != nil {
		t.Fatal(err)
	}
}

// deploy deploys the registry's image, and waits until all tasks have a node.
func (f *fleet) deploy(t *testing.T, replicas int, constraints ...api.Constraint) {
	t.Helper()
	spec := api.ServiceSpec{Name: "s_app", Mode: api.ModeReplicated, Replicas: replicas, Task: api.TaskSpec{Image: "app:1"}, Placement: api.Placement{Constraints: constraints}}
	if _, err := f.Services.Deploy(rpc.WithCaller(t.Context(), rpc.Caller{Local: true}), &api.DeployRequest{Stack: "s", Resolve: api.ResolveAlways, Services: []api.ServiceSpec{spec}}); err != nil {
		t.Fatal(err)
	}
	await(t, "all tasks have a node", func() bool {
		tasks := api.Sorted(f.Replica.Snapshot().Tasks)
		return len(tasks) == replicas && !slices.ContainsFunc(tasks, func(t *api.Task) bool { return t.NodeID == "" })
	})
}

// get has nodes get the images of all their tasks at the same time.
func (f *fleet) get(ctx context.Context, nodes ...*fleetNode) error {
	tasks := api.Sorted(f.Replica.Snapshot().Tasks)
	errs := make([]error, len(tasks))
	var runners sync.WaitGroup
	for i, task := range tasks {
		if at := slices.IndexFunc(nodes, func(n *fleetNode) bool { return n.ID == task.NodeID }); at >= 0 {
			runners.Go(func() { errs[i] = newTaskRunner(nodes[at].agent, task.ID).ensureImage(ctx, task) })
		}
	}
	runners.Wait()
	return errors.Join(errs...)
}
