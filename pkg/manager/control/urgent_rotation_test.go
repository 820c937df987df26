package control

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// newAdmin adds an admin, and returns the credentials.
func newAdmin(t *testing.T, s *Server, name string) *pki.Credentials {
	t.Helper()
	own := newKeyPair()
	access := must(s.Members.AddUser(deadline(t), &api.AddUserRequest{Name: name, Role: api.UserAdmin, Request: own.request}))
	return must(pki.NewCredentials(own.key, access.Certificate))
}

// securityOf returns the Security of a peer that knows nothing of the cluster's state.
func securityOf(own *pki.Credentials) *rpc.Security {
	return &rpc.Security{Credentials: func() *pki.Credentials { return own }, Now: time.Now}
}

// connectAs returns a client of a manager, which opens a connection of its own.
func connectAs(own *pki.Credentials, addr string) *rpc.Client {
	return rpc.NewPool(securityOf(own)).Manager(addr)
}

// signedBy returns credentials that the holder of a cluster's CA key makes for a new key, in any name.
func signedBy(cluster *api.Cluster, id pki.Identity) *pki.Credentials {
	own := newKeyPair()
	certificate := must(must(pki.LoadAuthority(*cluster.Issuer())).Issue(rand.Reader, own.request, id, time.Hour, time.Now()))
	return must(pki.NewCredentials(own.key, api.Certificate{Node: certificate, Chain: cluster.Chain(), Roots: cluster.Roots()}))
}

func renewBy(t *testing.T, c *rpc.Client) (*pki.Credentials, error) {
	t.Helper()
	next := newKeyPair()
	issued, err := rpc.Do(deadline(t), c, api.CallRenew, &api.RenewRequest{Request: next.request})
	if err != nil {
		return nil, err
	}
	return pki.NewCredentials(next.key, *issued)
}

func (s *site) finishRotation(t *testing.T) {
	t.Helper()
	s.renewSelf(t)
	must(s.Members.FinishRotation(deadline(t), &api.Empty{}))
	s.followRoots()
}

// The secrets in the join tokens end with the old authority, whatever digest their holder puts beside them.
func TestRotationReplacesJoinSecrets(t *testing.T) {
	for _, grace := range []time.Duration{0, time.Hour} {
		s := newSite(t)
		old := must(pki.ParseToken(s.tokens(t).Manager))
		must(s.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{Grace: grace}))
		if _, err := s.join(t, newJoiner(), old.String()); (err == nil) != (grace > 0) {
			t.Errorf("grace %v: a join with the old token during the rotation: %v", grace, err)
		}
		s.finishRotation(t)
		old.Digest = must(pki.ParseToken(s.tokens(t).Worker)).Digest // it is public
		if _, err := s.join(t, newJoiner(), old.String()); err == nil || !strings.Contains(err.Error(), "no longer valid") {
			t.Errorf("grace %v: a join with the old secret after the rotation: %v", grace, err)
		}
		s.member(t, api.RoleManager)
	}
}

// `orch join-token --rotate` also ends the secret that a rotation in progress would keep.
func TestRotatedTokenEndsDuringARotation(t *testing.T) {
	s := newSite(t)
	old := s.tokens(t)
	must(s.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{Grace: time.Hour}))
	must(s.Members.RotateToken(deadline(t), &api.RotateTokenRequest{Role: api.RoleWorker}))
	if _, err := s.join(t, newJoiner(), old.Worker); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("the workers' old token: %v", err)
	}
	if _, err := s.join(t, newJoiner(), old.Manager); err != nil {
		t.Errorf("the managers' old token: %v", err)
	}
}

func TestRotationEndsOpenConnections(t *testing.T) {
	for _, grace := range []time.Duration{0, time.Hour} {
		s := newSite(t)
		ada := newAdmin(t, s.Server, "ada")
		open := connectAs(ada, s.addr)
		must(rpc.Do(deadline(t), open, api.CallStacks, &api.Empty{}))

		must(s.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{Grace: grace}))
		s.finishRotation(t)
		if _, err := rpc.Do(deadline(t), open, api.CallJoinTokens, &api.Empty{}); err == nil {
			t.Errorf("grace %v: a certificate of the dropped CA reads the join tokens", grace)
		}
		if _, err := renewBy(t, open); err == nil {
			t.Errorf("grace %v: a certificate of the dropped CA gets one of the new CA", grace)
		}
	}
}

// A stream that is open ends, too.
func TestRotationEndsStreams(t *testing.T) {
	s := newSite(t)
	worker := s.member(t, api.RoleWorker)
	began, ended := make(chan struct{}), make(chan error, 1)
	begin := sync.OnceFunc(func() { close(began) })
	go func() {
		defer begin()
		ended <- rpc.Follow(deadline(t), worker.client, api.CallStreamState, &api.StreamStateRequest{Node: worker.node.ID}, func(*api.StateUpdate) error {
			begin()
			return nil
		})
	}()
	<-began
	must(s.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{}))
	if err := <-ended; err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the stream has ended with %v", err)
	}
}

// The old CA's signature proves nothing in an urgent rotation. Only the certificates at the nodes' addresses, and the
// one of the calling admin, are renewed.
func TestUrgentRotationRenewsOnlyKnownCertificates(t *testing.T) {
	g := newGroup(t, 3)
	m, follower := g.leader(t), g.followers(t)[0]
	worker := g.start(t, api.RoleWorker)
	g.addWorker(t, worker)
	ada, bob := newAdmin(t, m.Server, "ada"), newAdmin(t, m.Server, "bob")
	stolen := m.Replica.Snapshot().Cluster
	must(rpc.Do(deadline(t), connectAs(ada, follower.node.APIAddr()), api.CallRotateAuthority, &api.RotateAuthorityRequest{AwaitAdmin: true}))
	awaitIndex(t, m, follower)

	refused := map[string]*pki.Credentials{
		"another admin":    bob,
		"a forged admin":   signedBy(stolen, ada.Identity),
		"a forged manager": signedBy(stolen, m.sec.Credentials().Identity),
		"a forged worker":  signedBy(stolen, worker.sec.Credentials().Identity),
	}
	for _, at := range []*peer{m, follower} {
		for who, own := range refused {
			if _, err := renewBy(t, connectAs(own, at.node.APIAddr())); err == nil {
				t.Errorf("%s is renewed at %s", who, at.node.Hostname)
			}
		}
	}
	if raftAnswers(signedBy(stolen, follower.sec.Credentials().Identity), m) {
		t.Error("Raft answers a forged manager")
	}
	next := m.Replica.Snapshot().Cluster.Issuer().ID()
	for _, own := range []*pki.Credentials{follower.sec.Credentials(), worker.sec.Credentials()} {
		if renewed, err := renewBy(t, connectAs(own, m.node.APIAddr())); err != nil || renewed.Issuer != next {
			t.Errorf("%s is not renewed: %v", own.Identity, err)
		}
	}

	awaited := func() bool { return m.Replica.Snapshot().Cluster.Rotation.Urgency.Admin != "" }
	renewed := must(renewBy(t, connectAs(ada, follower.node.APIAddr())))
	if !awaited() {
		t.Error("the rotation no longer waits for the admin, who may not have received the certificate")
	}
	must(renewBy(t, connectAs(renewed, follower.node.APIAddr())))
	if awaited() {
		t.Error("the rotation still waits for the admin, who has used the new certificate")
	}
}

func awaitIndex(t *testing.T, leader, follower *peer) {
	t.Helper()
	index := leader.Replica.Index()
	until(t, "the follower has the leader's state", func() error {
		if follower.Replica.Index() < index {
			return errBehind
		}
		return nil
	})
}

// A manager that has not heard of the rotation yet passes a forged admin's call on. The leader judges that admin's
// certificate itself.
func TestLeaderRefusesWhatALaggingManagerForwards(t *testing.T) {
	g := newGroup(t, 2)
	m, follower := g.leader(t), g.followers(t)[0]
	ada := newAdmin(t, m.Server, "ada")
	forged := signedBy(m.Replica.Snapshot().Cluster, ada.Identity)

	lagging := securityOf(follower.sec.Credentials())
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	forward := http.HandlerFunc(rpc.NewPool(lagging).Manager(m.node.APIAddr()).Forward)
	go func() { _ = rpc.NewServer(forward, lagging, m.Log).ServePeers(t.Context(), listener, nil) }()
	readTokens := func() error {
		_, err := rpc.Do(deadline(t), connectAs(forged, listener.Addr().String()), api.CallJoinTokens, &api.Empty{})
		return err
	}
	if err := readTokens(); err != nil {
		t.Fatalf("before the rotation: %v", err)
	}
	must(m.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{}))
	if err := readTokens(); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("during the rotation: %v", err)
	}
}

// The intruder also knows the next authority of an ordinary rotation in progress.
func TestUrgentRotationDropsAnUnfinishedOne(t *testing.T) {
	s := newSite(t)
	must(s.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{Grace: time.Hour}))
	s.renewSelf(t)
	stolen, own := s.Replica.Snapshot().Cluster, s.own.Load().Credentials
	must(s.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{}))
	if _, err := renewBy(t, connectAs(signedBy(stolen, own.Identity), s.addr)); err == nil {
		t.Error("a certificate of the unfinished rotation's authority is renewed")
	}
	renewed, err := renewBy(t, connectAs(own, s.addr))
	if err != nil || renewed.Issuer == stolen.Issuer().ID() {
		t.Errorf("the manager has no certificate of a third authority: %v", err)
	}
}

// The admin who finishes a rotation gets the response, although the admin's own certificate ends with it.
func TestFinishAnswersAnUnrenewedAdmin(t *testing.T) {
	s := newSite(t)
	ada := connectAs(newAdmin(t, s.Server, "ada"), s.addr)
	must(rpc.Do(deadline(t), ada, api.CallRotateAuthority, &api.RotateAuthorityRequest{Grace: time.Hour}))
	s.renewSelf(t)
	if _, err := rpc.Do(deadline(t), ada, api.CallFinishRotation, &api.Empty{}); err != nil {
		t.Error(err)
	}
}

type raftDialer struct {
	net.Listener
	sec *rpc.Security
}

func (d raftDialer) Dial(addr raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	return rpc.DialRaft(context.Background(), d.sec, string(addr))
}

// raftProbe returns a function that reports whether a manager's Raft answers. All its calls use one connection, as
// long as that works. The message is an empty one of term 0, which changes nothing.
func raftProbe(own *pki.Credentials, to *peer) (answers func() bool, end func()) {
	transport := raft.NewNetworkTransport(raftDialer{must(net.Listen("tcp", "127.0.0.1:0")), securityOf(own)}, 1, patience, io.Discard)
	return func() bool {
		req := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(own.Identity.Node)}}
		return transport.AppendEntries(raft.ServerID(to.Node), raft.ServerAddress(to.node.APIAddr()), req, &raft.AppendEntriesResponse{}) == nil
	}, func() { _ = transport.Close() }
}

func raftAnswers(own *pki.Credentials, to *peer) bool {
	answers, end := raftProbe(own, to)
	defer end()
	return answers()
}

func TestRaftRefusesARemovedManager(t *testing.T) {
	g := newGroup(t, 3)
	m, removed := g.leader(t), g.followers(t)[0]
	answers, end := raftProbe(removed.sec.Credentials(), m)
	defer end()
	if !answers() {
		t.Fatal("Raft does not answer a member")
	}
	must(rpc.Do(deadline(t), m.client, api.CallRemoveNode, &api.RemoveNodeRequest{Node: removed.node.Hostname, Force: true}))
	if answers() {
		t.Error("Raft answers on the removed manager's open connection")
	}
	if raftAnswers(removed.sec.Credentials(), m) {
		t.Error("Raft answers on the removed manager's new connection")
	}
}

// A connection without traffic ends at the node's next look.
func TestIdleConnectionOfARemovedManagerEnds(t *testing.T) {
	g := newGroup(t, 3)
	m, removed := g.leader(t), g.followers(t)[0]
	idle := must(rpc.DialRaft(deadline(t), securityOf(removed.sec.Credentials()), m.node.APIAddr()))
	defer idle.Close()
	must(rpc.Do(deadline(t), m.client, api.CallRemoveNode, &api.RemoveNodeRequest{Node: removed.node.Hostname, Force: true}))
	m.sec.CloseRefused()
	_ = idle.SetReadDeadline(time.Now().Add(patience))
	if _, err := idle.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a read of the connection: %v", err)
	}
}

// noteRenewal records that managers have reported a certificate of the next authority.
func (g *group) noteRenewal(t *testing.T, managers ...*peer) {
	t.Helper()
	g.commit(t, func(snap *api.Snapshot) (changes []api.Change) {
		for _, p := range managers {
			next := *snap.Nodes[p.node.ID]
			next.Info.Issuer = snap.Cluster.Issuer().ID()
			changes = append(changes, api.Change{Node: &next})
		}
		return changes
	})
}

// The end of a rotation closes the Raft connections of the managers that have not renewed.
func TestFinishKeepsTheQuorum(t *testing.T) {
	g := newGroup(t, 3)
	m, followers := g.leader(t), g.followers(t)
	must(m.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{Grace: time.Hour}))
	g.noteRenewal(t, m)
	_, err := m.Members.FinishRotation(deadline(t), &api.Empty{})
	if err == nil || !strings.Contains(err.Error(), "m1, m2") || m.Replica.Snapshot().Cluster.Rotation == nil {
		t.Fatalf("only the leader has renewed: %v", err)
	}
	g.noteRenewal(t, followers[0])
	if _, err := m.Members.FinishRotation(deadline(t), &api.Empty{}); err != nil {
		t.Errorf("two of three managers have renewed: %v", err)
	}
}

// After a recovery or a restore, a worker may answer before it has reported to the new leader. The plan does not name
// such a worker as lost, so it must get its time to renew.
func TestUrgentRotationAwaitsADownNodeThatHasAnswered(t *testing.T) {
	g := newGroup(t, 1)
	m, worker := g.leader(t), g.start(t, api.RoleWorker)
	g.mu.Lock()
	g.all = g.all[:1] // the worker does not report
	g.mu.Unlock()
	worker.node.State = api.NodeDown
	g.commit(t, func(*api.Snapshot) []api.Change { return []api.Change{{Node: worker.node}} })
	must(m.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{}))
	g.noteRenewal(t, m)
	until(t, "the leader has decided about the worker", func() error {
		rotation := m.Replica.Snapshot().Cluster.Rotation
		if rotation == nil {
			t.Fatal("the rotation has ended without the worker")
		}
		if rotation.Urgency.WorkersUntil.IsZero() {
			return errBehind
		}
		return nil
	})
}

// The roll call may wait for a silent node. Another node's renewal in that time must not lock that node out.
func TestRollCallHasTheLatestCertificate(t *testing.T) {
	g := newGroup(t, 1)
	m := g.leader(t)
	id := pki.Identity{Cluster: g.cluster.ID, Role: api.RoleWorker, Node: api.NodeID(newID())}
	first, second := signedBy(g.cluster, id), signedBy(g.cluster, id)
	var shown atomic.Bool
	renewing := &rpc.Security{Now: time.Now, Credentials: func() *pki.Credentials {
		if shown.Swap(true) {
			return second
		}
		return first
	}}
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() { _ = rpc.NewServer(rpc.NewMux(), renewing, m.Log).ServePeers(t.Context(), listener, nil) }()
	at := listener.Addr().(*net.TCPAddr).AddrPort()
	worker := &api.Node{ID: id.Node, State: api.NodeReady, Addr: at.Addr(), APIPort: at.Port()}
	silent := *m.node
	silent.ID, silent.State = api.NodeID(newID()), api.NodeReady // another node answers at its address

	roll := must(m.Members.CallRoll(deadline(t), []*api.Node{worker, &silent}, time.Second))
	if want := api.FingerprintOf(second.Certificate.Leaf.Raw); len(roll) != 1 || roll[id.Node] != want {
		t.Errorf("the roll is %v, and the worker has %s", roll, want)
	}
}

// The last user's renewal lets the rotation end, which closes that user's connection. The response must arrive first.
func TestRotationOutlastsTheLastRenewal(t *testing.T) {
	g := newGroup(t, 1)
	m := g.leader(t)
	g.commit(t, func(snap *api.Snapshot) []api.Change {
		next := *snap.Cluster
		next.LeaseTimeout = 5 * patience // so the leader must wake for the rotation itself
		return []api.Change{{Cluster: &next}}
	})
	ada := connectAs(newAdmin(t, m.Server, "ada"), m.node.APIAddr())
	must(m.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{Grace: time.Hour}))
	g.noteRenewal(t, m)
	asked := time.Now()
	if _, err := renewBy(t, ada); err != nil {
		t.Fatal(err)
	}
	until(t, "the rotation has ended", func() error {
		if m.Replica.Snapshot().Cluster.Rotation != nil {
			return errBehind
		}
		return nil
	})
	if lasted := time.Since(asked); lasted < time.Second {
		t.Errorf("the rotation has ended %v after the request, so the response may be lost", lasted)
	}
}

// An older leader admits a removed node again, and keeps the record of its removal.
func TestRaftAnswersAReadmittedManager(t *testing.T) {
	g := newGroup(t, 1)
	m, joining := g.leader(t), g.start(t, api.RoleManager)
	g.commit(t, func(snap *api.Snapshot) []api.Change {
		record := must(api.RemovedNodes.Put(snap, string(joining.node.ID), &api.RemovedNode{}))
		return append(record, api.Change{Node: joining.node})
	})
	if !raftAnswers(joining.sec.Credentials(), m) {
		t.Error("Raft refuses a member")
	}
}
