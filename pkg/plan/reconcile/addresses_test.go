package reconcile

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// group is a cluster of the nodes a and b, which do at once what they are told. It runs the service "member".
type group struct {
	*testing.T
	snap    *api.Snapshot
	now     time.Time
	planner Planner
	tasks   int // created so far

	rebooted api.NodeID // the node whose absent tasks have lost their containers
}

func withHostname(s *api.ServiceSpec) { s.Task.Hostname = "member-{{.Task.Slot}}" }

func withVolume(s *api.ServiceSpec) {
	s.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data-{{.Task.Slot}}", Target: "/data"}}
}

func newGroup(t *testing.T, pool string, shapes ...func(*api.ServiceSpec)) *group {
	g := &group{T: t, snap: &api.Snapshot{Index: 100, Cluster: &api.Cluster{Pool: pool}, Nodes: map[api.NodeID]*api.Node{}, Tasks: map[api.TaskID]*api.Task{}}, now: time.Unix(1e9, 0)}
	g.planner.Steps = []Step{func(snap *api.Snapshot, _ time.Time, _ func() string) ([]api.Change, time.Time) {
		return volume.PlanRecord(snap), time.Time{}
	}}
	for _, id := range []api.NodeID{"a", "b"} {
		g.snap.Nodes[id] = &api.Node{
			ID: id, Hostname: "host-" + string(id), Meta: api.Meta{Created: 1}, State: api.NodeReady, Availability: api.AvailabilityActive,
			Info: api.NodeInfo{EngineVersion: "28"},
		}
	}
	g.add("member", 2, shapes...)
	return g
}

func (g *group) add(name string, replicas int, shapes ...func(*api.ServiceSpec)) {
	spec := api.ServiceSpec{
		Name: name, Mode: api.ModeReplicated, Replicas: replicas, EndpointMode: api.EndpointDNSRR,
		Restart: api.RestartPolicy{Condition: api.RestartAny}, Task: api.TaskSpec{Image: "app"},
	}
	for _, shape := range shapes {
		shape(&spec)
	}
	g.commit(api.Change{Service: &api.Service{ID: api.ServiceID(name), Spec: spec}})
}

func (g *group) update(change func(*api.ServiceSpec)) {
	svc := g.snap.Services["member"]
	spec := svc.Spec
	change(&spec)
	g.commit(api.Change{Service: svc.WithSpec(spec, g.now)})
}

func (g *group) scale(replicas int) { g.update(func(s *api.ServiceSpec) { s.Replicas = replicas }) }

func (g *group) setNode(id api.NodeID, state api.NodeState) {
	n := *g.snap.Nodes[id]
	n.State = state
	g.commit(api.Change{Node: &n})
}

// commit stores changes, and lets the leader and the nodes work until nothing happens any more.
func (g *group) commit(changes ...api.Change) {
	g.Helper()
	g.snap = store.After(g.snap, changes)
	for range 200 {
		before := g.snap
		planned := g.planner.Plan(orchestrator.Input{
			Snapshot: g.snap, Now: g.now, Acked: g.snap.Index, Fenced: func(api.NodeID) bool { return true },
			NewID: func() api.TaskID { g.tasks++; return api.TaskID(fmt.Sprintf("t%03d", 999-g.tasks)) }, // new tasks sort first
		})
		for _, c := range planned.Changes { // any prefix may be committed
			g.snap = store.After(g.snap, []api.Change{c})
			g.wantUniqueAddresses()
		}
		if g.obey(); g.snap != before {
			continue
		}
		wake := orchestrator.NextWake(g.snap, g.now)
		if wake.IsZero() {
			return
		}
		g.now = wake
	}
	g.Fatal("the planners do not come to rest")
}

func (g *group) obey() {
	for _, t := range api.Sorted(g.snap.Tasks) {
		if n := g.snap.Nodes[t.NodeID]; n == nil || n.State != api.NodeReady || t.Status.State == api.TaskPending {
			continue
		}
		if t.Absent() {
			g.reportAbsent(t)
			continue
		}
		next := *t
		switch {
		case t.Status.State.Terminal():
			next.Status.Removed = t.Desired == api.DesiredRemove
		case t.Desired == api.DesiredStop:
			next.Status.State = api.TaskShutdown
		default:
			next.Status.State = api.TaskRunning
			if t.Fetch != nil {
				next.Status.Fetched = t.Fetch.Round
			}
		}
		if next.Status != t.Status {
			g.snap = store.After(g.snap, []api.Change{{Task: &next}})
		}
	}
}

// reportAbsent tells the leader what has become of a task while its node was away.
func (g *group) reportAbsent(t *api.Task) {
	status := t.BeforeAbsence()
	if t.NodeID == g.rebooted {
		status = api.TaskStatus{State: api.TaskFailed, Message: "its container was removed"}
	}
	if changes := orchestrator.Returned(g.snap, t, status, g.now); len(changes) > 0 {
		g.snap = store.After(g.snap, changes)
	}
}

func (g *group) wantUniqueAddresses() {
	holders := map[netip.Addr]api.TaskID{}
	for _, t := range g.snap.Tasks {
		if addr := t.Endpoint.Addr; addr.IsValid() && (t.Endpoint.State != api.EndpointGone || t.MayRun()) {
			if other := holders[addr]; other != "" {
				g.Fatalf("the tasks %s and %s have the address %s", other, t.ID, addr)
			}
			holders[addr] = t.ID
		}
	}
}

// running returns the running tasks by name.
func (g *group) running() map[string]*api.Task {
	tasks := map[string]*api.Task{}
	for _, t := range g.snap.Tasks {
		if t.Status.State == api.TaskRunning {
			tasks[t.Name()] = t
		}
	}
	return tasks
}

func (g *group) first() *api.Task { return g.running()["member.1"] }

func TestSlotsKeepTheirAddresses(t *testing.T) {
	type shapes = []func(*api.ServiceSpec)
	global := func(s *api.ServiceSpec) { s.Mode, s.Replicas = api.ModeGlobal, 0 }
	stopAndStart := func(g *group) {
		g.scale(0)
		g.add("other", 3)
		g.scale(2)
	}
	update := func(order api.UpdateOrder) func(*group) {
		return func(g *group) { g.update(func(s *api.ServiceSpec) { s.Task.Image, s.Update.Order = "next", order }) }
	}
	crash := func(g *group) {
		for _, task := range g.running() {
			failed := *task
			failed.Status.State = api.TaskFailed
			g.commit(api.Change{Task: &failed})
		}
	}
	reboot := func(g *group) {
		node := g.first().NodeID
		g.setNode(node, api.NodeDown)
		g.rebooted = node
		g.setNode(node, api.NodeReady)
	}
	for name, tt := range map[string]struct {
		shapes shapes
		event  func(*group)
		kept   bool
	}{
		"hostname, scaled to 0":     {shapes{withHostname}, stopAndStart, true},
		"volume, scaled to 0":       {shapes{withVolume}, stopAndStart, true},
		"neither, scaled to 0":      {nil, stopAndStart, false},
		"crash":                     {shapes{withHostname}, crash, true},
		"crash of a global service": {shapes{withHostname, global}, crash, true},
		"stop-first":                {shapes{withHostname}, update(api.StopFirst), true},
		"start-first":               {shapes{withHostname}, update(api.StartFirst), false},
		"start-first with a volume": {shapes{withVolume}, update(api.StartFirst), true},
		"a lost task may still run": {shapes{withHostname}, reboot, false},
		"the volume's node returns": {shapes{withVolume}, reboot, true},
		"the node is removed while the slot has no task": {shapes{withHostname}, func(g *group) {
			node := g.snap.Nodes[g.first().NodeID]
			down, svc := *node, *g.snap.Services["member"]
			down.State, svc.Spec.Replicas = api.NodeDown, 0
			g.commit(api.Change{Node: &down}, api.Change{Service: &svc})
			g.commit(api.Change{Node: node, Delete: true})
			g.scale(2)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGroup(t, "10.128.0.0/24", tt.shapes...)
			slot := api.SortedKeys(g.running())[0]
			old := g.running()[slot]
			tt.event(g)
			next := g.running()[slot]
			if next == nil || next.ID == old.ID {
				t.Fatalf("%s has no new task: %+v", slot, next)
			}
			if kept := next.Endpoint.Addr == old.Endpoint.Addr; kept != tt.kept {
				t.Errorf("%s had %s and has %s, want kept: %v", slot, old.Endpoint.Addr, next.Endpoint.Addr, tt.kept)
			}
			if tt.shapes != nil { // whichever address the slot has now, it keeps that one
				if crash(g); g.running()[slot].Endpoint.Addr != next.Endpoint.Addr {
					t.Errorf("after a crash %s has %s, want %s", slot, g.running()[slot].Endpoint.Addr, next.Endpoint.Addr)
				}
			}
		})
	}
}

func TestAbsentTaskGoesOnWithItsAddress(t *testing.T) {
	g := newGroup(t, "10.128.0.0/24", withVolume)
	old := g.first()
	g.setNode(old.NodeID, api.NodeDown)
	g.add("other", 3)
	g.setNode(old.NodeID, api.NodeReady)
	if got := g.first(); got == nil || got.ID != old.ID || got.Endpoint.Addr != old.Endpoint.Addr {
		t.Errorf("the slot has %+v, want the task %s with %s", got, old.ID, old.Endpoint.Addr)
	}
}

// Others get a kept address only when the pool has no other. Its slot then gets a new one.
func TestKeptAddressesInASmallPool(t *testing.T) {
	g := newGroup(t, "10.128.0.0/29", withHostname) // .2 to .6
	kept := func() (addrs []string) {
		for _, k := range g.snap.Services["member"].Kept {
			addrs = append(addrs, k.Addr.String())
		}
		return addrs
	}
	both := kept()
	g.scale(0)
	for range 3 { // the search passes the kept addresses
		g.add("other", 3)
		g.commit(api.Change{Service: g.snap.Services["other"], Delete: true})
	}
	if diff := cmp.Diff(both, kept()); diff != "" || len(both) != 2 {
		t.Fatalf("kept of %v (-want +got):\n%s", both, diff)
	}
	g.add("other", 4)
	if len(g.running()) != 4 || len(kept()) != 1 {
		t.Fatalf("%d tasks run and %v are kept, want 4 and one", len(g.running()), kept())
	}
	g.scale(2)
	g.commit(api.Change{Service: g.snap.Services["other"], Delete: true})
	if len(g.running()) != 2 || len(kept()) != 2 {
		t.Errorf("%d tasks run and %v are kept, want 2 of each", len(g.running()), kept())
	}
}

// An old state has no kept addresses. Those of the running tasks are kept.
func TestKeptAddressesInAnOldState(t *testing.T) {
	g := newGroup(t, "10.128.0.0/24", withVolume)
	old, svc := g.first(), *g.snap.Services["member"]
	svc.Kept = nil
	g.commit(api.Change{Service: &svc})
	g.scale(0)
	g.scale(2)
	if got := g.first().Endpoint.Addr; got != old.Endpoint.Addr {
		t.Errorf("the slot has %s, want %s", got, old.Endpoint.Addr)
	}
}
