package swarmapi

import (
	"fmt"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/change"
)

var ofBlog = map[string]string{dockerview.StackLabel: "blog"}

// config sends a change of the config blog_site, based on its present version.
func (o *objects) config(action api.DockerAction, ref, data string, labels map[string]string) string {
	req := api.DockerChange{Kind: api.KindConfig, Action: action, Object: ref}
	if f, err := findFile(o.Snapshot(), api.ClassConfig, ref); err == nil {
		req.Version = f.Meta.Modified
	}
	return o.request(req, swarm.ConfigSpec{Annotations: swarm.Annotations{Name: "blog_site", Labels: labels}, Data: []byte(data)})
}

// configs returns the list of configs: ID, data and stack.
func (o *objects) configs() (shown []string) {
	list, err := files{class: api.ClassConfig}.list(o.Snapshot(), filtered(""))
	if err != nil {
		o.t.Fatal(err)
	}
	for _, c := range list {
		shown = append(shown, fmt.Sprintf("%s %s %s", c.ID, c.Spec.Data, c.Spec.Labels[dockerview.StackLabel]))
	}
	return shown
}

// deployBlog deploys a service with the config blog_site, as `orch deploy` does.
func (o *objects) deployBlog(data string) {
	task := api.TaskSpec{Image: "web", Files: []api.FileRef{{Class: api.ClassConfig, Name: "blog_site", Target: "/site"}}}
	o.must(change.Deploy{DeployRequest: &api.DeployRequest{
		Stack: "blog", Services: []api.ServiceSpec{{Name: "blog_web", Mode: api.ModeReplicated, Task: task}},
		Files: []api.FileSpec{{Class: api.ClassConfig, Name: "blog_site", Data: []byte(data)}},
	}})
}

func TestSecretIsShownWithoutData(t *testing.T) {
	o := newObjects(t)
	spec := swarm.SecretSpec{Annotations: swarm.Annotations{Name: "key", Labels: map[string]string{"a": "b"}}, Data: []byte("hush")}
	o.request(api.DockerChange{Kind: api.KindSecret, Action: api.DockerCreate}, spec)
	o.put(api.Change{File: &api.File{ID: "hidden", Class: api.ClassCertificate, Name: "key"}})
	list, _ := files{class: api.ClassSecret}.list(o.Snapshot(), filtered(`{"name":["k"],"names":["key"],"label":["a=b"]}`))
	expect(t, "the list", list, []*swarm.Config{{
		ID: "id1", Meta: swarm.Meta{Version: swarm.Version{Index: 2}, CreatedAt: editTime, UpdatedAt: editTime}, Spec: swarm.ConfigSpec{Annotations: spec.Annotations},
	}})
	expect(t, "a hidden file", o.request(api.DockerChange{Kind: api.KindSecret, Action: api.DockerRemove, Object: "hidden"}, nil), "not-found: secret hidden not found")
	expect(t, "an old version", o.request(api.DockerChange{Kind: api.KindSecret, Action: api.DockerUpdate, Object: "key", Version: 1}, spec),
		"internal: the request is based on version 1, and the present one is 2: update out of sequence")
	spec.Driver = &swarm.Driver{Name: "vault"}
	expect(t, "a driver", o.request(api.DockerChange{Kind: api.KindSecret, Action: api.DockerCreate}, spec), "invalid: secret key: orch does not support Driver: give the data itself")
}

func TestConfigOutsideOfStacks(t *testing.T) {
	o := newObjects(t)
	expect(t, "without data", o.config(api.DockerCreate, "", "", nil), "invalid: config blog_site: the data must be larger than 0 bytes")
	expect(t, "creation", o.config(api.DockerCreate, "", "one", nil), "id1")
	expect(t, "second creation", o.config(api.DockerCreate, "", "one", nil), "conflict: config blog_site already exists")
	expect(t, "new labels", o.config(api.DockerUpdate, "id1", "", map[string]string{"a": "b"}), "id1")
	expect(t, "new data", o.config(api.DockerUpdate, "id1", "two", ofBlog),
		"invalid: config blog_site: only updates to Labels are allowed: create another config for the new data")
	expect(t, "configs", o.configs(), []string{"id1 one "})
}

func TestConfigPassesBetweenTheCommands(t *testing.T) {
	o := newObjects(t)
	o.config(api.DockerCreate, "", "one", ofBlog)
	expect(t, "before its service exists", o.configs(), []string{"id1 one blog"})
	o.deployBlog("one")
	expect(t, "after `orch deploy`", o.configs(), []string{"id1 one blog"})
	o.deployBlog("two")
	expect(t, "with two versions", o.configs(), []string{"id3 two blog"})
	o.deployBlog("one")
	expect(t, "back at the first version", o.configs(), []string{"id1 one blog"})

	expect(t, "the same data", o.config(api.DockerUpdate, "blog_site", "one", ofBlog), "id1")
	expect(t, "new data", o.config(api.DockerUpdate, "id1", "three", ofBlog), "id4")
	expect(t, "before the service has the new data", o.configs(), []string{"id4 three blog"})
	expect(t, "removal in use, by the old ID", o.config(api.DockerRemove, "id1", "", nil), "invalid: config 'blog_site' is in use by the following service: blog_web")

	o.must(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"blog"}}})
	expect(t, "files after `orch stack rm`", o.Snapshot().Files, nil)
}

func TestConfigOfAMigratedStack(t *testing.T) {
	o := newObjects(t)
	o.config(api.DockerCreate, "", "one", map[string]string{change.LabelFormerStack: "blog"})
	expect(t, "configs", o.configs(), []string{"id1 one blog"})
	expect(t, "new data", o.config(api.DockerUpdate, "id1", "two", ofBlog), "id2")
}

func TestConfigOutlivesItsService(t *testing.T) {
	o := newObjects(t)
	o.deployBlog("one")
	web := o.Snapshot().ServiceByName("blog_web")
	o.put(append(keepFiles(o.Snapshot(), web), api.Change{Service: web, Delete: true})...)
	o.must(change.Func(func(*change.Plan) error { return nil }))
	expect(t, "after the service's removal", o.configs(), []string{"id1 one blog"})

	o.put(api.Change{Task: &api.Task{ID: "t1", Spec: web.Spec.Task, Status: api.TaskStatus{State: api.TaskRunning}}})
	expect(t, "removal while a task runs", o.config(api.DockerRemove, "id1", "", nil), "id1")
	expect(t, "creation under the same name", o.config(api.DockerCreate, "", "two", ofBlog), "id3")
}
