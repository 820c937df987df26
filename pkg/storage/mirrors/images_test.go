package mirrors

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

// editTaskSpec changes the task spec of a service, which it adds if necessary.
func (w *world) editTaskSpec(name string, edit func(*api.TaskSpec)) {
	next := api.Service{ID: api.ServiceID(name), Spec: api.ServiceSpec{Name: name, Mode: api.ModeReplicated, Replicas: 1}}
	if old := w.snap.Services[next.ID]; old != nil {
		next = *old
	}
	edit(&next.Spec.Task)
	w.commit([]api.Change{{Service: &next}}, nil)
}

func TestWantedImages(t *testing.T) {
	w := newWorld(t, "data")
	wants := func(want ...string) {
		t.Helper()
		var got []string
		for _, image := range wantedImages(w.snap) {
			got = append(got, fmt.Sprintf("%s %s old:%v login:%v", image.node.ID, image.spec.Image, image.isOld, image.spec.RegistryAuth != nil))
		}
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("(-want +got):\n%s", diff)
		}
	}
	editNode := func(id api.NodeID, edit func(*api.Node)) {
		next := *w.snap.Nodes[id]
		edit(&next)
		w.commit([]api.Change{{Node: &next}}, nil)
	}
	task := *w.snap.Tasks["task"]
	task.Spec.Image = "db:1"
	w.commit([]api.Change{{Task: &task}}, nil)
	w.editTaskSpec("db", func(s *api.TaskSpec) { s.Image = "db:1" })
	w.editTaskSpec("web", func(s *api.TaskSpec) { s.Image = "web:1" })
	wants("b db:1 old:false login:false")

	w.editTaskSpec("db", func(s *api.TaskSpec) {
		s.Image, s.RegistryAuth = "r.example/db:2", &api.RegistryAuth{Token: "t"}
		s.Hooks = &api.Hooks{PreStart: []api.InitContainer{{}, {Image: "r.example/init"}, {Image: "public"}}}
	})
	w.editTaskSpec("vpn", func(s *api.TaskSpec) { s.Image, s.NetworkMode = "vpn", "service:db" })
	wants("b db:1 old:true login:false", "b public old:false login:false", "b r.example/db:2 old:false login:true",
		"b r.example/init old:false login:true", "b vpn old:false login:false")

	w.stopTask()
	w.editTaskSpec("db", func(s *api.TaskSpec) { s.Image, s.Hooks, s.RegistryAuth = "vpn", nil, nil })
	m := w.mirror("data")
	m.Next = "c"
	w.commit(api.Mirrors.Put(w.snap, "data", m))
	wants("b vpn old:false login:false", "c vpn old:false login:false")
	editNode("b", down)
	editNode("c", func(n *api.Node) { n.Info.EngineSilent = true })
	wants()
}

// imageDesk is a leader's supplier, and the images of the second copy's node.
type imageDesk struct {
	*world
	changes wait.Signal

	mu       sync.Mutex
	has      map[string]bool // by ID or digest
	registry bool            // it is on
	holder   bool            // another node has the image
}

func newImageDesk(t *testing.T, pin api.ImagePin) *imageDesk {
	d := &imageDesk{world: newWorld(t, "data"), has: map[string]bool{}}
	d.stopTask()
	d.editTaskSpec("db", func(s *api.TaskSpec) { s.Image, s.Pin = "db", pin })
	s := &supplier{changed: d.changes.Changed, deliver: d.deliver}
	s.snapshot = func() *api.Snapshot {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.snap
	}
	s.commit = func(_ context.Context, plan func(*api.Snapshot) ([]api.Change, error)) (api.Index, error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.commit(plan(d.snap))
		return 0, nil
	}
	go s.run(t.Context())
	return d
}

func (d *imageDesk) deliver(_ context.Context, _ *api.Node, image feature.FetchImage) (lacks string, _ error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := image.Pin.Keys()[0]
	if d.has[key] = d.has[key] || d.registry || d.holder; !d.has[key] {
		return "the registry is off", nil
	}
	return "", nil
}

// after lets time pass, and calls look while the supplier rests.
func (d *imageDesk) after(pause time.Duration, look func()) {
	time.Sleep(pause)
	synctest.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	look()
	d.changes.Wake()
}

func TestImageThatCannotBeHad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newImageDesk(t, api.ImagePin{Digest: "digest"})
		tells := func(want string) {
			t.Helper()
			var got []string
			for _, p := range imageProblems(d.snap, d.now) {
				got = append(got, p.Name+": "+p.Why)
			}
			if strings.Join(got, "\n") != want {
				t.Errorf("the problems are %q, want %q", got, want)
			}
		}
		const problem = "data: db cannot fail over to b, which cannot get the image db: the registry is off"
		d.after(3*time.Second, func() { tells("") })
		d.after(time.Hour, func() {
			tells(problem)
			d.registry = true
		})
		d.after(time.Minute, func() {
			tells("")
			d.has, d.registry = map[string]bool{}, false // docker image prune -a
		})
		d.after(2*time.Minute, func() {
			tells(problem)
			d.editTaskSpec("db", func(s *api.TaskSpec) { s.Pin = api.ImagePin{ID: "id"} })
			d.holder = true
			tells("")
			changes, _ := forgetImageFaults(d.snap, d.now, nil)
			d.commit(changes, nil)
		})
		d.after(2*time.Second, func() {
			if faults := imageFaults.Encoded(d.snap); !d.has["id"] || len(faults) > 0 {
				t.Errorf("after an update, the node has %v, with the faults %v", d.has, faults)
			}
		})
	})
}
