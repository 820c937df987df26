package control

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// whileHeld holds the leader's queue and starts the calls. When all have begun, it calls meanwhile and frees the queue.
// It returns after the calls.
func (p *peer) whileHeld(t *testing.T, calls int, call func(i int), meanwhile func()) {
	t.Helper()
	held, free := make(chan struct{}), make(chan struct{})
	var running sync.WaitGroup
	defer running.Wait()
	defer close(free)
	running.Go(func() {
		_, _ = p.Replica.CommitInTurn(t.Context(), func(*api.Snapshot) ([]api.Change, []*store.Receipt, error) {
			close(held)
			<-free
			return nil, nil, errors.New("it only holds the queue")
		})
	})
	<-held
	for i := range calls {
		running.Go(func() { call(i) })
	}
	until(t, "all calls have begun", func() error {
		if begun := p.attempts.Held(); begun < calls {
			return fmt.Errorf("%d have", begun)
		}
		return nil
	})
	meanwhile()
}

// Writes that share an entry have a receipt each. The next leader gives each repeat its own answer, and changes nothing.
func TestRepeatedWritesOfOneEntry(t *testing.T) {
	t.Parallel()
	const writes = 4
	g := activeGroup(t)
	deploy := &api.DeployRequest{Stack: "blog", Resolve: api.ResolveNever}
	for i := range writes {
		deploy.Services = append(deploy.Services, spec(fmt.Sprint("blog_", i)))
		deploy.Services[i].Replicas = 0
	}
	must(rpc.Do(deadline(t), g.leader(t).client, api.CallDeploy, deploy))
	label := func(id string, i int, value string) *api.UpdateResponse {
		req := &api.UpdateRequest{Service: deploy.Services[i].Name, AddLabels: map[string]string{"n": value}}
		res, err := rpc.DoAtAny(rpc.WithCallID(deadline(t), id), func() *rpc.Client { return g.managers[0].client }, api.CallUpdate, req)
		if err != nil || res.Service != req.Service {
			t.Errorf("update of %s: got %+v, %v", req.Service, res, err)
			return &api.UpdateResponse{}
		}
		return res
	}
	var value string
	var first [writes]*api.UpdateResponse
	until(t, "the writes share an entry", func() error { // a call that has begun may not be in the queue yet
		value = newID()
		g.leader(t).whileHeld(t, writes, func(i int) { first[i] = label(fmt.Sprint(value, i), i, value) }, func() {})
		for _, res := range first {
			if res.Index != first[0].Index {
				return fmt.Errorf("they have the entries %d and %d", first[0].Index, res.Index)
			}
		}
		return nil
	})
	for i := range writes { // a repeat that ran again would undo this
		label(newID(), i, "later")
	}
	g.changeLeader(t)
	before := g.leader(t).Replica.Snapshot()
	watch := g.leader(t).Replica.Watch(before.Index)
	for i := range writes {
		if diff := cmp.Diff(first[i], label(fmt.Sprint(value, i), i, value)); diff != "" {
			t.Errorf("answer to write %d (-first +repeat):\n%s", i, diff)
		}
		// Meta is not compared, because the leader's loop also writes services.
		name := deploy.Services[i].Name
		was, got := before.ServiceByName(name), g.leader(t).Replica.Snapshot().ServiceByName(name)
		if !reflect.DeepEqual(got.Spec, was.Spec) || !got.UpdatedAt.Equal(was.UpdatedAt) {
			t.Errorf("the repeat has changed %s: its labels are %v", name, got.Spec.Labels)
		}
	}
	ended, end := context.WithCancel(t.Context())
	end()
	deltas, _ := watch.Next(ended)
	for _, d := range deltas {
		if d.By != (api.Author{}) {
			t.Errorf("a repeat has changed %v", d.Changes[0].Ref())
		}
	}
}

// A leader that loses its term during a write may refuse it for a wrong reason. The client gets the next leader's answer.
func TestRefusalOfADeposedLeader(t *testing.T) {
	t.Parallel()
	g := activeGroup(t)
	old := g.leader(t)
	remove := &api.RemoveServicesRequest{Services: []string{"late"}}
	if _, err := rpc.Do(deadline(t), old.client, api.CallRemoveServices, remove); api.CodeOf(err) != api.CodeNotFound {
		t.Fatalf("a leader's refusal: got %v, want %q", err, api.CodeNotFound)
	}
	client := g.user(t, api.AddUserRequest{Name: "ann", Role: api.UserAdmin}, old.node.APIAddr())
	var res *api.RemoveServicesResponse
	var err error
	old.whileHeld(t, 1, func(int) { res, err = rpc.Do(deadline(t), client, api.CallRemoveServices, remove) }, func() {
		g.changeLeader(t)
		if err := old.Replica.Raft.(*consensus.Node).Shutdown(); err != nil { // it learns nothing more
			t.Error(err)
		}
		must(rpc.Do(deadline(t), g.leader(t).client, api.CallSetService, &api.SetServiceRequest{Spec: spec("late"), Resolve: api.ResolveNever}))
	})
	if err != nil || len(res.Services) != 1 {
		t.Errorf("got %+v, %v; want the removed service", res, err)
	}
}
