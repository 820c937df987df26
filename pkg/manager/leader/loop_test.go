package leader

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
)

// lead runs the only manager of a cluster, with a real Raft log in a temporary directory. It needs synctest.
func lead(t *testing.T) (*Replica, *Tracker) {
	t.Helper()
	return leadWith(t, func() string { return api.NewID(rand.Reader) })
}

// leadWith is lead with a generator of task IDs.
func leadWith(t *testing.T, newID func() string) (*Replica, *Tracker) {
	t.Helper()
	return leadBy(t, newID, time.Now, nil)
}

// leadBy is leadWith with a clock. Read is clock.read; nil: derived from now.
func leadBy(t *testing.T, newID func() string, now func() time.Time, read func() (time.Time, time.Duration)) (*Replica, *Tracker) {
	t.Helper()
	addr := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}
	state := store.New()
	log := slog.New(slog.DiscardHandler)
	raft, err := consensus.New(consensus.Config{
		ID: "n1", Dir: t.TempDir(), FSM: state, Log: log,
		Transport: consensus.NewStreamLayer(addr, func(context.Context, string) (net.Conn, error) {
			return nil, errors.New("there is no other manager")
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := raft.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	replica, tracker := &Replica{Store: state, Raft: raft}, NewTracker()
	done := make(chan error, 1)
	loop := New(replica, tracker, nil, newID, rand.Reader, now, log)
	if read != nil {
		loop.clock.read = read
	}
	go func() { done <- loop.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		synctest.Wait() // Raft never answers a proposal that it has committed, but not applied, when it shuts down
		if err := errors.Join(<-done, raft.Shutdown()); err != nil {
			t.Error(err)
		}
	})
	wait, stop := context.WithTimeout(ctx, 30*time.Second)
	defer stop()
	for changed := tracker.Changed(); !replica.Leads(tracker); changed = tracker.Changed() {
		select {
		case <-changed:
		case <-wait.Done():
			t.Fatal("timeout: the manager leads")
		}
	}
	return replica, tracker
}

// await waits until the state satisfies cond.
func await(t *testing.T, r *Replica, what string, cond func(*api.Snapshot) bool) *api.Snapshot {
	t.Helper()
	timeout := time.After(30 * time.Second)
	for {
		changed := r.Changed()
		snap := r.Snapshot()
		if cond(snap) {
			return snap
		}
		select {
		case <-changed:
		case <-timeout:
			t.Fatalf("timeout: %s", what)
		}
	}
}

// A service is created, runs and is removed. The test plays the agent.
func TestLifeOfAService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, tracker := lead(t)
		ctx := context.Background()
		svc := &api.Service{ID: "s", Spec: api.ServiceSpec{
			Name: "web", Mode: api.ModeReplicated, Replicas: 2, Networks: []string{"net"},
			Task: api.TaskSpec{Image: "i"}, Ports: []api.Port{{Published: 8080, Target: 80, Protocol: api.TCP}},
		}}
		if _, err := r.Commit(ctx, []api.Change{
			{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool, LeaseTimeout: time.Minute}},
			{Node: &api.Node{ID: "n1", Hostname: "n1", State: api.NodeDown, Role: api.RoleManager, Availability: api.AvailabilityActive}},
			{Network: &api.Network{ID: "net", Name: "net"}},
			{Service: svc},
		}); err != nil {
			t.Fatal(err)
		}
		await(t, r, "two tasks without a node", func(s *api.Snapshot) bool { return len(s.Tasks) == 2 })

		acknowledge := func() {
			index := r.Snapshot().Index
			tracker.Reported("n1", index, index, time.Now())
		}
		acknowledge()
		snap := await(t, r, "both tasks are on the node, with addresses", func(s *api.Snapshot) bool {
			n := 0
			for _, task := range s.Tasks {
				if task.NodeID == "n1" && task.Status.State == api.TaskAssigned && task.Endpoint.Addr.IsValid() {
					n++
				}
			}
			return n == 2
		})
		if got := snap.Services["s"]; !got.VIP.IsValid() || len(got.Ports) != 1 || snap.Networks["net"].Number == 0 {
			t.Errorf("missing allocation: vip %v, ports %v, network %d", got.VIP, got.Ports, snap.Networks["net"].Number)
		}

		setAll(t, r, api.TaskStatus{State: api.TaskRunning})
		await(t, r, "the endpoints are ready", func(s *api.Snapshot) bool {
			for _, task := range s.Tasks {
				if task.Endpoint.State != api.EndpointReady {
					return false
				}
			}
			return true
		})
		acknowledge()

		if _, err := r.CommitPlan(ctx, func(s *api.Snapshot) ([]api.Change, error) {
			return []api.Change{{Service: s.Services["s"], Delete: true}}, nil
		}); err != nil {
			t.Fatal(err)
		}
		snap = await(t, r, "the tasks drain", func(s *api.Snapshot) bool { return every(s, api.DesiredDrain) })
		for _, task := range snap.Tasks {
			if task.Endpoint.State != api.EndpointDraining {
				t.Errorf("task %s is draining, but its endpoint is %s", task.ID, task.Endpoint.State)
			}
		}
		acknowledge()
		await(t, r, "the drained tasks are stopped", func(s *api.Snapshot) bool { return every(s, api.DesiredStop) })
		setAll(t, r, api.TaskStatus{State: api.TaskShutdown})
		await(t, r, "the stopped tasks are removed", func(s *api.Snapshot) bool { return every(s, api.DesiredRemove) })
		setAll(t, r, api.TaskStatus{State: api.TaskShutdown, Removed: true})
		await(t, r, "all tasks are deleted", func(s *api.Snapshot) bool { return len(s.Tasks) == 0 })
	})
}

// A manager may win a new term while it still plans in the previous one. It does not answer as the
// new term's leader before it has begun that term.
func TestNewTermWhilePlanning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		planning, resumed := make(chan struct{}), make(chan struct{})
		hold := sync.OnceFunc(func() { close(planning); <-resumed })
		resume := sync.OnceFunc(func() { close(resumed) })
		r, tracker := leadWith(t, func() string { hold(); return api.NewID(rand.Reader) })
		t.Cleanup(resume) // before the cleanup that waits for the loop
		if _, err := r.Commit(context.Background(), []api.Change{
			{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool, LeaseTimeout: time.Minute}},
			{Service: &api.Service{ID: "s", Spec: api.ServiceSpec{Name: "web", Mode: api.ModeReplicated, Replicas: 1, Task: api.TaskSpec{Image: "i"}}}},
		}); err != nil {
			t.Fatal(err)
		}
		<-planning
		if !r.Leads(tracker) {
			t.Error("the manager does not lead the term that it plans in")
		}
		term := r.Raft.Term()
		if err := r.Raft.(*consensus.Node).Retime(2 * api.DefaultElectionTimeout); err != nil {
			t.Fatal(err)
		}
		wait, stop := context.WithTimeout(context.Background(), 30*time.Second)
		defer stop()
		if _, _, err := r.Raft.WaitLeader(wait); err != nil {
			t.Fatal(err)
		}
		if now := r.Raft.Term(); now <= term || !r.Raft.IsLeader() {
			t.Fatalf("no new term was won: term %d after %d", now, term)
		}
		if r.Leads(tracker) {
			t.Error("the manager leads a term that it has not begun")
		}
		resume()
		for !r.Leads(tracker) {
			select {
			case <-wait.Done():
				t.Fatal("the new term does not begin")
			case <-time.After(time.Millisecond):
			}
		}
	})
}

// inEpoch returns a replica of the same state whose Raft group has an epoch. It leaves r alone, because a loop reads it.
func inEpoch(r *Replica, epoch uint64) *Replica {
	return &Replica{Store: r.Store, Raft: r.Raft, Epoch: func() uint64 { return epoch }}
}

// A restored state has the lost managers as ready nodes, and they would get the next tasks.
func TestNoPlanBeforeTheRecoveryIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, tracker := lead(t)
		if _, err := r.Commit(t.Context(), []api.Change{{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool, LeaseTimeout: time.Minute, Epoch: 1}}}); err != nil {
			t.Fatal(err)
		}
		for epoch, want := range map[uint64]bool{1: true, 2: false} {
			planned := false
			step := func(*api.Snapshot, time.Time, func() string) ([]api.Change, time.Time) {
				planned = true
				return nil, time.Time{}
			}
			loop := New(inEpoch(r, epoch), tracker, []reconcile.Step{step}, nil, rand.Reader, time.Now, slog.New(slog.DiscardHandler))
			if _, _ = loop.step(t.Context()); planned != want {
				t.Errorf("a group of epoch %d plans: %t", epoch, planned)
			}
		}
	})
}

// A mirror's primary takes a proposal without changes for an approval, so such a plan is refused too.
func TestNoCommitBeforeTheRecoveryIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := lead(t)
		if _, err := r.Commit(t.Context(), []api.Change{{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool, LeaseTimeout: time.Minute}}}); err != nil {
			t.Fatal(err)
		}
		r = inEpoch(r, 1)
		nothing := func(*api.Snapshot) ([]api.Change, error) { return nil, nil }
		if _, err := r.CommitPlan(t.Context(), nothing); !errors.Is(err, errRecovering) {
			t.Errorf("before the recovery, a plan ends with %v", err)
		}

		recovery := func(snap *api.Snapshot) ([]api.Change, error) {
			return PlanAlone(snap, &api.Node{ID: "m1", Hostname: "m1"}, 1, time.Now()), nil
		}
		for _, plan := range []func(*api.Snapshot) ([]api.Change, error){recovery, nothing} {
			if _, err := r.CommitPlan(t.Context(), plan); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// A large plan is committed in several entries.
func TestPlanOfSeveralEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := lead(t)
		const replicas = 5
		if _, err := r.Commit(context.Background(), []api.Change{
			{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool, LeaseTimeout: time.Minute}},
			{Service: &api.Service{ID: "s", Spec: api.ServiceSpec{
				Name: "web", Mode: api.ModeReplicated, Replicas: replicas,
				Task: api.TaskSpec{Image: "i", Labels: map[string]string{"large": strings.Repeat("x", entrySize/2)}},
			}}},
		}); err != nil {
			t.Fatal(err)
		}
		snap := await(t, r, "all tasks exist", func(s *api.Snapshot) bool { return len(s.Tasks) == replicas })
		entries := make(map[api.Index]bool)
		for _, task := range snap.Tasks {
			entries[task.Meta.Created] = true
		}
		if len(entries) < 3 {
			t.Errorf("the tasks were created in %d entries", len(entries))
		}
	})
}

func every(s *api.Snapshot, desired api.DesiredState) bool {
	for _, task := range s.Tasks {
		if task.Desired != desired {
			return false
		}
	}
	return len(s.Tasks) > 0
}

func setAll(t *testing.T, r *Replica, status api.TaskStatus) {
	t.Helper()
	if _, err := r.CommitPlan(context.Background(), func(s *api.Snapshot) (changes []api.Change, err error) {
		for _, task := range api.Sorted(s.Tasks) {
			next := *task
			next.Status = task.Status.Advance(status)
			changes = append(changes, api.Change{Task: &next})
		}
		return changes, nil
	}); err != nil {
		t.Fatal(err)
	}
}

// Nothing else on a leader may see an old state.
func TestLeaderMigratesBeforeItLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, _ := lead(t)
		if _, err := first.Commit(t.Context(), []api.Change{{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}}}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if first.Snapshot().Cluster.VolumesRecorded {
			t.Fatal("the state is migrated before the next term")
		}
		if err := New(first, NewTracker(), nil, nil, rand.Reader, time.Now, slog.New(slog.DiscardHandler)).begin(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !first.Snapshot().Cluster.VolumesRecorded {
			t.Error("the term begins with an old state")
		}
	})
}
