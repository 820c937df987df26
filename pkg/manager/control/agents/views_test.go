package agents

import (
	"context"
	"net/netip"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A node's view of the state leads to the same network plan as the whole state.
func TestViewIsEnoughForTheNetwork(t *testing.T) {
	addr := netip.MustParseAddr
	snap := &api.Snapshot{
		Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool, Return: api.ReturnDSR},
		Nodes: map[api.NodeID]*api.Node{
			"a": {ID: "a", Addr: addr("192.0.2.1"), State: api.NodeReady, Labels: map[string]string{api.WeightLabel: "3"}},
			"b": {ID: "b", Addr: addr("192.0.2.2"), State: api.NodeReady},
		},
		Networks: map[api.NetworkID]*api.Network{"front": {ID: "front", Name: "front", Number: 2}},
		Services: map[api.ServiceID]*api.Service{"web": {
			ID: "web", VIP: addr("10.128.0.2"), Ports: []api.Port{{Published: 8080, Target: 3000, Protocol: api.TCP}}, SpecVersion: 2,
			Past: []api.PastPorts{{SpecVersion: 1, Ports: []api.Port{{Published: 8080, Target: 80, Protocol: api.TCP}}}},
			Spec: api.ServiceSpec{Name: "web", Networks: []string{"front"}, Return: api.ReturnTunnel,
				Balance: api.Balance{Affinity: api.AffinityClient, Local: true}},
		}},
		Tasks: map[api.TaskID]*api.Task{},
	}
	for id, node := range map[api.TaskID]api.NodeID{"1": "a", "2": "b"} {
		snap.Tasks[id] = &api.Task{ID: id, ServiceID: "web", SpecVersion: 1, NodeID: node, Networks: []api.NetworkID{"front"}, Status: api.TaskStatus{State: api.TaskRunning},
			Endpoint: api.Endpoint{Addr: addr("10.128.1." + string(id)), State: api.EndpointReady}}
	}
	view := (&api.Snapshot{}).With(fullView("a", snap).Changes)
	want, got := network.Plan(snap, "a", nil, nil), network.Plan(view, "a", nil, nil)
	got.Generation = want.Generation
	if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b netip.Addr) bool { return a == b }), cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); diff != "" {
		t.Errorf("(-of the state +of the view):\n%s", diff)
	}
}

// A node that does not read delays no other nodes, however many streams it opens.
func TestNodeThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newViews(func() *api.Snapshot { return &api.Snapshot{Cluster: &api.Cluster{}} }, time.Now)
		sent := make(map[api.NodeID]int)
		open := func(ctx context.Context, node api.NodeID, taken <-chan struct{}) {
			go func() {
				_, err := v.sendFull(ctx, node, "", 0, func(*rpc.Encoded) error { <-taken; sent[node]++; return nil })
				if err != nil && ctx.Err() == nil {
					t.Error(err)
				}
			}()
			synctest.Wait()
		}
		stuck, free := make(chan struct{}), make(chan struct{})
		close(free)
		given, giveUp := context.WithCancel(t.Context())
		for range fullViews {
			open(t.Context(), "stuck", stuck)
			open(given, "stuck", stuck)
		}
		open(t.Context(), "other", free)
		if sent["other"] != 1 {
			t.Error("another node receives no state")
		}
		giveUp()
		synctest.Wait()
		close(stuck)
		synctest.Wait()
		if sent["stuck"] != fullViews {
			t.Errorf("of %d streams to one node, %d received the state", fullViews, sent["stuck"])
		}
	})
}

// Removed secrets and services do not stay in a manager's memory, even if nothing else changes.
func TestRemovedObjectsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := store.New()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = (&leader.Replica{Store: state}).ForgetHistory(ctx) }()
		v := newViews(state.Snapshot, time.Now)
		watch := state.Watch(0)
		apply := func(index api.Index, changes ...api.Change) {
			if err := state.Apply(index, must(store.Encode(changes))); err != nil {
				t.Fatal(err)
			}
			for _, d := range must(watch.Next(t.Context())) {
				must(v.encodeDelta(d))
			}
			must(v.all(index))
		}
		apply(1, api.Change{File: &api.File{ID: "f", Name: "password"}}, api.Change{Service: &api.Service{ID: "s", Spec: api.ServiceSpec{Name: "web"}}})
		file, service := weak.Make(state.Snapshot().Files["f"]), weak.Make(state.Snapshot().Services["s"])
		apply(2, api.DeleteFile(file.Value()), api.Change{Service: service.Value(), Delete: true})
		time.Sleep(90 * time.Second)
		runtime.GC()
		if file.Value() != nil || service.Value() != nil {
			t.Errorf("still in memory: file %v, service %v", file.Value() != nil, service.Value() != nil)
		}
		runtime.KeepAlive(state)
		runtime.KeepAlive(v)
	})
}

// Nodes know a service's slots, and later remove the anonymous volumes of slots that are gone.
func TestNodesKnowTheSlots(t *testing.T) {
	view := (&api.Snapshot{}).With(fullView("a", state()).Changes)
	if web := view.Services["web"]; web.Spec.Mode != api.ModeReplicated || web.Spec.Replicas != 2 {
		t.Errorf("a node sees %d replicas (%s), want 2", web.Spec.Replicas, web.Spec.Mode)
	}
}

func TestNodesReceiveSharedRecords(t *testing.T) {
	kind := api.RecordKind[int]{Name: "note", Shared: true}
	snap := &api.Snapshot{Cluster: &api.Cluster{}}
	snap = snap.With(must(kind.Put(snap, "a", new(1))))
	view := new(api.Snapshot).With(fullView("n", snap).Changes)
	if got := must(kind.Get(view, "a")); got == nil || *got != 1 {
		t.Fatalf("a node sees %v", got)
	}
	u := decoded(must(encodeStateUpdate("n", api.StateUpdate{}, must(encodeChanges(7, kind.Delete(snap, "a"), history{})))))
	if left := view.With(u.Changes).Records; len(left) != 0 {
		t.Errorf("after the deletion, a node sees %v", left)
	}
}

// Nodes get only the index of an entry with records, and the whole state has none.
func TestRecordsStayOnManagers(t *testing.T) {
	record := &api.Record{Kind: "note", ID: "a", Value: []byte("1")}
	changes := []api.Change{{Record: record}, {Record: record, Delete: true}}
	if u := decoded(must(encodeStateUpdate("n", api.StateUpdate{}, must(encodeChanges(7, changes, history{}))))); u.Index != 7 || len(u.Changes) != 0 {
		t.Errorf("the update is %+v", u)
	}
	if u := fullView("n", (&api.Snapshot{Cluster: &api.Cluster{}}).With(changes[:1])); len(u.Changes) != 1 {
		t.Errorf("the whole state is %+v, want only the cluster", u.Changes)
	}
}
