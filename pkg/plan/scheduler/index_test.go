package scheduler

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/orch-dev/orch/pkg/api"
)

// Plans are the same with and without earlier plans, and the kept index equals a new one. Some plans
// are not applied, so that the next snapshot derives from the state before them.
func TestKeptIndexIsTransparent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s Scheduler
		w := &world{Snapshot: &api.Snapshot{}}
		check := func(t *rapid.T) {
			got := s.Plan(w.Snapshot, now)
			if diff := cmp.Diff(new(Scheduler).Plan(w.Snapshot, now), got, byValue); diff != "" {
				t.Fatalf("plans (-without earlier plans +with them):\n%s", diff)
			}
			if diff := cmp.Diff(newIndex(w.Snapshot), s.counted, byCounts...); diff != "" {
				t.Fatalf("indexes (-new +kept):\n%s", diff)
			}
			switch rapid.SampledFrom([]string{"applied", "dropped", "planned on"}).Draw(t, "the plan was") {
			case "applied":
				w.Snapshot = w.With(got)
			case "planned on":
				s.Plan(w.With(got), now)
			}
		}
		check(t)
		t.Repeat(map[string]func(*rapid.T){
			"node": w.node, "service": w.service, "task": w.task, "tasks": func(t *rapid.T) { w.task(t); w.task(t); w.task(t) },
			"progress": w.progress, "remove": w.remove, "plan": check,
		})
		check(t)
	})
}

// byCounts compares indexes. It compares objects by identity.
var byCounts = []cmp.Option{
	cmp.AllowUnexported(index{}, group{}, load{}, amounts{}, use{}),
	cmp.Comparer(func(a, b *api.Task) bool { return a == b }),
	cmp.Comparer(func(a, b *api.Service) bool { return a == b }),
	cmp.Comparer(func(a, b *api.Node) bool { return a == b }),
	cmp.Comparer(func(a, b *api.Snapshot) bool { return a == b }),
	cmpopts.IgnoreMapEntries(func(_ api.ServiceID, g *group) bool { return len(g.tasks) == 0 }),
	cmpopts.SortSlices(func(a, b int) bool { return a < b }),
	cmpopts.EquateEmpty(),
}

// world is a snapshot with random changes.
type world struct {
	*api.Snapshot
	created int
}

func (w *world) put(c api.Change) { w.Snapshot = w.With([]api.Change{c}) }

func (w *world) node(t *rapid.T) {
	id := api.NodeID(fmt.Sprintf("n%d", rapid.IntRange(0, 5).Draw(t, "node")))
	n := &api.Node{ID: id, Hostname: string(id), State: api.NodeReady, Info: api.NodeInfo{CPUs: rapid.IntRange(1, 4).Draw(t, "CPUs")}}
	if rapid.Bool().Draw(t, "has a volume") {
		n.Info.Volumes = []string{"data"}
	}
	if rapid.IntRange(0, 9).Draw(t, "renamed") == 0 {
		n.Hostname += "-too"
	}
	w.put(api.Change{Node: n})
}

func (w *world) service(t *rapid.T) {
	id := api.ServiceID(fmt.Sprintf("s%d", rapid.IntRange(0, 2).Draw(t, "service")))
	s := &api.Service{ID: id, SpecVersion: api.Index(rapid.IntRange(1, 2).Draw(t, "version")), Spec: api.ServiceSpec{Name: string(id)}}
	if rapid.Bool().Draw(t, "host port") {
		s.Spec.Ports = []api.Port{{Published: 80, Host: true}}
	}
	if id != "s0" && rapid.IntRange(0, 3).Draw(t, "sidecar") == 0 {
		s.Spec.Task.NetworkMode, s.Spec.Replicas = api.NetworkOf("s0"), 1000
		s.Spec.Task.Reservations.NanoCPUs = billion / 2
	}
	w.put(api.Change{Service: s})
}

func (w *world) task(t *rapid.T) {
	w.created++
	task := &api.Task{
		ID: api.TaskID(fmt.Sprintf("t%d", w.created)), Slot: w.created, Desired: api.DesiredRun, SpecVersion: 1,
		ServiceID: api.ServiceID(fmt.Sprintf("s%d", rapid.IntRange(0, 2).Draw(t, "service"))),
		Endpoint:  api.Endpoint{Addr: netip.AddrFrom4([4]byte{10, 0, 0, byte(w.created)})},
		Status:    api.TaskStatus{State: api.TaskPending},
	}
	task.ServiceName = string(task.ServiceID)
	if svc := w.Services[task.ServiceID]; svc != nil {
		task.Spec.NetworkMode = svc.Spec.Task.NetworkMode
	}
	task.Spec.Reservations.NanoCPUs = int64(rapid.IntRange(0, 2).Draw(t, "CPUs")) * billion / 2
	if rapid.IntRange(0, 3).Draw(t, "reserves a GPU") == 0 {
		task.Spec.Reservations.Generic = map[string]int64{"gpu": 1}
	}
	if source := rapid.SampledFrom([]string{"", "data", "{{.Node.Hostname}}"}).Draw(t, "volume"); source != "" {
		task.Spec.Mounts = []api.Mount{{Type: api.MountVolume, Source: source}}
	}
	w.put(api.Change{Task: task})
}

func (w *world) progress(t *rapid.T) {
	if len(w.Tasks) == 0 {
		return
	}
	next := *w.Tasks[oneOf(t, w.Tasks)]
	next.Status.State = rapid.SampledFrom([]api.TaskState{api.TaskAssigned, api.TaskRunning, api.TaskFailed, api.TaskRejected}).Draw(t, "state")
	next.Desired = rapid.SampledFrom([]api.DesiredState{api.DesiredRun, api.DesiredStop}).Draw(t, "desired")
	next.EndedAt = now.Add(-time.Duration(rapid.IntRange(0, 90).Draw(t, "seconds ago")) * time.Second)
	next.Status.NoImage = next.Status.State == api.TaskRejected && rapid.Bool().Draw(t, "no image")
	w.put(api.Change{Task: &next})
}

func (w *world) remove(t *rapid.T) {
	switch {
	case len(w.Tasks) > 0 && rapid.Bool().Draw(t, "task"):
		w.put(api.Change{Task: w.Tasks[oneOf(t, w.Tasks)], Delete: true})
	case len(w.Nodes) > 0 && rapid.Bool().Draw(t, "node"):
		w.put(api.Change{Node: w.Nodes[oneOf(t, w.Nodes)], Delete: true})
	case len(w.Services) > 0:
		w.put(api.Change{Service: w.Services[oneOf(t, w.Services)], Delete: true})
	}
}

// oneOf draws the ID of one of a snapshot's objects.
func oneOf[ID ~string, V any](t *rapid.T, objects map[ID]*V) ID {
	return rapid.SampledFrom(slices.Sorted(maps.Keys(objects))).Draw(t, "one")
}
