package leader

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/capacity"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// Joins and features do not pass pkg/plan/change, so each way to commit asks for room.
func TestEveryCommitMustFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := lead(t)
		changes := []api.Change{{Service: &api.Service{ID: "web", Spec: api.ServiceSpec{Name: "web", Mode: api.ModeReplicated, Replicas: api.MaxReplicas}}}}
		plan := func(*api.Snapshot) ([]api.Change, []*store.Receipt, error) { return changes, nil, nil }
		for name, commit := range map[string]func() (api.Index, error){
			"Commit":       func() (api.Index, error) { return r.Commit(t.Context(), changes) },
			"CommitCall":   func() (api.Index, error) { return r.CommitCall(t.Context(), plan) },
			"CommitInTurn": func() (api.Index, error) { return r.CommitInTurn(t.Context(), plan) },
		} {
			if _, err := commit(); err == nil || !strings.Contains(err.Error(), "100001 tasks with an address") || r.Snapshot().Services["web"] != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// The stacks of three managers do not fit on one machine. But the other machines can join only after the restore.
func TestARestoreNeedsNoRoom(t *testing.T) {
	changes := []api.Change{{Cluster: &api.Cluster{}}}
	for _, id := range []api.NodeID{"m1", "m2", "m3"} {
		changes = append(changes, api.Change{Node: &api.Node{ID: id, Role: api.RoleManager}})
	}
	for i := range 600 {
		name := fmt.Sprint("s", i)
		spec := api.ServiceSpec{Name: name, Mode: api.ModeReplicated, Replicas: 1, Networks: []string{"proxy", name}}
		changes = append(changes, api.Change{Service: &api.Service{ID: api.ServiceID(name), Spec: spec}})
	}
	if err := capacity.Check(&api.Snapshot{}, changes); err != nil {
		t.Fatal(err)
	}
	saved := new(api.Snapshot).With(changes)
	if err := checkRules(saved, PlanAlone(saved, &api.Node{ID: "new"}, 1, at(0)), volume.ConsentOf(t.Context())); err != nil {
		t.Errorf("the restore is refused: %v", err)
	}
}
