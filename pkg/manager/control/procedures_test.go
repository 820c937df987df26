package control

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/rpc"
)

// procedures returns the paths of matching procedures, sorted.
func procedures(which func(api.Procedure) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(api.Procedures)), func(path string) bool { return !which(api.Procedures[path]) })
}

// userReads returns the managers' procedures with which users read.
func userReads() []string {
	return procedures(func(p api.Procedure) bool {
		return p.By != api.ByNode && p.Effect != api.Writes && (p.Access == api.AccessViewer || p.Access == api.AccessAdmin)
	})
}

// A manager answers exactly the procedures that the table assigns to managers.
func TestManagerAnswersTheTable(t *testing.T) {
	s := New(Config{Manager: &feature.Manager{Features: features(), Replica: &leader.Replica{Store: store.New()}}})
	want := procedures(func(p api.Procedure) bool { return p.By != api.ByNode })
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(s.mux.Procedures()))); diff != "" {
		t.Errorf("procedures (-table +answered):\n%s", diff)
	}
}

// look calls a procedure that reads. It returns nil if the manager answers, even that an object
// does not exist.
func look(ctx context.Context, c *rpc.Client, procedure string) error {
	request := map[string]any{"plan": true}
	if procedure == api.CallRiskOverride.Path {
		request["stack"] = "blog"
	}
	if procedure == api.CallBreakIn.Path {
		request["nodes"] = []string{"gone"}
	}
	_, err := answerOf(ctx, c, procedure, request, 1)
	if api.CodeOf(err) == api.CodeNotFound {
		return nil
	}
	return err
}

// withKeys adds the keys that procedures would otherwise create or miss.
func withKeys(snap *api.Snapshot) []api.Change {
	next := *snap.Cluster
	next.UnlockKey, next.BackupKey = make([]byte, 32), make([]byte, 32)
	return []api.Change{{Cluster: &next}}
}

// Before a consistent read, the leader commits an empty entry.
func TestConsistentReads(t *testing.T) {
	s := newSite(t)
	must(s.Replica.Commit(deadline(t), withKeys(s.Replica.Snapshot())))
	client := rpc.NewPool(s.sec).Manager(s.addr)
	for _, procedure := range userReads() {
		before := s.Replica.Raft.Stats().LastIndex
		if err := look(rpc.WithRead(deadline(t), api.ReadConsistent), client, procedure); err != nil {
			t.Errorf("%s: %v", procedure, err)
		}
		if after := s.Replica.Raft.Stats().LastIndex; after == before {
			t.Errorf("%s: no entry was written", procedure)
		}
	}
}

// Without a quorum, a manager answers stale reads from its own state, and changes nothing.
func TestStaleReads(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2)
	g.commit(t, withKeys)
	g.commit(t, func(snap *api.Snapshot) []api.Change {
		next := *snap.Cluster
		next.LeaseTimeout = time.Second
		return []api.Change{{Cluster: &next}}
	})
	left, leader := g.followers(t)[0], g.leader(t)
	until(t, "both have the same state", func() error {
		if left.Replica.Index() != leader.Replica.Index() {
			return errBehind
		}
		return nil
	})
	leader.stop()
	left.forgetLeader(t)
	stale := rpc.WithRead(deadline(t), api.ReadStale)
	for _, procedure := range userReads() {
		err := look(stale, left.client, procedure)
		if procedure == api.CallWatchStack.Path {
			if err == nil || !strings.Contains(err.Error(), "only the leader knows") {
				t.Errorf("a stack's status from a manager without a leader: %v", err)
			}
		} else if err != nil {
			t.Errorf("%s: %v", procedure, err)
		}
	}
	until(t, "the manager that is lost is shown as down", func() error {
		list, err := rpc.Do(stale, left.client, api.CallNodes, &api.NodesRequest{})
		if err != nil {
			return err
		}
		for _, n := range list.Nodes {
			if want := map[bool]api.NodeState{true: api.NodeReady, false: api.NodeDown}[n.ID == left.node.ID]; n.State != want {
				return fmt.Errorf("%s is shown as %s", n.Hostname, n.State)
			}
		}
		return nil
	})
	for _, procedure := range procedures(func(p api.Procedure) bool { return p.By == api.ByLeader && p.Effect == api.Writes }) {
		if _, err := rpc.Do(stale, left.client, api.UnaryCall[api.Empty, api.Empty]{Path: procedure}, &api.Empty{}); err == nil || !strings.Contains(err.Error(), "only the leader can change") {
			t.Errorf("%s: %v", procedure, err)
		}
	}
}

// Some procedures read or write, as the request says. Viewers and stale reads may only read.
func TestReadsOrWrites(t *testing.T) {
	s := newSite(t)
	changes := withKeys(s.Replica.Snapshot())
	for i := range 2 {
		changes = append(changes, api.Change{Node: &api.Node{ID: api.NodeID(fmt.Sprint("w", i)), Hostname: fmt.Sprint("w", i), Role: api.RoleWorker, State: api.NodeReady, Availability: api.AvailabilityActive}})
	}
	changes = append(changes, api.Change{Service: &api.Service{ID: "web", Stack: "blog", Spec: api.ServiceSpec{Name: "blog_web", Mode: api.ModeReplicated, Replicas: 4}}})
	for i := range 4 {
		changes = append(changes, api.Change{Task: &api.Task{
			ID: api.TaskID(fmt.Sprint("t", i)), ServiceID: "web", ServiceName: "blog_web", Slot: i + 1, NodeID: "w0", SpecVersion: 1 << 20, Desired: api.DesiredRun,
			Status: api.TaskStatus{State: api.TaskRunning}, Endpoint: api.Endpoint{State: api.EndpointReady},
		}})
	}
	must(s.Replica.Commit(deadline(t), changes))
	admin := s.client(must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}))).Client
	viewer := s.client(must(s.addUser(t, api.AddUserRequest{Name: "vera", Role: api.UserViewer}))).Client

	moves, err := rpc.Do(deadline(t), viewer, api.CallRebalance, &api.RebalanceRequest{Plan: true})
	if err != nil || len(moves.Moves) != 2 {
		t.Errorf("a viewer sees the moves %+v, %v", moves, err)
	}
	index := s.Replica.Index()
	for _, procedure := range procedures(func(p api.Procedure) bool { return p.By != api.ByNode && p.Effect == api.ReadsOrWrites }) {
		write := func(ctx context.Context, c *rpc.Client) error {
			_, err := rpc.Do(ctx, c, api.UnaryCall[struct{ Rotate bool }, api.Empty]{Path: procedure}, &struct{ Rotate bool }{true})
			return err
		}
		if err := write(deadline(t), viewer); api.CodeOf(err) != api.CodeDenied || !strings.Contains(err.Error(), "vera is a viewer") {
			t.Errorf("%s, by a viewer: %v", procedure, err)
		}
		if err := write(rpc.WithRead(deadline(t), api.ReadStale), admin); api.CodeOf(err) != api.CodeInvalid || !strings.Contains(err.Error(), "only the leader can change") {
			t.Errorf("%s, as a stale read: %v", procedure, err)
		}
		if now := s.Replica.Index(); now != index {
			t.Errorf("%s changed the state", procedure)
		}
		if err := write(deadline(t), admin); err != nil || s.Replica.Index() == index {
			t.Errorf("%s, by an admin: %v", procedure, err)
		}
		index = s.Replica.Index()
	}
}

// The server only forwards and checks access. Procedures belong to a subject or a feature.
func TestServerStaysSmall(t *testing.T) {
	methods := 0
	for _, name := range must(filepath.Glob("*.go")) {
		methods += strings.Count(string(must(os.ReadFile(name))), "\nfunc (s *Server) ")
	}
	if methods += reflect.TypeFor[*feature.Manager]().NumMethod(); methods > 40 {
		t.Errorf("Server has %d methods with those of feature.Manager, want at most 40", methods)
	}
}
