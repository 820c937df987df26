package control

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A deploy brings back an older image only if a user has given it the name, and says so.
func TestOlderImage(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	manager := g.leader(t)
	newer := &api.ImageStatus{Present: true, ID: "sha256:2", Created: "2026-01-02T00:00:00Z"}
	older := api.ImageStatus{Present: true, ID: "sha256:1", Created: "2026-01-01T00:00:00Z"}
	byUser := older
	byUser.ByUser = true
	for _, tt := range []struct {
		name            string
		named, untagged *api.ImageStatus
		want, warning   string
	}{
		{"the first deploy", newer, nil, "sha256:2", ""},
		{"named before an upgrade", &older, newer, "sha256:2", ""},
		{"named by a user", &byUser, newer, "sha256:1", "image i:1: the one on m0 replaces a newer one"},
	} {
		manager.image.Store(tt.named)
		manager.untagged.Store(tt.untagged)
		res, err := manager.Services.Deploy(onSocket(deadline(t)), &api.DeployRequest{Stack: "blog", Resolve: api.ResolveAlways, Services: []api.ServiceSpec{spec("blog_web")}})
		if err != nil {
			t.Fatal(err)
		}
		if pin := manager.Replica.Snapshot().ServiceByName("blog_web").Spec.Task.Pin; pin.ID != tt.want || strings.Join(res.Warnings, "\n") != tt.warning {
			t.Errorf("%s: pinned to %+v, warnings %q", tt.name, pin, res.Warnings)
		}
	}
}

// containerd's image store gives a digest to a loaded image. A pin with that digest would promise that a registry has the image.
func TestUnprovenDigest(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	manager := g.leader(t)
	manager.image.Store(&api.ImageStatus{Present: true, ByUser: true, ID: "sha256:2", Digest: "sha256:1", Digests: []string{"sha256:1"}, Unproven: true})
	loaded, pulled := api.ImagePin{ID: "sha256:2"}, api.ImagePin{ID: "sha256:2", Digest: "sha256:1"}
	for _, tt := range []struct {
		stack      string
		resolve    api.Resolve
		inRegistry bool
		want       api.ImagePin
	}{
		{"loaded", api.ResolveAlways, false, loaded},
		{"loaded", api.ResolveAlways, false, loaded},
		{"new", api.ResolveChanged, false, loaded},
		{"pulled", api.ResolveChanged, true, pulled},
		{"pushed", api.ResolveAlways, true, pulled},
	} {
		manager.registry.Store(tt.inRegistry)
		name := tt.stack + "_web"
		res, err := manager.Services.Deploy(onSocket(deadline(t)), &api.DeployRequest{Stack: tt.stack, Resolve: tt.resolve, Services: []api.ServiceSpec{spec(name)}})
		if err != nil {
			t.Fatal(err)
		}
		if pin := manager.Replica.Snapshot().ServiceByName(name).Spec.Task.Pin; pin != tt.want || len(res.Warnings) > 0 {
			t.Errorf("%s: pinned to %+v, warnings %q", tt.stack, pin, res.Warnings)
		}
	}
}

// A deploy does not pass over the image that a user has built on a slow machine. It warns if that machine gives no answer.
func TestSlowImageLookup(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	manager := g.leader(t)
	for _, tt := range []struct {
		lookup               time.Duration
		built, want, warning string
	}{
		{0, "sha256:1", "sha256:1", ""},
		{-1, "sha256:2", "sha256:1", "image i:1: m0 may have another one, but it did not answer: "},
		{9 * time.Second, "sha256:3", "sha256:3", ""},
	} {
		manager.lookup.Store(int64(tt.lookup))
		manager.image.Store(&api.ImageStatus{Present: true, ByUser: true, ID: tt.built})
		res, err := manager.Services.Deploy(onSocket(t.Context()), &api.DeployRequest{Stack: "blog", Resolve: api.ResolveAlways, Services: []api.ServiceSpec{spec("blog_web")}})
		if err != nil {
			t.Fatal(err)
		}
		warning, _, _ := strings.Cut(strings.Join(res.Warnings, "\n"), "the engine is busy")
		if pin := manager.Replica.Snapshot().ServiceByName("blog_web").Spec.Task.Pin; pin.ID != tt.want || warning != tt.warning {
			t.Errorf("after %v: pinned to %+v, warnings %q", tt.lookup, pin, res.Warnings)
		}
	}
}

// Only managers see a registry's credentials, if one reaches the registry. Otherwise the
// workers that may run a task with the image see them, too.
func TestWhoSeesCredentials(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	manager, runs, other := g.leader(t), g.start(t, api.RoleWorker), g.start(t, api.RoleWorker)
	g.setManagers(g.managers[:1])
	g.addWorker(t, runs)
	g.addWorker(t, other)
	for i, tt := range []struct {
		name    string
		reaches *peer
		shown   int64 // times that the suitable worker saw credentials
	}{
		{"a manager reaches the registry", manager, 0},
		{"a suitable worker does", runs, 1},
		{"an unsuitable worker does", other, 1},
	} {
		for _, p := range []*peer{manager, runs, other} {
			p.registry.Store(p == tt.reaches)
			p.shown.Store(0)
		}
		web := spec(fmt.Sprintf("blog_web%d", i))
		web.Task.Image = fmt.Sprintf("i:%d", i) // otherwise the image of the first one is used
		web.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: runs.node.Hostname}}
		web.Task.RegistryAuth = &api.RegistryAuth{Username: "u", Password: "p"}
		req := &api.DeployRequest{Stack: "blog", Resolve: api.ResolveAlways, Services: []api.ServiceSpec{web}}
		if _, err := manager.Services.Deploy(onSocket(deadline(t)), req); (err == nil) != (tt.reaches != other) {
			t.Errorf("%s: %v", tt.name, err)
		}
		if manager.shown.Load() != 1 || runs.shown.Load() != tt.shown || other.shown.Load() != 0 {
			t.Errorf("%s: shown %d times to the manager, %d to the worker that runs it, %d to the other", tt.name, manager.shown.Load(), runs.shown.Load(), other.shown.Load())
		}
	}
}

// A service's credentials are reused for the same registry, and never sent to another.
func TestCredentialsOfOneRegistry(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	manager, ctx := g.leader(t), onSocket(deadline(t))
	manager.registry.Store(true)
	deploy := func(name, image string, auth *api.RegistryAuth) error {
		s := spec(name)
		s.Task.Image, s.Task.RegistryAuth = image, auth
		_, err := manager.Services.Deploy(ctx, &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{s}})
		return err
	}
	update := func(name, image string, auth *api.RegistryAuth) error {
		_, err := manager.Services.Update(ctx, &api.UpdateRequest{Service: name, Image: image, Auth: auth})
		return err
	}
	for how, change := range map[string]func(name, image string, auth *api.RegistryAuth) error{"deploy": deploy, "update": update} {
		for i, tt := range []struct {
			image string
			same  bool
		}{
			{"registry.example.com/app:2", true}, {"other.example.com/app:2", false}, {"registry/app:2", false}, {"app:2", false}, {"docker.io/app:2", false},
		} {
			name := fmt.Sprintf("blog_%s%d", how, i)
			if err := deploy(name, "registry.example.com/app:1", &api.RegistryAuth{Token: "t"}); err != nil {
				t.Fatal(err)
			}
			manager.shown.Store(0)
			if err := change(name, tt.image, nil); err != nil {
				t.Fatal(err)
			}
			shown, kept := manager.shown.Load() > 0, manager.Replica.Snapshot().ServiceByName(name).Spec.Task.RegistryAuth != nil
			if shown != tt.same || kept != tt.same {
				t.Errorf("%s to %s: looked up with them: %t, kept: %t", how, tt.image, shown, kept)
			}
		}
	}
}

// A stored login that has expired does not refuse an update. A login in the request does.
func TestUpdateWithExpiredLogin(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	manager, ctx, web := g.leader(t), onSocket(deadline(t)), spec("blog_web")
	manager.registry.Store(true)
	web.Task.RegistryAuth = &api.RegistryAuth{Token: "t"}
	if _, err := manager.Services.Deploy(ctx, &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{web}}); err != nil {
		t.Fatal(err)
	}
	manager.revoked.Store(true)
	for _, auth := range []*api.RegistryAuth{nil, web.Task.RegistryAuth} {
		manager.shown.Store(0)
		res, err := manager.Services.Update(ctx, &api.UpdateRequest{Service: web.Name, Image: web.Task.Image, Resolve: api.ResolveAlways, Auth: auth})
		if (err != nil) != (auth != nil) || manager.shown.Load() == 0 {
			t.Errorf("login %v, shown %d times: %v", auth, manager.shown.Load(), err)
		}
		if err == nil && !strings.Contains(fmt.Sprint(res.Warnings), "refused") {
			t.Errorf("the stored login is refused, and the warnings are %v", res.Warnings)
		}
	}
	for policy, fails := range map[api.PullPolicy]bool{api.PullAlways: true, api.PullRefresh: false} {
		req := &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec(web.Name)}, Pull: map[string]api.Pull{web.Name: {Policy: policy}}}
		if _, err := manager.Services.Deploy(ctx, req); (err != nil) != fails || strings.Contains(fmt.Sprint(err), "refused") != fails {
			t.Errorf("pull_policy %s with the stored login: %v", policy, err)
		}
	}
}

// A compromised worker cannot choose the image that other nodes run.
func TestWorkerCannotChooseImage(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	manager, worker := g.leader(t), g.start(t, api.RoleWorker)
	g.setManagers(g.managers[:1])
	g.addWorker(t, worker)
	worker.image.Store(&api.ImageStatus{Present: true, ID: "sha256:theirs", Created: "2999-01-01T00:00:00Z"})
	for reaches, want := range map[bool]api.ImagePin{true: {Digest: "sha256:1"}, false: {ID: "sha256:theirs"}} {
		manager.registry.Store(reaches)
		web := spec(fmt.Sprintf("blog_%t", reaches))
		if _, err := manager.Services.Deploy(onSocket(deadline(t)), &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{web}}); err != nil {
			t.Fatal(err)
		}
		if got := manager.Replica.Snapshot().ServiceByName(web.Name).Spec.Task.Pin; got != want {
			t.Errorf("a manager reaches the registry: %t: pinned to %+v, want %+v", reaches, got, want)
		}
	}
}

// A service whose constraints exclude a worker does not run that worker's image, unless the caller names its content.
func TestExcludedWorkerSuppliesNoImage(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	manager, worker := g.leader(t), g.start(t, api.RoleWorker)
	g.setManagers(g.managers[:1])
	g.addWorker(t, worker)
	theirs := &api.ImageStatus{Present: true, ID: "sha256:" + strings.Repeat("a", 64)}
	worker.image.Store(theirs)
	worker.untagged.Store(theirs)
	vault := spec("blog_vault")
	vault.Placement.Constraints = []api.Constraint{{Key: "node.role", Op: api.OpEqual, Value: "manager"}}
	deploy := func(services ...api.ServiceSpec) error {
		_, err := manager.Services.Deploy(onSocket(deadline(t)), &api.DeployRequest{Stack: "blog", Services: services})
		return err
	}
	for _, services := range [][]api.ServiceSpec{{vault}, {spec("blog_web"), vault}} {
		if err := deploy(services...); err == nil || !strings.Contains(err.Error(), "constraints exclude") {
			t.Errorf("a deploy of %d services: %v", len(services), err)
		}
	}
	vault.Task.Pin.ID = theirs.ID
	if err := deploy(vault); err != nil {
		t.Errorf("the caller names the content: %v", err)
	}
}
