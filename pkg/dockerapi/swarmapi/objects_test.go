package swarmapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
)

var editTime = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)

// objects is the store of a cluster with one manager, n1, and without a leader's loop.
type objects struct {
	*store.Store
	t   *testing.T
	ids int
}

func newObjects(t *testing.T) *objects {
	o := &objects{Store: store.New(), t: t}
	o.put(api.Change{Cluster: &api.Cluster{ID: "c1", Pool: "10.128.0.0/10"}}, api.Change{Node: &api.Node{
		ID: "n1", State: api.NodeReady, Hostname: "one", Role: api.RoleManager,
	}})
	return o
}

func (o *objects) put(changes ...api.Change) {
	o.t.Helper()
	data, err := store.Encode(changes)
	if err != nil {
		o.t.Fatal(err)
	}
	if refusal := o.Apply(o.Index()+1, data); refusal != nil {
		o.t.Fatal(refusal)
	}
}

// edit stores an edit, and then the deletions that the leader derives from it.
func (o *objects) edit(e change.Edit) error {
	o.t.Helper()
	newID := func() string { o.ids++; return fmt.Sprint("id", o.ids) }
	plan, err := change.Make(change.Input{Snapshot: o.Snapshot(), Now: editTime, NewID: newID}, e)
	if err != nil {
		return err
	}
	o.put(plan.Changes...)
	for _, c := range (&reconcile.Planner{Steps: []reconcile.Step{ForgetDetails}}).Plan(plannerInput(o.Snapshot())).Changes {
		if c.Delete && (c.File != nil || c.Record != nil) {
			o.put(c)
		}
	}
	return nil
}

// request makes a change of Docker's API. It returns the object's ID, or the error's code and text.
func (o *objects) request(req api.DockerChange, spec any) (result string) {
	o.t.Helper()
	req.Spec, _ = json.Marshal(spec)
	err := o.edit(change.Func(func(p *change.Plan) (err error) {
		result, err = edits[req.Kind](p, &req)
		return err
	}))
	if err != nil {
		return fmt.Sprintf("%s: %v", api.CodeOf(err), err)
	}
	return result
}

func (o *objects) must(e change.Edit) {
	o.t.Helper()
	if err := o.edit(e); err != nil {
		o.t.Fatal(err)
	}
}

// expect compares a result with the wanted one.
func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func filtered(filters string) *http.Request {
	return httptest.NewRequest(http.MethodGet, "/?filters="+url.QueryEscape(filters), nil)
}

func plannerInput(snap *api.Snapshot) orchestrator.Input {
	return orchestrator.Input{Snapshot: snap, Now: editTime, NewID: func() api.TaskID { return "unused" }}
}
