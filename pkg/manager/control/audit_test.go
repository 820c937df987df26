package control

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/audit"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// newTrail returns the audit trail of a manager, in memory.
func newTrail(hostname string, state *store.Store, log *slog.Logger) *audit.Trail {
	trail := audit.New(audit.Config{Hostname: hostname, State: state.Snapshot, Now: time.Now, Log: log})
	trail.Open("")
	return trail
}

// witnessed returns the server of a manager's API port.
func witnessed(mux http.Handler, sec *rpc.Security, s *Server) *rpc.Server {
	server := rpc.NewServer(mux, sec, s.Log)
	server.SetWitness(s.Trail.Witness)
	return server
}

// pastEvents returns the first message of a stream of events that asks for the whole audit trail.
func pastEvents(t *testing.T, c *rpc.Client, scope api.AuditScope) (first *api.Events) {
	t.Helper()
	req := &api.EventsRequest{Audit: scope, AuditSince: time.Now().Add(-time.Hour)}
	err := rpc.Follow(deadline(t), c, api.CallEvents, req, func(message *api.Events) error {
		first = message
		return io.EOF
	})
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return first
}

// audited returns the audit trail as an admin reads it.
func audited(t *testing.T, admin *rpc.Client, scope api.AuditScope) (lines []string) {
	t.Helper()
	for _, e := range pastEvents(t, admin, scope).Events {
		lines = append(lines, strings.TrimSpace(fmt.Sprint(e.By, " ", e.Name, " ", e.What, " ", e.Why)))
	}
	return lines
}

// callAnyhow calls a procedure of any kind with an empty request.
func callAnyhow(t *testing.T, c *rpc.Client, procedure string) error {
	t.Helper()
	ctx, cancel := context.WithCancel(deadline(t))
	defer cancel()
	if procedure != api.CallAttach.Path && procedure != api.CallBuilder.Path {
		_, err := answerOf(ctx, c, procedure, struct{}{}, 1)
		return err
	}
	stream, err := rpc.Open(ctx, c, api.DuplexCall[api.Empty]{Path: procedure}, &api.Empty{})
	if err != nil {
		return err
	}
	defer stream.Close()
	_, err = stream.Receive()
	return err
}

// Each procedure of the table leaves a record when an admin writes with it, and when a caller is refused.
func TestEveryProcedureIsAudited(t *testing.T) {
	s := newSite(t)
	must(s.Replica.Commit(deadline(t), withKeys(s.Replica.Snapshot())))
	keys := []string{api.CallJoinTokens.Path, api.CallBackup.Path, api.CallStoreKey.Path, api.CallCapture.Path}
	var cursor audit.Cursor
	for i, procedure := range procedures(func(p api.Procedure) bool { return p.By != api.ByNode }) {
		if procedure == api.CallRotateAuthority.Path {
			continue // it would end the access of the users; TestAuditHasChangesOfAccess calls it
		}
		p := api.Procedures[procedure]
		for _, role := range []api.UserRole{api.UserAdmin, api.UserViewer, api.UserDeployer} {
			add := api.AddUserRequest{Name: fmt.Sprint(role, i), Role: role} // a new user has used up no limit
			if role == api.UserDeployer {
				add.Scope = &api.Scope{Stacks: []string{"shop"}}
			}
			client := s.client(must(s.addUser(t, add)))
			err := callAnyhow(t, client.Client, procedure)
			client.Close()
			must(s.Members.RemoveUser(deadline(t), &api.RemoveUserRequest{Name: add.Name}))
			records := slices.DeleteFunc(s.Trail.Read(&cursor), func(r audit.Record) bool { return r.By.User != add.Name })
			refused := api.CodeOf(err) == api.CodeDenied
			switch wanted := refused || p.Effect != api.Reads || slices.Contains(keys, procedure); {
			case !wanted && len(records) > 0:
				t.Errorf("%s by a %s: a plain read has the records %+v", procedure, role, records)
			case !wanted:
			case len(records) == 0:
				t.Errorf("%s by a %s has no record; its result is %v", procedure, role, err)
			case records[0].Procedure != path.Base(procedure), records[0].By.From != "127.0.0.1",
				refused != (records[len(records)-1].Result == api.AuditRefused):
				t.Errorf("%s by a %s has the records %+v; its result is %v", procedure, role, records, err)
			}
		}
	}
}

func TestAuditHasChangesOfAccess(t *testing.T) {
	s, ctx := newSite(t), deadline(t)
	alice := s.client(must(s.addUser(t, api.AddUserRequest{Name: "alice", Role: api.UserAdmin}))).Client
	own := newKeyPair()
	access := must(rpc.Do(ctx, alice, api.CallAddUser, &api.AddUserRequest{Name: "bob", Role: api.UserAdmin, Request: own.request}))
	bob := s.client(&person{own, access}).Client
	tokens := must(rpc.Do(ctx, bob, api.CallJoinTokens, &api.Empty{}))
	must(rpc.Do(ctx, bob, api.CallRemoveUser, &api.RemoveUserRequest{Name: "bob"}))
	_, _ = rpc.Do(ctx, bob, api.CallNodes, &api.NodesRequest{})
	must(rpc.Do(ctx, alice, api.CallRotateToken, &api.RotateTokenRequest{Role: api.RoleWorker}))
	_, _ = s.join(t, newJoiner(), tokens.Worker)
	must(rpc.Do(ctx, alice, api.CallUpdateCluster, &api.UpdateClusterRequest{UI: new(true)}))
	key := must(rpc.Do(ctx, alice, api.CallBackupKey, &api.BackupKeyRequest{Rotate: true}))
	file := must(rpc.Download(ctx, alice, api.CallBackup, &api.Empty{}))
	must(io.Copy(io.Discard, file))
	file.Close()
	must(rpc.Do(ctx, alice, api.CallCreateFile, &api.CreateFileRequest{Spec: api.FileSpec{Class: api.ClassSecret, Name: "db", Data: []byte("hunter2")}}))
	_, _ = rpc.Do(ctx, alice, api.CallUpdate, &api.UpdateRequest{Service: "web", AddEnv: []string{"PASSWORD=hunter2"}})
	must(rpc.Do(ctx, alice, api.CallRebalance, &api.RebalanceRequest{Plan: true}))
	must(rpc.Do(ctx, alice, api.CallRotateAuthority, &api.RotateAuthorityRequest{Grace: time.Hour}))

	want := []string{
		"alice@127.0.0.1 AddUser done bob, role admin",
		"bob@127.0.0.1 JoinTokens done",
		"bob@127.0.0.1 RemoveUser done bob",
		"bob@127.0.0.1 Nodes refused this user was removed, or has a newer certificate: ask an admin for a new one (`orch user add`, `orch user renew`)",
		"alice@127.0.0.1 RotateToken done worker",
		fmt.Sprintf("127.0.0.1 Admit refused node%d, 127.0.%d.%d", nextPort, nextPort>>8, nextPort&0xff),
		"alice@127.0.0.1 UpdateCluster done sets ui",
		"alice@127.0.0.1 BackupKey done rotate",
		"alice@127.0.0.1 Backup done",
		"alice@127.0.0.1 CreateFile done secret db",
		"alice@127.0.0.1 Update failed web, sets addEnv, error: not-found",
		"alice@127.0.0.1 RotateAuthority done grace 1h0m0s",
	}
	if diff := cmp.Diff(want, audited(t, alice, api.AuditAll)); diff != "" {
		t.Errorf("the whole trail (-want +got):\n%s", diff)
	}
	want = []string{want[0], want[2], want[4], want[6], want[7], want[11]}
	if diff := cmp.Diff(want, audited(t, alice, api.AuditAccess)); diff != "" {
		t.Errorf("the changes of access (-want +got):\n%s", diff)
	}
	log := s.log.String()
	if !strings.Contains(log, `msg=audit user=alice from=127.0.0.1 procedure=AddUser result=done detail="bob, role admin"`) {
		t.Errorf("the log does not name the new admin:\n%s", log)
	}
	for _, secret := range []string{"hunter2", key.Key, must(pki.ParseToken(tokens.Worker)).Secret} {
		if strings.Contains(log, secret) {
			t.Errorf("the log has the secret %q", secret)
		}
	}
}

// Callers that do not ask for the trail, such as the web UI, get the events of before. Viewers and workers get no record.
func TestWhoReadsTheAuditTrail(t *testing.T) {
	s := newSite(t)
	admin := s.client(must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}))).Client
	viewer := s.client(must(s.addUser(t, api.AddUserRequest{Name: "vera", Role: api.UserViewer}))).Client
	worker := s.member(t, api.RoleWorker)
	must(rpc.Do(deadline(t), admin, api.CallRotateToken, &api.RotateTokenRequest{Role: api.RoleWorker}))
	for who, message := range map[string]*api.Events{"an admin who does not ask": pastEvents(t, admin, ""), "a viewer": pastEvents(t, viewer, api.AuditAll)} {
		if len(message.Events) > 0 || !message.Audited.IsZero() {
			t.Errorf("%s gets %+v", who, message)
		}
	}
	for who, client := range map[string]*rpc.Client{"an admin": admin, "a worker": worker.client} {
		err := rpc.Follow(deadline(t), client, audit.CallCopy, &api.Empty{}, func(*audit.Batch) error { return io.EOF })
		if api.CodeOf(err) != api.CodeDenied {
			t.Errorf("%s copies the trail: %v", who, err)
		}
	}
}

// An open stream gets a record although the state does not change, and recording does not change the state.
func TestAuditIsLive(t *testing.T) {
	s, ctx := newSite(t), deadline(t)
	admin := s.client(must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}))).Client
	must(rpc.Do(ctx, admin, api.CallBackupKey, &api.BackupKeyRequest{}))
	var before api.Index
	err := rpc.Follow(ctx, admin, api.CallEvents, &api.EventsRequest{Audit: api.AuditAll}, func(message *api.Events) error {
		if before == 0 {
			before = s.Replica.Index()
			must(rpc.Do(ctx, admin, api.CallJoinTokens, &api.Empty{}))
		}
		if len(message.Events) == 0 {
			return nil
		}
		if e := message.Events[0]; e.Name != "JoinTokens" || e.Node != "first" {
			t.Errorf("the first event is %+v", e)
		}
		return io.EOF
	})
	if after := s.Replica.Index(); !errors.Is(err, io.EOF) || after != before {
		t.Errorf("the stream ends with %v, after %d changes", err, after-before)
	}
}

// A certificate of another CA is refused before any call.
func TestAuditHasRefusedCertificates(t *testing.T) {
	s, other := newSite(t), newSite(t)
	foreign := must(other.addUser(t, api.AddUserRequest{Name: "eve", Role: api.UserAdmin}))
	credentials := *must(pki.NewCredentials(foreign.key, foreign.Certificate))
	own := *s.own.Load().Credentials
	own.Certificate = credentials.Certificate // trusts this cluster, and shows the other certificate
	client := rpc.NewPool(&rpc.Security{Credentials: func() *pki.Credentials { return &own }, Now: time.Now}).Manager(s.addr)
	if _, err := rpc.Do(deadline(t), client, api.CallNodes, &api.NodesRequest{}); err == nil {
		t.Fatal("the call was answered")
	}
	until(t, "the refusal is recorded", func() error {
		records := s.Trail.Read(new(audit.Cursor))
		if len(records) != 1 || records[0].Result != api.AuditRefused || records[0].By != (api.Author{From: "127.0.0.1"}) {
			return fmt.Errorf("the records are %+v", records)
		}
		return nil
	})
}

// copyTrails has the managers copy their trails until the test ends.
func (g *group) copyTrails(t *testing.T) {
	for _, p := range g.managers {
		ended := make(chan error)
		go func() { ended <- p.Observe.CopyTrails(t.Context()) }()
		t.Cleanup(func() { <-ended })
	}
}

// The trail has forwarded calls with their user's address, and a repeated write once. It outlives the manager that has
// answered the calls.
func TestAuditAcrossManagers(t *testing.T) {
	t.Parallel()
	g := activeGroup(t)
	g.copyTrails(t)
	first := g.leader(t)
	via := g.followers(t)[0].node.APIAddr()
	ada := g.user(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}, via)
	vera := g.user(t, api.AddUserRequest{Name: "vera", Role: api.UserViewer}, via)
	id := newID()
	create := func(name string) {
		must(rpc.Do(rpc.WithCallID(deadline(t), id), ada, api.CallCreateNetwork, &api.CreateNetworkRequest{Spec: api.NetworkSpec{Name: name}}))
	}
	create("net")
	create("net")
	_, _ = rpc.Do(deadline(t), vera, api.CallRemoveNetwork, &api.NetworkRequest{Network: "net"})
	g.changeLeader(t)
	create("net")
	create("other") // another request under the same ID is no repetition
	want := []string{
		"ada@127.0.0.1 CreateNetwork done net",
		"vera@127.0.0.1 RemoveNetwork refused user vera is a viewer, and may only read: ask an admin",
		"ada@127.0.0.1 CreateNetwork done other",
	}
	until(t, "each manager has the same records", func() error {
		for _, p := range g.managers {
			if records := p.Trail.Read(new(audit.Cursor)); len(records) != 2+len(want) || !cmp.Equal(records, first.Trail.Read(new(audit.Cursor))) {
				return fmt.Errorf("%s has %+v", p.node.Hostname, records)
			}
		}
		return nil
	})
	first.stop()
	if diff := cmp.Diff(want, audited(t, g.leader(t).client, api.AuditAll)[2:]); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A client that uses one ID for several commands hides none of them, neither in the trail nor in the task's events.
func TestAuditHasEachExec(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2)
	near, far := g.followers(t)[0], g.leader(t)
	rpc.ServeDuplex(far.nodeMux, api.CallTaskAttach, func(context.Context, *api.AttachRequest, *rpc.Duplex) error { return nil })
	ada := g.user(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}, near.node.APIAddr())
	g.commit(t, func(*api.Snapshot) []api.Change {
		return []api.Change{
			{Service: &api.Service{ID: "web", Stack: "blog", Spec: spec("blog_web")}},
			{Task: &api.Task{ID: "t1", ServiceID: "web", ServiceName: "blog_web", Slot: 1, NodeID: far.node.ID, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}}},
		}
	})
	until(t, "the follower knows the user", func() error {
		if len(near.Replica.Snapshot().Cluster.Users) == 0 {
			return errBehind
		}
		return nil
	})
	for _, program := range []string{"ls", "ls", "psql"} {
		stream := must(rpc.Open(deadline(t), ada, api.CallAttach, &api.AttachRequest{Task: "t1", ID: "same", Exec: &api.Exec{Command: []string{program, "hunter2"}}}))
		must(stream.Receive())
		stream.Close()
		if session := far.Replica.Snapshot().Tasks["t1"].Session; session.Detail != program {
			t.Errorf("after %s, the task's last session is %+v", program, session)
		}
	}
	var got []string
	for _, r := range near.Trail.Read(new(audit.Cursor)) {
		got = append(got, fmt.Sprint(r.By, " ", r.Result, " ", r.Detail))
	}
	want := []string{"ada@127.0.0.1 started exec t1, ls", "ada@127.0.0.1 started exec t1, ls", "ada@127.0.0.1 started exec t1, psql"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
