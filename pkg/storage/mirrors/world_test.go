package mirrors

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// world is the state of three nodes, with the leader's planner. A service mounts the volumes.
type world struct {
	*testing.T
	snap *api.Snapshot
	now  time.Time
	ids  int
}

// newWorld returns mirrors with the primary a and a current copy on b, in epoch 5. The volumes "plain" and "cache" are no mirrors.
func newWorld(t *testing.T, volumes ...string) *world {
	w := &world{T: t, now: time.Unix(1e9, 0), snap: &api.Snapshot{Index: 100}}
	w.commit([]api.Change{{Cluster: &api.Cluster{}}}, nil)
	for _, id := range []api.NodeID{"a", "b", "c"} {
		w.join(id, string(id))
	}
	svc := &api.Service{ID: "db", Spec: api.ServiceSpec{Name: "db", Mode: api.ModeReplicated, Replicas: 1}}
	for _, name := range volumes {
		mount := api.Mount{Type: api.MountVolume, Source: name, Target: "/" + name}
		if name == "cache" {
			mount.Labels = map[string]string{api.CacheLabel: "true"}
		}
		svc.Spec.Task.Mounts = append(svc.Spec.Task.Mounts, mount)
		if spec := (api.MirrorSpec{Volume: name, Size: 1 << 30}); name != "plain" && name != "cache" {
			w.commit(api.Mirrors.Put(w.snap, name, &api.Mirror{
				MirrorSpec: spec, ID: name, Made: true, Epoch: 5, Since: 5, Mounted: spec,
				Primary: sideOf(w.snap.Nodes["a"]), Second: sideOf(w.snap.Nodes["b"]), Current: true, Next: "b",
			}))
			w.commit(volume.BackupRecords.Put(w.snap, name, &api.VolumeBackup{ID: name, Volume: name, Slot: 1}))
		}
	}
	w.commit([]api.Change{{Service: svc}, {Task: &api.Task{
		ID: "task", ServiceID: svc.ID, Slot: 1, NodeID: "a", Spec: svc.Spec.Task, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning},
	}}}, nil)
	w.lead()
	return w
}

func (w *world) commit(changes []api.Change, err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
	w.snap = store.After(w.snap, changes)
}

// lead runs the planners until they rest. What users see must be computable between their steps too.
func (w *world) lead() {
	w.Helper()
	for range 10 {
		problems(w.snap, w.now)
		before := w.snap
		w.commit(volume.Step(w.snap, w.now), nil)
		changes, _ := Plan(w.snap, w.now, func() string { w.ids++; return fmt.Sprint("id", w.ids) })
		if w.commit(changes, nil); w.snap == before {
			return
		}
	}
	w.Fatal("the planners do not rest")
}

func (w *world) join(id api.NodeID, hostname string) {
	w.commit([]api.Change{{Node: &api.Node{
		ID: id, Hostname: hostname, Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive,
	}}}, nil)
}

func down(n *api.Node)    { n.State = api.NodeDown }
func ready(n *api.Node)   { n.State = api.NodeReady }
func drained(n *api.Node) { n.Availability = api.AvailabilityDrain }
func paused(n *api.Node)  { n.Availability = api.AvailabilityPause }

func (w *world) set(edit func(*api.Node), ids ...api.NodeID) {
	w.Helper()
	for _, id := range ids {
		next := *w.snap.Nodes[id]
		edit(&next)
		w.commit([]api.Change{{Node: &next}}, nil)
	}
	w.lead()
}

func (w *world) stopTask() {
	next := *w.snap.Tasks["task"]
	next.Status, next.Desired = api.TaskStatus{State: api.TaskOrphaned}, api.DesiredRemove
	w.commit([]api.Change{{Task: &next}}, nil)
}

// remove removes a node as `orch node rm` does, and returns its refusal.
func (w *world) remove(id api.NodeID) error {
	changes, err := volume.PlanDeparture(w.snap, w.snap.Nodes[id], api.VolumesKept)
	if err == nil {
		w.commit(append(changes, api.Change{Node: w.snap.Nodes[id], Delete: true}), nil)
		w.lead()
	}
	return err
}

// recoverWithout begins a new epoch of the cluster, without some nodes.
func (w *world) recoverWithout(gone ...api.NodeID) {
	next := *w.snap.Cluster
	next.Epoch += 70
	changes := []api.Change{{Cluster: &next}}
	for _, id := range gone {
		changes = append(changes, api.Change{Node: w.snap.Nodes[id], Delete: true})
	}
	w.commit(changes, nil)
	w.lead()
}

func (w *world) mirror(name string) *api.Mirror { return volume.Read(w.snap).Mirror(name) }

// propose returns the refusal of a proposal that is based on the present record.
func (w *world) propose(name string, by api.NodeID, p volume.Proposal) string {
	w.Helper()
	m := w.mirror(name)
	p.Volume, p.Node, p.ID, p.Mounted = name, by, m.ID, m.MirrorSpec
	if p.Epoch == 0 {
		p.Epoch = m.Epoch
	}
	verdict, changes, err := Judge(w.snap, &p, w.now)
	w.commit(changes, err)
	w.lead()
	return verdict.Refusal
}

func (w *world) does(name string, by api.NodeID, kinds ...volume.ProposalKind) {
	w.Helper()
	for _, kind := range kinds {
		if refusal := w.propose(name, by, volume.Proposal{Kind: kind}); refusal != "" {
			w.Fatalf("%s of %s by %s: %s", kind, name, by, refusal)
		}
	}
}

func (w *world) mayNot(name string, by api.NodeID, p volume.Proposal) {
	w.Helper()
	if w.propose(name, by, p) == "" {
		w.Fatalf("%s may propose %+v", by, p)
	}
}

func (w *world) shows(by api.NodeID, c api.MirrorCopy) {
	w.propose("data", by, volume.Proposal{Kind: volume.ShowCopy, Copy: c})
}

// has compares a mirror with a line: PRIMARY=SECOND for a current copy or PRIMARY>SECOND, the next node, and an order.
func (w *world) has(name, want string) {
	w.Helper()
	m, link := w.mirror(name), ">"
	if m.Current {
		link = "="
	}
	got := strings.TrimSpace(fmt.Sprint(m.Primary.Node, link, m.Second.Node, " next:", m.Next, " ", m.Order))
	if volume.InDoubt(w.snap, m) {
		got = "in doubt"
	}
	if got != want {
		w.Fatalf("%s is %q, want %q", name, got, want)
	}
}

// tells checks the first problem; without words, that there is none.
func (w *world) tells(words ...string) {
	w.Helper()
	all := problems(w.snap, w.now)
	if len(all) > 0 != (len(words) > 0) {
		w.Fatalf("the problems are %+v, want %q", all, words)
	}
	for _, word := range words {
		if !strings.Contains(fmt.Sprint(all[0].Code, all[0].Why, all[0].Do), word) {
			w.Fatalf("%+v lacks %q", all[0], word)
		}
	}
}

func (w *world) homeIs(name string, want api.NodeID) {
	w.Helper()
	home := volume.Read(w.snap).Home(name, volume.TaskOf(w.snap.Services["db"], 1, ""), nil)
	if home == nil || len(home.Nodes) != 1 || home.Nodes[0] != want {
		w.Fatalf("the home of %s is %+v, want %s", name, home, want)
	}
}
