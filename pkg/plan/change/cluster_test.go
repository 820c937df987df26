package change_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

// features have checks and planners. Their other parts do not run here.
var features = feature.List{volumes.New(volumes.Config{}), frontdoor.New(frontdoor.Config{})}

// cluster has the real store and the leader's real planners. Its nodes take their steps in a random order,
// and keep their own record of containers and volumes.
type cluster struct {
	t       testing.TB
	rand    *rand.Rand
	store   *store.Store
	planner reconcile.Planner
	now     time.Time
	until   time.Time // the clock stops here; zero: it does not
	ids     int
	acked   api.Index

	running map[api.TaskID]*api.Task // containers; those of a lost node run on
	started func(*api.Task)          // called before a container starts
	broken  string                   // an image whose tasks fail
	gaps    map[string]bool          // services that had no serving task after a change

	copiesNothing bool // no node ends an import
}

func newCluster(t testing.TB, nodes int, seed uint64) *cluster {
	c := &cluster{
		t: t, rand: rand.New(rand.NewPCG(seed, 0)), store: store.New(), planner: reconcile.Planner{Steps: features.Steps()}, now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
		running: map[api.TaskID]*api.Task{}, started: func(*api.Task) {}, gaps: map[string]bool{},
	}
	changes := []api.Change{{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}}}
	for i := 1; i <= nodes; i++ {
		name := fmt.Sprint("n", i)
		changes = append(changes, api.Change{Node: &api.Node{
			ID: api.NodeID(name), Hostname: name, Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive,
			Addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}),
			Info: api.NodeInfo{EngineVersion: "28", MemoryBytes: 16 << 30},
		}})
	}
	c.commit(changes...)
	return c
}

func (c *cluster) snap() *api.Snapshot { return c.store.Snapshot() }

func (c *cluster) newID() string { c.ids++; return fmt.Sprintf("id%06d", c.ids) }

func (c *cluster) commit(changes ...api.Change) {
	c.t.Helper()
	if len(changes) == 0 {
		return
	}
	entry, err := store.Encode(changes)
	if err != nil {
		c.t.Fatal(err)
	}
	served := c.serving()
	if refused := c.store.Apply(c.store.Index()+1, entry); refused != nil {
		c.t.Fatal(refused)
	}
	serves := c.serving()
	for name := range served {
		if !serves[name] {
			c.gaps[name] = true
		}
	}
}

// serving returns the names of the services with a task that gets connections.
func (c *cluster) serving() map[string]bool {
	names := map[string]bool{}
	for _, t := range c.snap().Tasks {
		if t.Status.State == api.TaskRunning && t.Endpoint.State == api.EndpointReady {
			names[t.ServiceName] = true
		}
	}
	return names
}

// file returns the deploy of a compose file as the stack "shop".
func (c *cluster) file(text string) change.Deploy {
	c.t.Helper()
	return c.load(text, compose.Options{WorkingDir: "/srv", Env: map[string]string{"PASSWORD": "hunter22", "OTHER": "swordfish"}})
}

func (c *cluster) load(text string, options compose.Options) change.Deploy {
	c.t.Helper()
	project, err := compose.Load(c.t.Context(), "shop", []compose.Source{{Name: "compose.yaml", Content: []byte(text)}}, options)
	if err != nil {
		c.t.Fatalf("%v\n%s", err, text)
	}
	req := &api.DeployRequest{Stack: project.Stack, Services: project.Services, Files: project.Files, Disabled: project.Disabled, Variables: project.Variables}
	req.Relabel = project.Relabel
	for _, n := range project.Networks {
		req.Networks = append(req.Networks, api.NetworkSpec(n))
	}
	var received api.DeployRequest // empty maps arrive as nil
	if sent, err := json.Marshal(req); err != nil || json.Unmarshal(sent, &received) != nil {
		c.t.Fatalf("the request does not survive its transport: %v", err)
	}
	return change.Deploy{DeployRequest: &received}
}

func (c *cluster) plan(edits ...change.Edit) (*change.Plan, error) {
	return change.Make(change.Input{Snapshot: c.snap(), Now: c.now, NewID: c.newID, Checks: features.Checks(), Steps: features.Steps()}, edits...)
}

// do commits an edit, lets the cluster settle, and returns the plan that was made before.
func (c *cluster) do(edits ...change.Edit) *api.Plan {
	c.t.Helper()
	plan, err := c.plan(edits...)
	if err != nil {
		c.t.Fatal(err)
	}
	described := plan.Describe()
	c.commit(plan.Changes...)
	c.settle()
	return described
}

func availability(node string, a api.Availability) change.Edit {
	return change.UpdateNode{UpdateNodeRequest: &api.UpdateNodeRequest{Node: node, Availability: a}}
}

func (c *cluster) changeNode(id api.NodeID, edit func(*api.Node)) {
	n := *c.snap().Nodes[id]
	edit(&n)
	c.commit(api.Change{Node: &n})
}

func (c *cluster) settle() {
	c.t.Helper()
	for range 20_000 {
		if !c.step() {
			return
		}
	}
	c.t.Fatal("the cluster does not settle")
}

// step lets the leader plan, and then one node or the clock move. It returns false if nothing is left to do.
func (c *cluster) step() bool {
	planned := c.planner.Plan(orchestrator.Input{
		Snapshot: c.snap(), Now: c.now, Acked: c.acked, Fenced: func(api.NodeID) bool { return true },
		NewID: func() api.TaskID { return api.TaskID(c.newID()) },
	})
	c.commit(planned.Changes...)
	snap := c.snap()
	var moves []func()
	for _, t := range api.Sorted(snap.Tasks) {
		if status := nextStatus(snap, t); status != t.Status {
			moves = append(moves, func() { c.report(t, status) })
		}
	}
	if copied := volume.ObeyImports(snap); len(copied) > 0 && !c.copiesNothing {
		moves = append(moves, func() { c.commit(copied...) })
	}
	if c.acked < snap.Index {
		moves = append(moves, func() { c.acked = snap.Index })
	}
	switch wake := orchestrator.NextWake(snap, c.now); {
	case len(moves) > 0:
		c.now = c.now.Add(time.Millisecond)
		moves[c.rand.IntN(len(moves))]()
	case len(planned.Changes) > 0:
	case !wake.IsZero() && (c.until.IsZero() || wake.Before(c.until)):
		c.now = wake
	default:
		return false
	}
	return true
}

// nextStatus is a node's next report on a task that works.
func nextStatus(snap *api.Snapshot, t *api.Task) api.TaskStatus {
	s := t.Status
	switch n := snap.Nodes[t.NodeID]; {
	case n == nil || n.State != api.NodeReady || s.State == api.TaskPending:
	case t.Absent():
		return t.BeforeAbsence()
	case s.State.Terminal():
		s.Removed = s.Removed || t.Desired == api.DesiredRemove
	case t.Desired == api.DesiredStop || t.Desired == api.DesiredRemove:
		s.State = api.TaskShutdown
	case s.State == api.TaskAssigned:
		s.State = api.TaskStarting
		if slices.ContainsFunc(t.Spec.Mounts, func(m api.Mount) bool { return m.Type == api.MountVolume && m.Source == "" }) {
			s.AnonymousVolumes = "/data"
		}
	case s.State == api.TaskStarting:
		s.State = api.TaskRunning
	case t.Fetch != nil:
		s.Fetched = t.Fetch.Round
	}
	return s
}

func (c *cluster) report(t *api.Task, status api.TaskStatus) {
	if t.Absent() {
		if c.running[t.ID] == nil {
			status.State = api.TaskShutdown
		}
		c.commit(orchestrator.Returned(c.snap(), t, status, c.now)...)
		return
	}
	if status.State == api.TaskRunning && t.Spec.Image == c.broken {
		status.State = api.TaskFailed
	}
	switch {
	case status.State == api.TaskStarting:
		c.started(t)
		c.running[t.ID] = t
		c.changeNode(t.NodeID, func(n *api.Node) {
			volumes := slices.Clone(n.Info.Volumes)
			for _, m := range t.Spec.Mounts {
				if m.NamedVolume() && !slices.Contains(volumes, m.Source) {
					volumes = append(volumes, m.Source)
				}
			}
			n.Info.Volumes = volumes
		})
	case status.State.Terminal() && c.running[t.ID] != nil:
		delete(c.running, t.ID)
	}
	next := *t
	next.Status = status
	c.commit(api.Change{Task: &next})
}
