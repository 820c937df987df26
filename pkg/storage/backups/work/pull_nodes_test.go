package work

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/oddtree"
)

// plainEngine keeps volumes in directories, with Docker's layout.
type plainEngine struct {
	Engine
	root string

	mu    sync.Mutex
	users []api.VolumeUser
}

func (e *plainEngine) DataDir() string { return e.root }

func (e *plainEngine) dir(name string) string { return filepath.Join(e.root, "volumes", name, "_data") }

func (e *plainEngine) VolumePath(_ context.Context, name string) (string, error) {
	if _, err := os.Stat(filepath.Dir(e.dir(name))); err != nil {
		return "", api.Errorf(api.CodeNotFound, "volume %s does not exist on this node", name)
	}
	return e.dir(name), nil
}

func (e *plainEngine) CreateVolume(ctx context.Context, name, _ string, _ map[string]string) (string, error) {
	if dir, err := e.VolumePath(ctx, name); err == nil {
		return dir, nil
	}
	return e.dir(name), os.MkdirAll(e.dir(name), 0o755)
}

func (e *plainEngine) RemoveVolume(ctx context.Context, name string) error {
	if users, _ := e.VolumeUsers(ctx, []string{name}); len(users) > 0 {
		return api.Errorf(api.CodeConflict, "volume %s is in use", name)
	}
	return os.RemoveAll(filepath.Dir(e.dir(name)))
}

func (e *plainEngine) VolumeUsers(_ context.Context, names []string) ([]api.VolumeUser, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(e.users), func(u api.VolumeUser) bool { return !slices.Contains(names, u.Volume) }), nil
}

func (e *plainEngine) setUsers(users ...api.VolumeUser) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.users = users
}

// fill creates a volume with files, given as name and content.
func (e *plainEngine) fill(t *testing.T, name string, files ...string) string {
	t.Helper()
	dir, err := e.CreateVolume(t.Context(), name, "", nil)
	succeed(t, err)
	for file := range slices.Chunk(files, 2) {
		path := filepath.Join(dir, file[0])
		succeed(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(file[1]), 0o644))
	}
	return dir
}

func plainWorker(t *testing.T, hostname string) (*Worker, *plainEngine) {
	engine := &plainEngine{root: t.TempDir()}
	return New(Config{Hostname: hostname, Engine: engine, Log: slog.New(slog.DiscardHandler)}), engine
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func wantEqualTrees(t *testing.T, original, copied string) {
	t.Helper()
	want, wantErr := oddtree.Describe(original)
	got, gotErr := oddtree.Describe(copied)
	succeed(t, wantErr, gotErr)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the copy differs (-original +copy):\n%s", diff)
	}
}

// servingNode is a worker that answers on loopback.
type servingNode struct {
	*Worker
	*plainEngine
	id     api.NodeID
	leader *rpc.Client // calls this node as a manager
	stop   func()
}

// startNodes starts the workers n1, n2 and n3 of one cluster.
func startNodes(t *testing.T) (nodes [3]*servingNode) {
	t.Helper()
	need.Root(t)
	cluster := api.NewID(rand.Reader)
	authority, err := pki.NewAuthority(rand.Reader, cluster, time.Now().Add(-time.Hour))
	succeed(t, err)
	stored, err := authority.Store()
	succeed(t, err)
	member := func(role api.Role) *rpc.Security {
		key, err := pki.NewKey(rand.Reader)
		succeed(t, err)
		request, err := pki.Request(key)
		succeed(t, err)
		id := pki.Identity{Cluster: cluster, Role: role, Node: api.NodeID(api.NewID(rand.Reader))}
		cert, err := authority.Issue(rand.Reader, request, id, pki.DefaultLife, time.Now())
		succeed(t, err)
		own, err := pki.NewCredentials(key, api.Certificate{Node: cert, Roots: [][]byte{stored.Certificate}})
		succeed(t, err)
		return &rpc.Security{Credentials: func() *pki.Credentials { return own }, Now: time.Now}
	}
	leader := rpc.NewPool(member(api.RoleManager))
	view := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{}}
	for i, hostname := range []string{"n1", "n2", "n3"} {
		sec := member(api.RoleWorker)
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		succeed(t, err)
		addr := listener.Addr().(*net.TCPAddr).AddrPort()
		node := &api.Node{ID: sec.Credentials().Identity.Node, Hostname: hostname, Addr: addr.Addr(), APIPort: addr.Port()}
		view.Nodes[node.ID] = node
		w, engine := plainWorker(t, hostname)
		w.Peers, w.View = rpc.NewPool(sec), func() *api.Snapshot { return view }
		mux := rpc.NewMux()
		w.Serve(mux)
		ctx, cancel := context.WithCancel(context.Background())
		var served sync.WaitGroup
		served.Go(func() { rpc.NewServer(mux, sec, w.Log).ServePeers(ctx, listener, nil) })
		nodes[i] = &servingNode{Worker: w, plainEngine: engine, id: node.ID, leader: leader.Node(node), stop: func() { cancel(); served.Wait() }}
		t.Cleanup(nodes[i].stop)
	}
	t.Cleanup(leader.Reset)
	return nodes
}
