package risks

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/pkg/rpc"
)

type noAnswer struct{}

func (noAnswer) RoundTrip(*http.Request) (*http.Response, error) { return nil, errors.New("too slow") }

// A node that lists no images has those of its tasks. It does not make each glance ask all nodes again.
func TestNodesThatListNoImages(t *testing.T) {
	spec := api.TaskSpec{Image: "web", Pin: api.ImagePin{Digest: "d"}}
	changes := []api.Change{{Service: &api.Service{ID: "web", Spec: api.ServiceSpec{Name: "web", Task: spec}}}}
	for _, id := range []api.NodeID{"slow", "silent"} {
		changes = append(changes,
			api.Change{Node: &api.Node{ID: id, Hostname: string(id), State: api.NodeReady, Info: api.NodeInfo{EngineSilent: id == "silent"}}},
			api.Change{Task: &api.Task{ID: api.TaskID(id), ServiceID: "web", NodeID: id, Spec: spec, Status: api.TaskStatus{State: api.TaskRunning}}})
	}
	state := store.New()
	if entry, err := store.Encode(changes); err != nil || state.Apply(1, entry) != nil {
		t.Fatal("cannot store the state", err)
	}
	m := &feature.Manager{Replica: &leader.Replica{Store: state}, Now: time.Now, Peers: rpc.NewPoolOver(func(string, string) http.RoundTripper { return noAnswer{} })}
	f := &Forecaster{Config: Config{Stores: func(context.Context, *feature.Manager) []risk.Store { return nil }}}
	first := f.recentAnswers(t.Context(), m)
	for _, holders := range first.holders {
		if diff := cmp.Diff([]api.NodeID{"slow"}, holders); diff != "" {
			t.Errorf("the holders (-want +got):\n%s", diff)
		}
	}
	if f.recentAnswers(t.Context(), m) != first {
		t.Error("the second glance has asked the nodes again")
	}
}
