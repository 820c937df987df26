package agents

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/rpc"
)

// manager has a store to which the test applies entries. Each entry after the first adds a network with the index as its name.
type manager struct {
	*Server
	t *testing.T
}

func newManager(t *testing.T, upTo api.Index) manager {
	m := manager{New(&feature.Manager{Replica: &leader.Replica{Store: store.New()}, Now: time.Now}), t}
	m.Program = "1"
	m.apply(api.Change{Cluster: &api.Cluster{ID: "c"}}, api.Change{Node: &api.Node{ID: "w"}})
	m.advance(upTo)
	return m
}

func (m manager) apply(changes ...api.Change) {
	if err := m.Replica.Apply(m.Replica.Index()+1, must(store.Encode(changes))); err != nil {
		m.t.Fatal(err)
	}
}

func (m manager) advance(upTo api.Index) {
	for i := m.Replica.Index() + 1; i <= upTo; i++ {
		m.apply(api.Change{Network: &api.Network{ID: api.NetworkID(fmt.Sprint(i)), Name: fmt.Sprint(i)}})
	}
}

func (m manager) beginEpoch() {
	next := *m.Replica.Snapshot().Cluster
	next.Epoch++
	m.apply(api.Change{Cluster: &next})
}

// stream opens a stream, and calls then when the first update has arrived. It describes the updates.
func (m manager) stream(req api.StreamStateRequest, then func(manager)) (updates []string) {
	ctx, stop := context.WithTimeout(rpc.WithCaller(m.t.Context(), rpc.Caller{Local: true}), time.Minute)
	defer stop()
	err := m.StreamState(ctx, &req, func(encoded *rpc.Encoded) error {
		u := decoded(encoded)
		if u.Reset {
			updates = append(updates, fmt.Sprintf("all up to %d from program %s", u.Index, u.Program))
		} else {
			updates = append(updates, fmt.Sprintf("%v up to %d", api.SortedKeys(new(api.Snapshot).With(u.Changes).Networks), u.Index))
		}
		if len(updates) == 1 && then != nil {
			then(m)
		}
		return nil
	})
	if ctx.Err() == nil {
		m.t.Errorf("the stream has ended: %v", err)
	}
	return updates
}

// A node with a view of index 4 comes to another manager.
func TestStreamResumes(t *testing.T) {
	have := api.StreamStateRequest{Node: "w", Have: api.Version{Index: 4}, Program: "1"}
	for name, tc := range map[string]struct {
		req          api.StreamStateRequest
		at           api.Index
		before, then func(manager)
		want         []string
	}{
		"the manager is level":  {req: have, at: 4, then: func(m manager) { m.advance(5) }, want: []string{"[] up to 4", "[5] up to 5"}},
		"the manager is ahead":  {req: have, at: 6, want: []string{"[5 6] up to 6"}},
		"the manager is behind": {req: have, at: 2, then: func(m manager) { m.advance(5) }, want: []string{"[] up to 4", "[5] up to 5"}},
		"an older node":         {req: api.StreamStateRequest{Node: "w"}, at: 4, want: []string{"all up to 4 from program 1"}},
		"the changes are forgotten": {
			req: have, at: 6, before: func(m manager) { m.Replica.Forget(5) }, want: []string{"all up to 6 from program 1"},
		},
		"another program": {
			req: have, at: 4, before: func(m manager) { m.Program = "2" }, want: []string{"all up to 4 from program 2"},
		},
		"a restored cluster": {
			req: have, at: 3, before: manager.beginEpoch, want: []string{"all up to 4 from program 1"},
		},
		"a restore whose epoch begins before the view's index": {
			req: have, at: 2, then: manager.beginEpoch, want: []string{"[] up to 4", "all up to 3 from program 1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newManager(t, tc.at)
				if tc.before != nil {
					tc.before(m)
				}
				if diff := cmp.Diff(tc.want, m.stream(tc.req, tc.then)); diff != "" {
					t.Errorf("updates (-want +got):\n%s", diff)
				}
			})
		})
	}
}
