package mirrors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/wait"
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

// imageDesk is a leader's supplier, and the engine of the second copy's node.
type imageDesk struct {
	*world
	changes wait.Signal

	mu       sync.Mutex
	has      map[string]bool // by ID or digest
	registry bool            // it is on
	holder   bool            // another node has the image
	trusted  bool            // and its word counts before a pull
	log      []string
}

func newImageDesk(t *testing.T, pin api.ImagePin, prepare func(*imageDesk)) *imageDesk {
	d := &imageDesk{world: newWorld(t, "data"), has: map[string]bool{}}
	d.stopTask()
	d.editTaskSpec("db", func(s *api.TaskSpec) { s.Image, s.Pin, s.RegistryAuth = "db", pin, &api.RegistryAuth{Token: "secret"} })
	prepare(d)
	node := ImagesConfig{Engine: d, ImagesOf: func(*api.Node) api.ImageContent { return nil }}
	s := &supplier{changed: d.changes.Changed, sources: d.sources}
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
	s.fetch = func(ctx context.Context, _ *api.Node, req *fetchRequest) (*fetchResponse, error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if req.Auth != nil && !req.Pull {
			t.Error("the node has got credentials without a pull")
		}
		return node.fetch(ctx, req)
	}
	go s.run(t.Context())
	return d
}

func (d *imageDesk) sources(_ context.Context, _ *api.Node, _ *api.TaskSpec, pullFailed bool) *api.ImageSources {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.holder || !d.trusted && !pullFailed {
		return &api.ImageSources{}
	}
	return &api.ImageSources{Nodes: []api.Node{{Hostname: "a"}}, ID: "id"}
}

func (d *imageDesk) EnsureSandboxImage(context.Context) error { return nil }

func (d *imageDesk) FindImage(_ context.Context, spec *api.TaskSpec) error {
	if d.has[spec.Pin.ID] || d.has[spec.Pin.Digest] {
		return nil
	}
	return api.ErrImageNotHere
}

func (d *imageDesk) EnsureImage(_ context.Context, spec *api.TaskSpec) error {
	d.log = append(d.log, "pull with "+spec.RegistryAuth.Token)
	if !d.registry {
		return errors.New("the registry is off")
	}
	d.has[spec.Pin.Digest] = true
	return nil
}

func (d *imageDesk) ImportImage(_ context.Context, id, name string, _ api.ImageContent, _ func(done, total int64)) error {
	d.log = append(d.log, fmt.Sprintf("copy as %q", name))
	d.has[id] = true
	return nil
}

func (d *imageDesk) RecordDigest(_ context.Context, spec *api.TaskSpec, _ string) error {
	d.has[spec.Pin.Digest] = true
	return nil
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

func TestSecondGetsItsImage(t *testing.T) {
	built, pulled := api.ImagePin{ID: "id"}, api.ImagePin{Digest: "digest"}
	for name, c := range map[string]struct {
		pin     api.ImagePin
		prepare func(*imageDesk)
		want    []string
	}{
		"it has it":           {pulled, func(d *imageDesk) { d.has["digest"] = true }, nil},
		"built":               {built, func(d *imageDesk) { d.holder = true }, []string{`copy as "db"`}},
		"from a trusted node": {pulled, func(d *imageDesk) { d.registry, d.holder, d.trusted = true, true, true }, []string{`copy as ""`}},
		"from the registry":   {pulled, func(d *imageDesk) { d.registry, d.holder = true, true }, []string{"pull with secret"}},
		"the registry is off": {pulled, func(d *imageDesk) { d.holder = true }, []string{"pull with secret", `copy as ""`}},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newImageDesk(t, c.pin, c.prepare)
			d.after(time.Hour, func() {
				if diff := cmp.Diff(c.want, d.log); diff != "" {
					t.Errorf("%s (-want +got):\n%s", name, diff)
				}
			})
		})
	}
}

func TestImageThatCannotBeHad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newImageDesk(t, api.ImagePin{Digest: "digest"}, func(*imageDesk) {})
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
