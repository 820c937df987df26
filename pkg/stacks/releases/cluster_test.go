package releases

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	replicated "github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/reconcile"

	"github.com/orch-dev/orch/pkg/manager/feature"
)

// cluster has the real store and the leader's real planners, and one node that obeys at once. Tasks of the image
// "bad" or "job-bad" fail, and tasks of the image "slow" never become ready.
type cluster struct {
	t      *testing.T
	store  *replicated.Store
	checks []change.Check
	now    time.Time
	ids    int
	isLate bool   // the leader does not get to the returns of atomic releases
	breaks string // a further image whose new tasks fail
}

var alice = api.Author{User: "alice", From: "192.0.2.7"}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, store: replicated.New(), checks: []change.Check{new(recorder).record}, now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	c.commit(api.Change{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}}, api.Change{Node: &api.Node{
		ID: "n1", Hostname: "n1", Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive,
		Addr: netip.MustParseAddr("192.0.2.1"), Info: api.NodeInfo{EngineVersion: "28", MemoryBytes: 16 << 30},
	}})
	return c
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal[T any](t *testing.T, what string, want, got T) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.EquateComparable(netip.Prefix{})); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func (c *cluster) snap() *api.Snapshot { return c.store.Snapshot() }

func (c *cluster) newID() string { c.ids++; return fmt.Sprintf("id%06d", c.ids) }

func (c *cluster) commit(changes ...api.Change) {
	c.t.Helper()
	if refused := c.store.Apply(c.store.Index()+1, must(replicated.Encode(changes))); refused != nil {
		c.t.Fatal(refused)
	}
}

func (c *cluster) plan(edit change.Edit) (*change.Plan, error) {
	return change.Make(change.Input{Snapshot: c.snap(), Now: c.now, By: alice, NewID: c.newID, Checks: c.checks, Steps: []reconcile.Step{step}}, edit)
}

// start commits an edit.
func (c *cluster) start(edit change.Edit) *change.Plan {
	c.t.Helper()
	c.now = c.now.Add(time.Second)
	plan, err := c.plan(edit)
	if err != nil {
		c.t.Fatal(err)
	}
	c.commit(plan.Changes...)
	return plan
}

// do commits an edit, and lets a minute pass.
func (c *cluster) do(edit change.Edit) *change.Plan {
	c.t.Helper()
	plan := c.start(edit)
	c.run(time.Minute)
	return plan
}

// run lets time pass. The clock jumps to the times that the planners ask for.
func (c *cluster) run(period time.Duration) {
	c.t.Helper()
	planner, end := reconcile.Planner{Steps: []reconcile.Step{step}}, c.now.Add(period)
	for range 5000 {
		before := c.snap()
		planned := planner.Plan(orchestrator.Input{
			Snapshot: before, Now: c.now, Acked: before.Index, Fenced: func(api.NodeID) bool { return true },
			NewID: func() api.TaskID { return api.TaskID(c.newID()) },
		})
		c.commit(planned.Changes...)
		if !c.isLate {
			c.commit(planReturn(change.Input{Snapshot: c.snap(), Now: c.now, NewID: c.newID, Checks: c.checks, Steps: planner.Steps})...)
		}
		c.obey()
		if c.snap() != before {
			continue
		}
		wake := feature.Sooner(planned.Wake, orchestrator.NextWake(before, c.now))
		if wake.IsZero() || wake.After(end) {
			c.now = end
			return
		}
		c.now = wake
	}
	c.t.Fatal("the cluster does not settle")
}

func (c *cluster) obey() {
	for _, t := range api.Sorted(c.snap().Tasks) {
		next := *t
		switch s := &next.Status; {
		case s.State == api.TaskPending:
		case s.State.Terminal():
			s.Removed = true
		case t.Desired == api.DesiredStop || t.Desired == api.DesiredRemove:
			s.State = api.TaskShutdown
		case t.Spec.Image == "bad", t.Spec.Image == "job-bad", t.Spec.Image == c.breaks && s.State != api.TaskRunning:
			s.State, s.Message = api.TaskFailed, "exit code 1\nits output"
		case t.Spec.Image == "slow":
			s.State = api.TaskStarting
		case strings.HasPrefix(t.Spec.Image, "job"):
			s.State = api.TaskComplete
		default:
			if s.State = api.TaskRunning; t.Fetch != nil {
				s.Fetched = t.Fetch.Round
			}
		}
		if next.Status != t.Status {
			c.commit(api.Change{Task: &next})
		}
	}
}

// service returns a service of the stack "shop".
func service(name, image string, routes ...api.HTTPRoute) api.ServiceSpec {
	rules := api.UpdateConfig{Parallelism: 1, Order: api.StopFirst, Monitor: api.DefaultMonitor}
	spec := api.ServiceSpec{
		Name: "shop_" + name, Mode: api.ModeReplicated, Replicas: 1, Networks: []string{"shop_default"}, HTTP: routes, Update: rules, Rollback: rules,
		Task: api.TaskSpec{Image: image}, Restart: api.RestartPolicy{Condition: api.RestartAny, Delay: time.Second},
	}
	if strings.HasPrefix(image, "job") {
		spec.Mode, spec.Restart.Condition = api.ModeReplicatedJob, api.RestartOnFailure
	}
	return spec
}

// deploy returns a deploy of the stack "shop" with --prune.
func deploy(services ...api.ServiceSpec) change.Deploy {
	return change.Deploy{DeployRequest: &api.DeployRequest{Stack: "shop", Prune: true, Services: services, Networks: []api.NetworkSpec{{Name: "shop_default"}}}}
}

// withFile gives the first service of a deploy a secret or config.
func withFile(d change.Deploy, class api.FileClass, name, data string) change.Deploy {
	d.Files = append(d.Files, api.FileSpec{Class: class, Name: name, Data: []byte(data)})
	task := &d.Services[0].Task
	task.Files = append(task.Files, api.FileRef{Class: class, Name: name, Target: "/" + name})
	return d
}

// rollBack returns the stack to a release, and returns the plan.
func (c *cluster) rollBack(to int) *api.Plan {
	c.t.Helper()
	back, err := planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop", To: to})
	if err != nil {
		c.t.Fatal(err)
	}
	return back.describe(c.do(back.Deploy))
}

// history has a line for each release: its number, its changed images and its outcome.
func (c *cluster) history() (lines []string) {
	for _, r := range must(List(c.snap())) {
		line := fmt.Sprint(r.Number)
		for _, image := range r.Images {
			if image.Changed {
				line += " " + image.Image
			}
		}
		if r.RollbackTo != 0 {
			line += fmt.Sprint(" to ", r.RollbackTo)
		}
		lines = append(lines, strings.TrimSuffix(fmt.Sprintf("%s: %s: %s", line, r.Outcome, r.Why), ": "))
	}
	return lines
}

// contents returns the data of the secrets and configs of a service.
func (c *cluster) contents(name string) (data []string) {
	for _, ref := range c.snap().ServiceByName(name).Spec.Task.Files {
		data = append(data, string(c.snap().Files[ref.ID].Data))
	}
	return data
}

// stores reports whether any file of the state has a text, compressed or not.
func (c *cluster) stores(text string) bool {
	for _, f := range c.snap().Files {
		var inside content
		_, _ = stored{f}.read(&inside)
		if strings.Contains(string(f.Data)+fmt.Sprintf("%#v", inside.Services), text) {
			return true
		}
		for _, v := range inside.Files {
			if strings.Contains(string(v.Data), text) {
				return true
			}
		}
	}
	return false
}
