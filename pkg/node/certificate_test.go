package node

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A node refuses a certificate that would cut it off: one that is not valid yet, or one that makes it
// a manager before it knows the epoch of the Raft group.
func TestRenewedCertificate(t *testing.T) {
	first, cluster := founded(t, t.TempDir())
	cluster.Epoch = 7
	authority, err := pki.LoadAuthority(cluster.Authority)
	if err != nil {
		t.Fatal(err)
	}
	issue := func(request []byte, node api.NodeID, role api.Role, now time.Time) (*api.Certificate, error) {
		cert, err := authority.Issue(rand.Reader, request, pki.Identity{Cluster: cluster.ID, Role: role, Node: node}, cluster.CertificateLife, now)
		return &api.Certificate{Node: cert, Roots: cluster.Roots()}, err
	}

	dir := t.TempDir()
	n := testNode(t, dir)
	id := n.id.Get()
	request, err := pki.Request(id.Key)
	if err != nil {
		t.Fatal(err)
	}
	issued, err := issue(request, id.Node, api.RoleWorker, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if err := n.id.Update(func(id *identity.Identity) { id.ClusterID = cluster.ID }); err != nil {
		t.Fatal(err)
	}
	if err := n.id.Certify(id.Key, *issued); err != nil {
		t.Fatal(err)
	}

	type answer struct {
		role  api.Role
		clock time.Duration // how far the manager's clock is ahead
	}
	var answers atomic.Pointer[answer]
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallRenew, func(ctx context.Context, req *api.RenewRequest) (*api.Certificate, error) {
		a := answers.Load()
		return issue(req.Request, rpc.CallerOf(ctx).Node, a.role, time.Now().Add(a.clock))
	})
	addr := servePeers(t, mux, first.id.Credentials())
	c := &certificate{base: n.base, self: n.id.Get().Self, managers: agent.NewDirectory(id.Node, n.peers, "", []string{addr.String()}, nil)}

	view := &api.Snapshot{Cluster: cluster}
	for _, tt := range []struct {
		name  string
		role  api.Role
		clock time.Duration
		view  *api.Snapshot
		says  string // "": the certificate is accepted
		epoch uint64 // of the node afterwards
	}{
		{"the manager's clock is ahead", api.RoleWorker, 3 * time.Hour, view, "its clock is ahead", 0},
		{"a manager that knows nothing", api.RoleManager, 0, nil, "has not heard of the cluster's state", 0},
		{"a worker that knows nothing", api.RoleWorker, 0, nil, "", 0},
		{"a manager", api.RoleManager, 0, view, "", 7},
	} {
		answers.Store(&answer{tt.role, tt.clock})
		before := n.id.Credentials()
		err := c.renew(t.Context(), tt.view)
		if tt.says == "" && err != nil || tt.says != "" && (err == nil || !strings.Contains(err.Error(), tt.says)) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.says)
		}
		kept := testNode(t, dir).id
		if accepted := n.id.Credentials() != before; accepted != (tt.says == "") || n.id.Epoch() != tt.epoch {
			t.Errorf("%s: accepted: %v, in epoch %d", tt.name, accepted, n.id.Epoch())
		}
		if tt.says == "" && (kept.Credentials().Identity.Role != tt.role || kept.Epoch() != tt.epoch) {
			t.Errorf("%s: on disk it is %s in epoch %d", tt.name, kept.Credentials().Identity, kept.Epoch())
		}
	}
}

// servePeers answers other nodes on the loopback interface until the test ends.
func servePeers(t *testing.T, mux *rpc.Mux, own *pki.Credentials) netip.AddrPort {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	sec := &rpc.Security{Credentials: func() *pki.Credentials { return own }, Now: time.Now}
	go func() {
		ended <- rpc.NewServer(mux, sec, slog.New(slog.DiscardHandler)).ServePeers(ctx, listener, nil)
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return listener.Addr().(*net.TCPAddr).AddrPort()
}

// A manager whose clock is ahead refuses the certificate that it issued to itself: no other node would
// accept it yet. If no other manager answers, there is no other clock to ask.
func TestManagerRenewsItsOwn(t *testing.T) {
	n, cluster := founded(t, t.TempDir())
	id := n.id.Get()
	authority, err := pki.LoadAuthority(cluster.Authority)
	if err != nil {
		t.Fatal(err)
	}
	issue := func(request []byte, node api.NodeID) (*api.Certificate, error) {
		cert, err := authority.Issue(rand.Reader, request, pki.Identity{Cluster: cluster.ID, Role: api.RoleManager, Node: node}, cluster.CertificateLife, time.Now())
		return &api.Certificate{Node: cert, Roots: cluster.Roots()}, err
	}
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallRenew, func(ctx context.Context, req *api.RenewRequest) (*api.Certificate, error) {
		return issue(req.Request, rpc.CallerOf(ctx).Node)
	})
	home := servePeers(t, mux, id.Credentials())

	key, err := pki.NewKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	request, err := pki.Request(key)
	if err != nil {
		t.Fatal(err)
	}
	other := &api.Node{ID: api.NodeID(api.NewID(rand.Reader)), Role: api.RoleManager}
	issued, err := issue(request, other.ID)
	if err != nil {
		t.Fatal(err)
	}
	others, err := pki.NewCredentials(key, *issued)
	if err != nil {
		t.Fatal(err)
	}
	var behind atomic.Int64
	clock := rpc.NewMux()
	rpc.Serve(clock, api.CallClock, func(context.Context, *api.Empty) (*api.Clock, error) {
		return &api.Clock{Now: time.Now().Add(-time.Duration(behind.Load()))}, nil
	})
	at := servePeers(t, clock, others)
	other.Addr, other.APIPort = at.Addr(), at.Port()

	n.APIPort = home.Port()
	c := &certificate{base: n.base, self: id.Self, managers: agent.NewDirectory(id.Node, n.peers, home.String(), nil, nil)}
	gone := &api.Node{ID: "gone", Role: api.RoleManager, Addr: at.Addr(), APIPort: 1}
	self := &api.Node{ID: id.Node, Role: api.RoleManager, Addr: home.Addr(), APIPort: home.Port()}
	for _, tt := range []struct {
		name   string
		behind time.Duration // the other manager's clock
		others []*api.Node
		taken  bool
	}{
		{"its clock is ahead", 3 * time.Hour, []*api.Node{gone, other}, false},
		{"nobody else answers", 3 * time.Hour, []*api.Node{gone}, true},
		{"the clocks agree", 0, []*api.Node{gone, other}, true},
	} {
		behind.Store(int64(tt.behind))
		view := &api.Snapshot{Cluster: cluster, Nodes: map[api.NodeID]*api.Node{self.ID: self}}
		for _, n := range tt.others {
			view.Nodes[n.ID] = n
		}
		before := n.id.Credentials()
		if err := c.renew(t.Context(), view); (err == nil) != tt.taken || (n.id.Credentials() != before) != tt.taken {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}
