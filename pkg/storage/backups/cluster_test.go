package backups

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	state "github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/stacks/deployers"
	"github.com/orch-dev/orch/pkg/stacks/jobs"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

// cluster has the real store and the leader's real planners. Its nodes start and stop tasks at once.
type cluster struct {
	t        *testing.T
	store    *state.Store
	features feature.List
	planner  reconcile.Planner
	now      time.Time
	ids      int
	fenced   bool
	slow     bool     // the nodes start no task
	noFiles  bool     // the nodes find no files in the volumes that they back up
	warnings []string // of the last edit

	sendsNoStamps bool
}

// newCluster returns the nodes n1 to n3 and a store "offsite". The stack "shop" of the file starts on n1.
func newCluster(t *testing.T, file string) *cluster {
	c := &cluster{t: t, store: state.New(), now: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
	c.features = feature.List{volumes.New(volumes.Config{}), New(Config{}), jobs.New()}
	c.planner.Steps = c.features.Steps()
	c.commit([]api.Change{{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}}}, nil)
	c.join(1)
	c.commit(storeRecords.Put(c.snap(), "offsite", &store{Access: api.StoreAccess{Name: "offsite"}}))
	if err := c.deploy(file); err != nil {
		t.Fatal(err)
	}
	c.join(2)
	c.join(3)
	return c
}

func (c *cluster) join(i byte) {
	name := fmt.Sprint("n", i)
	c.commit([]api.Change{{Node: &api.Node{
		ID: api.NodeID(name), Hostname: name, Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive,
		Addr: netip.AddrFrom4([4]byte{192, 0, 2, i}), Info: api.NodeInfo{EngineVersion: "28", Stamps: map[string]api.VolumeStamp{}},
	}}}, nil)
	c.settle()
}

func (c *cluster) snap() *api.Snapshot { return c.store.Snapshot() }

func (c *cluster) newID() string { c.ids++; return fmt.Sprintf("id%010d", c.ids) }

func (c *cluster) commit(changes []api.Change, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	entry, err := state.Encode(changes)
	if err != nil {
		c.t.Fatal(err)
	}
	if refused := c.store.Apply(c.store.Index()+1, entry); refused != nil {
		c.t.Fatal(refused)
	}
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// try commits changes as the leader's replica would, and lets the cluster settle.
func (c *cluster) try(changes []api.Change, err error) error {
	c.t.Helper()
	if err == nil {
		err = volume.Check(c.snap(), changes, volume.NoConsent)
	}
	if err == nil {
		c.commit(changes, nil)
		c.settle()
	}
	return err
}

func (c *cluster) plan(edit change.Edit) (*change.Plan, error) {
	return change.Make(change.Input{Snapshot: c.snap(), Now: c.now, NewID: c.newID, Checks: c.features.Checks(), Steps: c.features.Steps()}, edit)
}

func (c *cluster) edit(edit change.Edit) error {
	plan, err := c.plan(edit)
	if err != nil {
		return err
	}
	c.warnings = plan.Describe().Warnings
	return c.try(plan.Changes, nil)
}

// editAs is edit for a deployer.
func (c *cluster) editAs(scope api.Scope, edit change.Edit) error {
	limits, err := deployers.New().Limit(nil, &api.User{Name: "ci", Role: api.UserDeployer, Scope: &scope}, api.CallDeploy.Path)
	c.must(err)
	plan, err := c.plan(edit)
	if err != nil {
		return err
	}
	if err := limits.Judge(plan); err != nil {
		return err
	}
	return c.edit(edit)
}

// stack returns the deploy of a compose file.
func (c *cluster) stack(name, file string) change.Deploy {
	c.t.Helper()
	project, err := compose.Load(c.t.Context(), name, []compose.Source{{Name: "compose.yaml", Content: []byte(file)}}, compose.Options{WorkingDir: "/srv"})
	c.must(err)
	req := &api.DeployRequest{Stack: project.Stack, Services: project.Services}
	for _, n := range project.Networks {
		req.Networks = append(req.Networks, api.NetworkSpec(n))
	}
	return change.Deploy{DeployRequest: req}
}

func (c *cluster) deploy(file string) error { return c.edit(c.stack("shop", file)) }

func (c *cluster) forget(name string) error {
	changes, _, err := volume.PlanForget(c.snap(), name)
	return c.try(changes, err)
}

// warned reports whether the last edit has warned with this text.
func (c *cluster) warned(part string) bool {
	return strings.Contains(strings.Join(c.warnings, "\n"), part)
}

// settle lets the leader and the nodes take their steps until none is left.
func (c *cluster) settle() {
	c.t.Helper()
	for range 200 {
		changes := c.planner.Plan(orchestrator.Input{
			Snapshot: c.snap(), Now: c.now, Acked: c.snap().Index, Fenced: func(api.NodeID) bool { return c.fenced },
			NewID: func() api.TaskID { return api.TaskID(c.newID()) },
		}).Changes
		if len(changes) == 0 {
			changes = c.report()
		}
		if len(changes) == 0 {
			return
		}
		c.commit(changes, nil)
	}
	c.t.Fatal("the cluster does not settle")
}

// report returns the next step of one task on a ready node.
func (c *cluster) report() []api.Change {
	for _, t := range api.Sorted(c.snap().Tasks) {
		next := *t
		switch {
		case !volume.IsReady(c.snap(), t.NodeID) || t.Status.State == api.TaskPending, c.slow && t.Desired == api.DesiredRun:
			continue
		case t.Desired == api.DesiredRun && t.Status.State == api.TaskAssigned:
			next.Status.State, next.Status.ContainerID = api.TaskRunning, "container"
			for _, m := range t.Filled(c.snap().Nodes[t.NodeID]).Spec.Mounts {
				c.list(t.NodeID, m.Source)
			}
		case t.Desired == api.DesiredStop && !t.Status.State.Terminal():
			next.Status.State = api.TaskShutdown
		case t.Desired == api.DesiredRemove && !t.Status.Removed:
			next.Status.Removed = true
		default:
			continue
		}
		return []api.Change{{Task: &next}}
	}
	return c.reportStamps()
}

// reportStamps gives the nodes the stamps that the leader would send.
func (c *cluster) reportStamps() (changes []api.Change) {
	if c.sendsNoStamps {
		return nil
	}
	for id, missing := range volume.Read(c.snap()).MissingStamps() {
		next := *c.snap().Nodes[id]
		next.Info.Stamps = maps.Clone(next.Info.Stamps)
		maps.Copy(next.Info.Stamps, missing)
		changes = append(changes, api.Change{Node: &next})
	}
	return changes
}

// wipe empties a node's engine.
func (c *cluster) wipe(id api.NodeID) {
	c.changeNode(id, func(n *api.Node) { n.Info.Volumes, n.Info.Stamps = nil, map[string]api.VolumeStamp{} })
}

// removeByHand is `docker volume rm` on a node whose daemon watches.
func (c *cluster) removeByHand(id api.NodeID, name string) {
	c.changeNode(id, func(n *api.Node) {
		n.Info.Volumes = slices.DeleteFunc(slices.Clone(n.Info.Volumes), func(o string) bool { return o == name })
		n.Info.RemovedVolumes = []string{name}
		n.Info = n.Info.Bounded() // drops the stamp
	})
	c.settle()
}

// loseContainers lets a node report that its tasks' containers are gone, and lets the restart delay pass.
func (c *cluster) loseContainers(node api.NodeID) {
	for _, t := range api.Sorted(c.snap().Tasks) {
		if t.NodeID == node && !t.Status.State.Terminal() {
			next := *t
			next.Status.State, next.Status.Removed = api.TaskFailed, true
			c.commit([]api.Change{{Task: &next}}, nil)
		}
	}
	c.settle()
	c.now = c.now.Add(2 * time.Minute)
	c.settle()
}

func (c *cluster) changeNode(id api.NodeID, edit func(*api.Node)) {
	next := *c.snap().Nodes[id]
	edit(&next)
	c.commit([]api.Change{{Node: &next}}, nil)
}

// list gives a node a volume.
func (c *cluster) list(id api.NodeID, name string) {
	if !c.snap().Nodes[id].Info.HasVolume(name) {
		c.changeNode(id, func(n *api.Node) { n.Info.Volumes = append(slices.Clone(n.Info.Volumes), name) })
	}
}

func (c *cluster) setState(id api.NodeID, to api.NodeState) {
	c.changeNode(id, func(n *api.Node) { n.State = to })
	c.settle()
}

func (c *cluster) scale(service string, replicas int) {
	c.t.Helper()
	next := *c.snap().ServiceByName(service)
	next.Spec.Replicas = replicas
	c.commit([]api.Change{{Service: &next}}, nil)
	c.settle()
}

// backUp records a backup of each current copy of a volume, and lets an hour pass.
func (c *cluster) backUp(name string) {
	c.t.Helper()
	c.backUpEach(time.Hour, 1, name)
}

// backUpEach makes some backups of a volume at an interval.
func (c *cluster) backUpEach(interval time.Duration, times int, name string) {
	c.t.Helper()
	for range times {
		c.backUpNow(name)
		c.now = c.now.Add(interval)
	}
}

func (c *cluster) backUpNow(name string) {
	c.t.Helper()
	for _, one := range newCatalog(c.snap()).where(name, (*volumeCopy).current) {
		cat := newCatalog(c.snap())
		group := cat.backedUpWith(cat.on(name, one.node))
		req, err := cat.takeRequest(group, "")
		if err != nil {
			c.t.Fatal(err)
		}
		req.Set = c.newID()
		var made []api.VolumeBackup
		for _, v := range req.Volumes {
			c.ids++
			made = append(made, api.VolumeBackup{ID: fmt.Sprintf("%s%060d", c.now.Format("1504"), c.ids), Volume: v.Name, At: c.now, Bytes: 100})
			if b := &made[len(made)-1]; c.noFiles {
				b.VolumeEmpty = true
				if v.Dump == nil {
					b.Bytes = 0
				}
			}
		}
		if made, err = asOrdered(req, made, one.hostname, c.now); err != nil {
			c.t.Fatal(err)
		}
		c.must(c.try(planOutcome(c.snap(), group, "", made, c.now, nil)))
	}
}

// start starts a transfer.
func (c *cluster) start(req api.TransferRequest) (*api.Transfer, error) {
	t, changes, err := prepare(c.snap(), &req, c.newID(), c.now)
	return t, c.try(changes, err)
}

// step ends a transfer's phase, as its runner would.
func (c *cluster) step(t *api.Transfer, failure error) {
	c.t.Helper()
	if why := inTheWay(c.snap(), t); t.Phase == api.TransferStopping && why != "" && failure == nil {
		c.t.Fatalf("the transfer waits: %s", why)
	}
	if t.Phase == api.TransferInstalling && volume.TargetsAreReady(c.snap(), t) {
		for _, v := range t.Volumes {
			c.list(t.TargetOf(v), v.Name)
		}
	}
	changes := advance(c.snap(), t, failure, c.now)
	put, err := transferRecords.Put(c.snap(), t.ID, t)
	c.must(c.try(append(changes, put...), err))
}

// finish runs a transfer to its end.
func (c *cluster) finish(t *api.Transfer) {
	c.t.Helper()
	for !t.Phase.Ended() {
		c.step(t, nil)
	}
}

// until starts a transfer, and runs it up to a phase.
func (c *cluster) until(phase api.TransferPhase, req api.TransferRequest) *api.Transfer {
	c.t.Helper()
	t, err := c.start(req)
	if err != nil {
		c.t.Fatal(err)
	}
	for t.Phase != phase {
		if t.Phase.Ended() {
			c.t.Fatalf("the transfer has ended: %s", t.Error)
		}
		c.step(t, nil)
	}
	return t
}

// running returns the running tasks, as "NAME on NODE".
func (c *cluster) running() (got []string) {
	for _, t := range c.snap().Tasks {
		if t.Status.State == api.TaskRunning {
			got = append(got, fmt.Sprintf("%s on %s", t.Name(), t.NodeID))
		}
	}
	slices.Sort(got)
	return got
}

func (c *cluster) runs(want ...string) {
	c.t.Helper()
	if diff := cmp.Diff(want, c.running()); diff != "" {
		c.t.Fatalf("running tasks (-want +got):\n%s", diff)
	}
}

// lists checks the rows of `orch volume ls`, as "NAME NODE STATE".
func (c *cluster) lists(want ...string) {
	c.t.Helper()
	entries, err := newCatalog(c.snap()).entries(nil, c.now)
	if err != nil {
		c.t.Fatal(err)
	}
	var got []string
	for _, e := range entries {
		got = append(got, fmt.Sprint(e.Name, " ", e.Node, " ", e.State))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		c.t.Fatalf("volumes (-want +got):\n%s", diff)
	}
}

// sources describes where a transfer's volumes come from. A backup has the time of day at which it was made.
func sources(t *api.Transfer) string {
	var parts []string
	for _, v := range t.Volumes {
		switch {
		case v.Backup != nil:
			parts = append(parts, v.Name+" from "+v.Backup.At.Format("15:04"))
		case v.Moved:
			parts = append(parts, v.Name+" from "+v.FromName)
		default:
			parts = append(parts, v.Name+" as it is")
		}
	}
	return strings.Join(parts, ", ") + " to " + t.ToName
}

func wantRefusal(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("got the error %v, want one with %q", err, part)
	}
}
