package control

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// site is a cluster of one manager, with a real log and an API with TLS on loopback.
type site struct {
	*Server
	addr string
	log  *logged
	sec  *rpc.Security
	own  atomic.Pointer[ownKey]        // of the manager
	said map[api.TaskID][]api.LogChunk // what tasks wrote, for ProcTaskLogs
	kept api.KeptLogs
}

// ownKey is credentials with their key.
type ownKey struct {
	*pki.Credentials
	key []byte
}

// logged keeps the log.
type logged struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func newID() string { return api.NewID(rand.Reader) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// keyPair is a key with its certificate request.
type keyPair struct{ key, request []byte }

func newKeyPair() keyPair {
	key := must(pki.NewKey(rand.Reader))
	return keyPair{key, must(pki.Request(key))}
}

func newSite(t testing.TB) *site {
	t.Helper()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	addr := listener.Addr().(*net.TCPAddr).AddrPort()
	s := &site{addr: addr.String(), log: &logged{}}
	log := slog.New(slog.NewTextHandler(s.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	self := api.NodeID(newID())

	authority := must(pki.NewAuthority(rand.Reader, newID(), time.Now()))
	cluster := &api.Cluster{
		ID: newID(), Pool: api.DefaultPool, Authority: must(authority.Store()), CertificateLife: pki.DefaultLife,
		WorkerToken: newID(), ManagerToken: newID(), GossipKey: []byte(newID()), LeaseTimeout: time.Minute,
	}
	own := newKeyPair()
	cert := must(authority.Issue(rand.Reader, own.request, pki.Identity{Cluster: cluster.ID, Role: api.RoleManager, Node: self}, cluster.CertificateLife, time.Now()))
	credentials := must(pki.NewCredentials(own.key, api.Certificate{Node: cert, Roots: [][]byte{cluster.Authority.Certificate}}))
	s.own.Store(&ownKey{credentials, own.key})
	sec := &rpc.Security{Credentials: func() *pki.Credentials { return s.own.Load().Credentials }, Now: time.Now}
	s.sec = sec

	state := store.New()
	sec.State = state.Snapshot
	raft := must(consensus.New(consensus.Config{
		ID: self, Dir: t.TempDir(), FSM: state, Log: log,
		ElectionTimeout: api.MinElectionTimeout, // only delays the start: a single manager never loses its quorum
		Transport: consensus.NewStreamLayer(listener.Addr(), func(context.Context, string) (net.Conn, error) {
			return nil, errors.New("there are no others")
		}),
	}))
	s.Server = New(Config{Manager: &feature.Manager{
		Features: features(), Node: self, Replica: &leader.Replica{Store: state, Raft: raft}, Tracker: leader.NewTracker(),
		Peers: rpc.NewPool(sec), NewID: newID, Rand: rand.Reader, Now: time.Now, Log: log,
	}, Trail: newTrail("first", state, log)})
	if err := raft.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	mux := rpc.NewMux()
	mux.HandlePrefix("/orch.cluster/", s.Server)
	rpc.Serve(mux, api.CallKeptLogs, func(_ context.Context, req *api.KeptLogsRequest) (*api.KeptLogs, error) {
		selected := func(logs []api.KeptLog) []api.KeptLog {
			return slices.DeleteFunc(slices.Clone(logs), func(log api.KeptLog) bool { return !req.Selects(&log) })
		}
		return &api.KeptLogs{Logs: selected(s.kept.Logs), Gone: selected(s.kept.Gone)}, nil
	})
	rpc.ServeStream(mux, api.CallTaskLogs, func(_ context.Context, req *api.TaskLogsRequest, send func(*api.LogChunk) error) error {
		if !req.Options.Batches { // this node ignores the wish, as one of 0.6.0 does
			t.Error("the leader asks for a message for each line")
		}
		if strings.HasPrefix(string(req.Task), "silent") {
			return api.Errorf(api.CodeNotFound, "nothing of %s is here", req.Task)
		}
		if said := s.said[req.Task]; said != nil {
			if req.Options.Tail > 0 {
				said = said[max(0, len(said)-req.Options.Tail):]
			}
			for _, chunk := range said {
				if err := send(&chunk); err != nil {
					return err
				}
			}
			return nil
		}
		about := ""
		if req.Options.Access != "" {
			about = " about " + req.Options.Access
		}
		return send(&api.LogChunk{Data: fmt.Appendf(nil, "%s, %d lines%s", req.Task, req.Options.Tail, about)})
	})
	go func() { done <- witnessed(mux, sec, s.Server).ServePeers(ctx, hangsUp{listener, t.Context()}, nil) }()
	t.Cleanup(func() {
		cancel()
		if err := errors.Join(<-done, raft.Shutdown()); err != nil {
			t.Error(err)
		}
	})
	wait, stop := context.WithTimeout(ctx, patience)
	defer stop()
	must2(raft.WaitLeader(wait))
	must(s.Replica.Commit(wait, []api.Change{{Cluster: cluster}, {Node: &api.Node{
		ID: self, Hostname: "first", Role: api.RoleManager, Addr: addr.Addr(), APIPort: addr.Port(),
	}}}))
	s.Tracker.Lead(s.Replica.Raft.Term(), s.Replica.Snapshot().Nodes, time.Now())
	return s
}

func must2[A, B any](_ A, _ B, err error) {
	if err != nil {
		panic(err)
	}
}

// joiner is a node that joins, or has joined.
type joiner struct {
	keyPair
	node   api.Node
	client *rpc.Client // after it joined
	sec    *rpc.Security
}

var nextPort uint16 = 10000

// newJoiner returns a node with a loopback address on which nothing listens, since managers
// call their nodes.
func newJoiner() *joiner {
	nextPort++
	return &joiner{keyPair: newKeyPair(), node: api.Node{
		ID: api.NodeID(newID()), Hostname: fmt.Sprint("node", nextPort), Addr: netip.AddrFrom4([4]byte{127, 0, byte(nextPort >> 8), byte(nextPort)}), APIPort: nextPort, GossipPort: 7946,
		Info: api.NodeInfo{}.WithProtocol(),
		// The managers must ignore these:
		Role: api.RoleManager, State: api.NodeReady, Labels: map[string]string{"zone": "mine"}, Meta: api.Meta{Modified: 1},
	}}
}

// join has a node join with a token.
func (s *site) join(t *testing.T, j *joiner, text string) (*api.AdmitResponse, error) {
	t.Helper()
	token, err := pki.ParseToken(text)
	if err != nil {
		return nil, err
	}
	client := rpc.NewJoinClient(token, time.Now)
	defer client.Close()
	res, err := rpc.Do(deadline(t), client, api.CallAdmit,
		&api.AdmitRequest{Secret: token.Secret, Node: j.node, Request: j.request})
	if err != nil {
		return nil, err
	}
	j.use(s, must(pki.NewCredentials(j.key, res.Certificate)))
	return res, nil
}

// use replaces the node's credentials.
func (j *joiner) use(s *site, own *pki.Credentials) {
	j.sec = &rpc.Security{Credentials: func() *pki.Credentials { return own }, Now: time.Now}
	j.client = rpc.NewPool(j.sec).Manager(s.addr)
}

func (s *site) tokens(t *testing.T) *api.JoinTokens {
	t.Helper()
	return must(s.Members.JoinTokens(deadline(t), &api.Empty{}))
}

// member returns a node that has joined.
func (s *site) member(t *testing.T, role api.Role) *joiner {
	t.Helper()
	token := s.tokens(t).Worker
	if role == api.RoleManager {
		token = s.tokens(t).Manager
	}
	j := newJoiner()
	if _, err := s.join(t, j, token); err != nil {
		t.Fatal(err)
	}
	return j
}

func deadline(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

func TestJoin(t *testing.T) {
	s := newSite(t)
	for role, token := range map[api.Role]string{api.RoleWorker: s.tokens(t).Worker, api.RoleManager: s.tokens(t).Manager} {
		j := newJoiner()
		res, err := s.join(t, j, token)
		if err != nil {
			t.Fatal(err)
		}
		want := pki.Identity{Cluster: res.ClusterID, Role: role, Node: j.node.ID}
		if got := j.sec.Credentials().Identity; got != want || res.Role != role {
			t.Errorf("joined as %s, a %s; want %s", got, res.Role, want)
		}
		node := s.Replica.Snapshot().Nodes[j.node.ID]
		if node.Role != role || node.State != api.NodeDown || len(node.Labels) > 0 {
			t.Errorf("the node chose its own role, state or labels: %+v", node)
		}
		if _, err := s.join(t, j, token); err != nil {
			t.Errorf("a node that lost the answer cannot join again: %v", err)
		}
		if _, err := rpc.Do(deadline(t), j.client, api.CallReport, &api.Report{Node: j.node.ID}); err != nil {
			t.Errorf("%s: %v", role, err)
		}
	}
}

// Nodes without a valid token cannot join. The error explains why.
func TestJoinRefused(t *testing.T) {
	s, other := newSite(t), newSite(t)
	good := must(pki.ParseToken(s.tokens(t).Worker))
	wrong, foreign := good, must(pki.ParseToken(other.tokens(t).Worker))
	wrong.Secret, foreign.Addr = newID(), s.addr
	if _, err := s.Members.RotateToken(deadline(t), &api.RotateTokenRequest{Role: api.RoleWorker}); err != nil {
		t.Fatal(err)
	}
	member := s.member(t, api.RoleManager)
	stolen, nameless, odd := newJoiner(), newJoiner(), newJoiner()
	stolen.node.ID = member.node.ID
	nameless.node.Hostname = ""
	odd.node.ID = "../../manager"
	before := len(s.Replica.Snapshot().Nodes)
	for _, tt := range []struct {
		name, token string
		node        *joiner
		says        string
	}{
		{"no token", s.addr, newJoiner(), "begins with orch1-"},
		{"wrong token", wrong.String(), newJoiner(), "is wrong"},
		{"token of another cluster", foreign.String(), newJoiner(), "another cluster"},
		{"rotated token", good.String(), newJoiner(), "no longer valid"},
		{"the ID of a member", s.tokens(t).Worker, stolen, "but another key"},
		{"a manager as worker", s.tokens(t).Worker, member, "was admitted as a manager before"},
		{"no name", s.tokens(t).Worker, nameless, "node name"},
		{"an ID that is none", s.tokens(t).Worker, odd, "node ID"},
	} {
		_, err := s.join(t, tt.node, tt.token)
		if err == nil || !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%s: %v, want an error that says %q", tt.name, err, tt.says)
		}
	}
	if got := len(s.Replica.Snapshot().Nodes); got != before {
		t.Errorf("%d nodes, want %d", got, before)
	}
	if _, err := s.join(t, newJoiner(), s.tokens(t).Worker); err != nil {
		t.Errorf("the new token: %v", err)
	}
}

// Nodes report and follow the state only for themselves.
func TestNodesCallForThemselves(t *testing.T) {
	s := newSite(t)
	worker, other, manager := s.member(t, api.RoleWorker), s.member(t, api.RoleWorker), s.member(t, api.RoleManager)
	enough := errors.New("enough")
	stream := func(c *rpc.Client, id api.NodeID) error {
		err := rpc.Follow(deadline(t), c, api.CallStreamState, &api.StreamStateRequest{Node: id}, func(*api.StateUpdate) error { return enough })
		if errors.Is(err, enough) {
			return nil
		}
		return err
	}
	report := func(c *rpc.Client, id api.NodeID) error {
		_, err := rpc.Do(deadline(t), c, api.CallReport, &api.Report{Node: id})
		return err
	}
	for name, call := range map[string]func(*rpc.Client, api.NodeID) error{"stream": stream, "report": report} {
		if err := call(worker.client, worker.node.ID); err != nil {
			t.Errorf("%s for itself: %v", name, err)
		}
		for _, j := range []*joiner{worker, manager} {
			if err := call(j.client, other.node.ID); api.CodeOf(err) != api.CodeDenied || err == nil || !strings.Contains(err.Error(), "only for itself") {
				t.Errorf("%s of a %s for another: %v", name, j.sec.Credentials().Identity.Role, err)
			}
		}
	}
	// Everything else is denied, whatever the request says.
	for _, procedure := range []string{
		api.CallAddToGroup.Path, api.CallJoinTokens.Path, api.CallRotateToken.Path, api.CallNodes.Path, api.CallUpdateNode.Path,
		api.CallDeploy.Path, api.CallWatchStack.Path,
		api.CallStacks.Path, api.CallRemoveStacks.Path, api.CallRemoveServices.Path, api.CallServices.Path, api.CallNetworks.Path,
		api.CallCreateNetwork.Path, api.CallRemoveNetwork.Path, api.CallForgetVolume.Path, api.CallTasks.Path, api.CallScale.Path,
		api.CallServiceLogs.Path, api.CallEvents.Path,
	} {
		if _, err := rpc.Do(deadline(t), worker.client, api.UnaryCall[api.Empty, api.Empty]{Path: procedure}, &api.Empty{}); err == nil || api.CodeOf(err) != api.CodeDenied {
			t.Errorf("%s: %v, want it denied", procedure, err)
		}
	}
	if nodes, err := rpc.Do(deadline(t), manager.client, api.CallNodes, &api.NodesRequest{}); err != nil || len(nodes.Nodes) != 4 {
		t.Errorf("a manager: %v", err)
	}
}

// The state overrides the role in a certificate. Renewing the certificate updates the role.
func TestRoleFollowsState(t *testing.T) {
	s := newSite(t)
	j := s.member(t, api.RoleManager)
	call := func() error {
		_, err := rpc.Do(deadline(t), j.client, api.CallNodes, &api.NodesRequest{})
		return err
	}
	renew := func() pki.Identity {
		t.Helper()
		fresh := newKeyPair()
		res, err := rpc.Do(deadline(t), j.client, api.CallRenew, &api.RenewRequest{Request: fresh.request})
		if err != nil {
			t.Fatal(err)
		}
		j.use(s, must(pki.NewCredentials(fresh.key, *res)))
		return j.sec.Credentials().Identity
	}
	set := func(edit func(*api.Node) api.Change) {
		t.Helper()
		if _, err := s.Replica.CommitPlan(deadline(t), func(snap *api.Snapshot) ([]api.Change, error) {
			next := *snap.Nodes[j.node.ID]
			return []api.Change{edit(&next)}, nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := call(); err != nil {
		t.Fatal(err)
	}
	set(func(n *api.Node) api.Change { n.Role = api.RoleWorker; return api.Change{Node: n} })
	if err := call(); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("demoted, with the old certificate: %v", err)
	}
	if id := renew(); id.Role != api.RoleWorker || id.Node != j.node.ID {
		t.Errorf("renewed as %s", id)
	}
	if err := call(); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("demoted: %v", err)
	}
	set(func(n *api.Node) api.Change { n.Role = api.RoleManager; return api.Change{Node: n} })
	if id := renew(); id.Role != api.RoleManager {
		t.Errorf("renewed as %s", id)
	}
	if err := call(); err != nil {
		t.Errorf("promoted: %v", err)
	}
	ended := make(chan error, 1)
	started := make(chan struct{}, 10)
	go func() {
		ended <- rpc.Follow(deadline(t), j.client, api.CallStreamState, &api.StreamStateRequest{Node: j.node.ID}, func(*api.StateUpdate) error { started <- struct{}{}; return nil })
	}()
	<-started
	set(func(n *api.Node) api.Change { return api.Change{Node: n, Delete: true} })
	if err := <-ended; err == nil || api.CodeOf(err) != api.CodeDenied {
		t.Errorf("the stream of a node that was removed: %v", err)
	}
	for _, procedure := range []string{api.CallNodes.Path, api.CallRenew.Path, api.CallReport.Path, api.CallStreamState.Path} {
		if _, err := rpc.Do(deadline(t), j.client, api.UnaryCall[api.Empty, api.Empty]{Path: procedure}, &api.Empty{}); err == nil || !strings.Contains(err.Error(), "not a member") && procedure != api.CallStreamState.Path {
			t.Errorf("removed, %s: %v", procedure, err)
		}
	}
}

// forward forwards an empty call for a caller, as managers do.
func forward(t *testing.T, to *rpc.Client, caller rpc.Caller, procedure string) (status int, body string) {
	t.Helper()
	r := httptest.NewRequest(http.MethodPost, procedure, strings.NewReader("{}"))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	to.Forward(w, r.WithContext(rpc.WithCaller(deadline(t), caller)))
	return w.Code, w.Body.String()
}

// A former manager cannot forward calls, whatever its certificate says. It can call for itself
// what its present role allows.
func TestFormerManagerForwards(t *testing.T) {
	s := newSite(t)
	j := s.member(t, api.RoleManager)
	live := rpc.Caller{Identity: s.own.Load().Identity}
	ada := must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}))
	admin := rpc.Caller{Identity: must(pki.NewCredentials(ada.key, ada.Certificate)).Identity}
	worker := rpc.Caller{Identity: s.member(t, api.RoleWorker).sec.Credentials().Identity}
	set := func(edit func(*api.Node) api.Change) {
		t.Helper()
		must(s.Replica.CommitPlan(deadline(t), func(snap *api.Snapshot) ([]api.Change, error) {
			next := *snap.Nodes[j.node.ID]
			return []api.Change{edit(&next)}, nil
		}))
	}
	wantAll := func(when string, status int, says string) {
		t.Helper()
		for name, caller := range map[string]rpc.Caller{"a manager": live, "an admin": admin, "a worker": worker} {
			procedure := api.CallNodes.Path
			if name == "a worker" {
				procedure = api.CallRenew.Path
			}
			got, body := forward(t, j.client, caller, procedure)
			if want := status; got != want && !(name == "a worker" && want == http.StatusOK && got == http.StatusBadRequest) || !strings.Contains(body, says) {
				t.Errorf("%s, for %s: %d %s", when, name, got, body)
			}
		}
	}
	wantAll("a manager", http.StatusOK, "")
	set(func(n *api.Node) api.Change { n.Role = api.RoleWorker; return api.Change{Node: n} })
	wantAll("demoted", http.StatusForbidden, "only managers may forward calls")
	self := rpc.Caller{Identity: j.sec.Credentials().Identity}
	if status, body := forward(t, j.client, self, api.CallNodes.Path); status != http.StatusForbidden || !strings.Contains(body, "is not a manager any more") {
		t.Errorf("demoted, for itself: %d %s", status, body)
	}
	if status, body := forward(t, j.client, self, api.CallRenew.Path); status != http.StatusBadRequest {
		t.Errorf("demoted, for itself, to renew: %d %s", status, body)
	}
	// Another manager may not know a new manager yet, so the node may ask the leader.
	s.Tracker.Resign()
	wantAll("demoted, at a follower", http.StatusServiceUnavailable, "ask the leader")
	s.Tracker.Lead(s.Replica.Raft.Term(), s.Replica.Snapshot().Nodes, time.Now())
	set(func(n *api.Node) api.Change { n.Role = api.RoleManager; return api.Change{Node: n} })
	wantAll("promoted", http.StatusOK, "")
	set(func(n *api.Node) api.Change { return api.Change{Node: n, Delete: true} })
	wantAll("removed", http.StatusForbidden, "only managers may forward calls")
}

// A manager that knows that it was demoted refuses callers, who then try another manager. The
// leader would refuse the calls that it forwards.
func TestDemotedManagerRefuses(t *testing.T) {
	s := newSite(t)
	worker := s.member(t, api.RoleWorker)
	must(s.Replica.CommitPlan(deadline(t), func(snap *api.Snapshot) ([]api.Change, error) {
		next := *snap.Nodes[s.Node]
		next.Role = api.RoleWorker
		return []api.Change{{Node: &next}}, nil
	}))
	report := func() error {
		_, err := rpc.Do(deadline(t), worker.client, api.CallReport, &api.Report{Node: worker.node.ID})
		return err
	}
	if err := report(); err != nil {
		t.Errorf("while it leads: %v", err)
	}
	s.Tracker.Resign()
	if err := report(); api.CodeOf(err) != api.CodeUnavailable || !strings.Contains(fmt.Sprint(err), "not a manager any more") {
		t.Errorf("a report: %v", err)
	}
}

// No secret appears in a log, in the API's answers, or in what workers receive.
func TestSecretsStaySecret(t *testing.T) {
	s := newSite(t)
	worker, admin := s.member(t, api.RoleWorker), s.member(t, api.RoleManager)
	old := s.Replica.Snapshot().Cluster
	if _, err := s.Members.RotateToken(deadline(t), &api.RotateTokenRequest{Role: api.RoleWorker}); err != nil {
		t.Fatal(err)
	}
	cluster := s.Replica.Snapshot().Cluster
	_, _ = s.join(t, newJoiner(), "orch1-worker-x-"+old.WorkerToken+"@"+s.addr)
	wrong := must(pki.ParseToken(s.tokens(t).Worker))
	wrong.Secret = old.WorkerToken
	_, refused := s.join(t, newJoiner(), wrong.String())
	wrong.Secret = newID()
	_, wrongErr := s.join(t, newJoiner(), wrong.String())

	var shown bytes.Buffer
	fmt.Fprintln(&shown, refused, wrongErr)
	show := func(v any, err error) {
		fmt.Fprintln(&shown, err)
		if err := json.NewEncoder(&shown).Encode(v); err != nil {
			t.Fatal(err)
		}
	}
	ctx := deadline(t)
	show(rpc.Do(ctx, admin.client, api.CallNodes, &api.NodesRequest{}))
	show(rpc.Do(ctx, admin.client, api.CallStacks, &api.Empty{}))
	show(rpc.Do(ctx, admin.client, api.CallServices, &api.ServicesRequest{}))
	show(rpc.Do(ctx, admin.client, api.CallTasks, &api.TasksRequest{}))
	show(rpc.Do(ctx, admin.client, api.CallRotateToken, &api.RotateTokenRequest{Role: "king"}))
	show(nil, rpc.Follow(ctx, worker.client, api.CallStreamState, &api.StreamStateRequest{Node: worker.node.ID}, func(u *api.StateUpdate) error {
		show(u, nil)
		return io.EOF
	}))
	for name, text := range map[string]string{"the log": s.log.String(), "what is shown": shown.String()} {
		for what, secret := range map[string][]byte{
			"the old token": []byte(old.WorkerToken), "the worker token": []byte(cluster.WorkerToken), "the manager token": []byte(cluster.ManagerToken),
			"a wrong token": []byte(wrong.Secret), "the gossip key": cluster.GossipKey, "the authority's key": cluster.Authority.Key, "a node's key": worker.key,
		} {
			for _, form := range []string{string(secret), base64.StdEncoding.EncodeToString(secret), hex.EncodeToString(secret), fmt.Sprint(secret)} {
				if strings.Contains(text, form) {
					t.Errorf("%s is in %s:\n%s", what, name, text)
				}
			}
		}
	}
	if !strings.Contains(s.log.String(), "node admitted") || !strings.Contains(shown.String(), cluster.ID) {
		t.Errorf("nothing was looked at: %s\n%s", s.log, &shown)
	}
}
