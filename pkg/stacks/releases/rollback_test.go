package releases

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

func TestRollback(t *testing.T) {
	c := newCluster(t)
	release := func(n int, more ...api.ServiceSpec) {
		web := service("web", "web:latest")
		web.Task.Pin.ID = fmt.Sprint("sha256:", n)
		d := deploy(append([]api.ServiceSpec{web, service("migrate", fmt.Sprint("job:", n))}, more...)...)
		d = withFile(withFile(d, api.ClassSecret, "key", fmt.Sprint("key ", n)), api.ClassConfig, "conf", fmt.Sprint("conf ", n))
		c.do(withFile(d, api.ClassSecret, "steady", "the same"))
	}
	release(1, service("old", "old:1"))
	release(2)
	release(3)
	release(4, service("new", "new:1"))
	equal(t, "versions in lists", 3, len(c.snap().FilesByName(api.ClassSecret)))
	plan := c.rollBack(1)
	equal(t, "objects", []api.PlannedObject{
		{Kind: "stack", Name: "shop", Action: api.ActionGoesBack, Fields: []api.FieldChange{{Field: "release", From: "4", To: "1"}}},
		{Kind: "secret", Name: "key", Action: api.ActionGoesBack},
		{Kind: "config", Name: "conf", Action: api.ActionGoesBack},
		{Kind: "job", Name: "shop_migrate", Action: api.ActionRuns},
	}, plan.Objects)
	equal(t, "warnings", []string{"service shop_new is removed, because release 1 does not have it; its named volumes stay", keyGoesBack}, plan.Warnings)
	equal(t, "files", []string{"key 1", "conf 1", "the same"}, c.contents("shop_web"))
	var services []string
	for _, svc := range find.Services(c.snap(), "shop") {
		services = append(services, svc.Spec.Task.Image+svc.Spec.Task.Pin.ID)
	}
	equal(t, "services", []string{"job:1", "old:1", "web:latestsha256:1"}, services)
	equal(t, "state of the update", api.RollbackComplete, c.snap().ServiceByName("shop_web").Update.State)
	equal(t, "last release", "5 job:1 old:1 web:latest to 1: succeeded", c.history()[4])
}

// Docker's API gives a secret or config its stack only as a label, and sends it before the service.
func TestRollbackOfDockersFiles(t *testing.T) {
	c := newCluster(t)
	for _, data := range []string{"one", "two", "three", "four"} {
		d := withFile(withFile(deploy(service("web", "web:"+data)), api.ClassSecret, "key", data), api.ClassConfig, "conf", data)
		for i, spec := range d.Files {
			if old := c.snap().FileByName(spec.Class, spec.Name); old != nil {
				replaced := *old
				replaced.Stack = "shop"
				c.commit(api.Change{File: &replaced})
			}
			spec.Labels, d.Files[i].External = map[string]string{"com.docker.stack.namespace": "shop"}, true
			c.commit(api.Change{File: change.NewFile(spec, "", c.newID, c.now)})
		}
		c.do(d)
	}
	equal(t, "warnings", []string{keyGoesBack}, c.rollBack(1).Warnings)
	equal(t, "files", []string{"one", "one"}, c.contents("shop_web"))
	equal(t, "warnings", []string{keyGoesBack}, c.rollBack(4).Warnings)
	equal(t, "files", []string{"four", "four"}, c.contents("shop_web"))
}

func TestDefaultTarget(t *testing.T) {
	c := newCluster(t)
	for _, image := range []string{"web:1", "web:2", "bad", "web:4"} {
		c.do(deploy(service("web", image)))
	}
	c.rollBack(0)
	c.rollBack(0)
	equal(t, "rollbacks", []string{"5 web:2 to 2: succeeded", "6 web:1 to 1: succeeded"}, c.history()[4:])
	_, err := planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop"})
	equal(t, "error", "stack shop is at the state of release 1, and has no successful release before it: choose one with --to (see `orch stack history shop`)", fmt.Sprint(err))
}

// CI has another login at each deploy.
func TestRollbackAfterANewLogin(t *testing.T) {
	c := newCluster(t)
	for i, image := range []string{"web:1", "web:2", "web:2"} {
		web := service("web", image)
		web.Task.RegistryAuth = &api.RegistryAuth{Password: fmt.Sprint(i)}
		c.do(deploy(web))
	}
	c.rollBack(0)
	equal(t, "history", []string{"1 web:1: succeeded", "2 web:2: succeeded", "3 web:1 to 1: succeeded"}, c.history())
}

// The failed release has been reverted by a deploy of the old file.
func TestRollbackSkipsThePresentState(t *testing.T) {
	c := newCluster(t)
	for _, image := range []string{"web:1", "web:2", "bad", "web:2"} {
		c.do(deploy(service("web", image)))
	}
	c.rollBack(0)
	equal(t, "image", "web:1", c.snap().ServiceByName("shop_web").Spec.Task.Image)
}

// The same if `docker stack deploy` has deployed the present file again.
func TestRollbackSkipsTheOtherCommand(t *testing.T) {
	c := newCluster(t)
	c.do(withFile(deploy(service("web", "web:1")), api.ClassSecret, "key", "one"))
	c.do(withFile(deploy(service("web", "web:2")), api.ClassSecret, "key", "one"))
	again := withFile(deploy(service("web", "web:2")), api.ClassSecret, "key", "one")
	again.Services[0].Labels, again.Services[0].Rollback.Delay = map[string]string{"com.docker.stack.image": "web:2"}, time.Second
	again.Files[0].Labels = map[string]string{"com.docker.stack.namespace": "shop"}
	c.do(again)
	c.rollBack(0)
	equal(t, "image", "web:1", c.snap().ServiceByName("shop_web").Spec.Task.Image)
}

// The same with a job. It has no previous spec, so its old config comes back under a new ID.
func TestRollbackSkipsEqualConfigs(t *testing.T) {
	c := newCluster(t)
	for _, conf := range []string{"one", "two", "bad", "two"} {
		job := service("migrate", "job:1")
		if job.Restart.Condition = api.RestartNone; conf == "bad" {
			job.Task.Image = "bad"
		}
		c.do(withFile(deploy(job), api.ClassConfig, "conf", conf))
	}
	c.rollBack(0)
	equal(t, "files", []string{"one"}, c.contents("shop_migrate"))
}

// A rollback keeps a scale that was set by hand. If nothing else differs, the next rollback still goes further back.
func TestRollbackThatChangesNothing(t *testing.T) {
	c := newCluster(t)
	for _, image := range []string{"web:1", "web:2", "bad", "web:2"} {
		d := deploy(service("web", image))
		d.KeepReplicas = []string{"shop_web"}
		if c.do(d); image == "bad" {
			c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 3}}})
		}
	}
	c.rollBack(0)
	c.rollBack(2) // the stack is there already
	c.rollBack(0)
	c.rollBack(6)
	equal(t, "rollbacks", []string{"5 to 2: succeeded", "6 web:1 to 1: succeeded"}, c.history()[4:])
}

func TestRemovedSecret(t *testing.T) {
	c := newCluster(t)
	c.do(withFile(deploy(service("web", "web:1")), api.ClassSecret, "key", "hunter22"))
	c.do(withFile(deploy(service("web", "web:2")), api.ClassSecret, "key", "swordfish"))
	c.do(deploy(service("web", "web:3")))
	equal(t, "the older version is kept", false, c.stores("hunter22"))
	c.do(deploy(service("web", "web:4"))) // the service's previous spec has had the last version
	equal(t, "the last version is kept", false, c.stores("swordfish"))
	_, err := planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop", To: 1})
	equal(t, "error", "release 1 needs the secret key, which was removed: create it again with `orch secret create key FILE`", fmt.Sprint(err))

	c.commit(api.Change{File: change.NewFile(api.FileSpec{Class: api.ClassSecret, Name: "key", Data: []byte("anew")}, "", c.newID, c.now)})
	equal(t, "warnings", []string{"secret key keeps today's content: the history does not have its content of release 1"}, c.rollBack(1).Warnings)
	equal(t, "files", []string{"anew"}, c.contents("shop_web"))
}

// The rollback of one service gives the same advice, and it works.
func TestRemovedSecretOfAService(t *testing.T) {
	c := newCluster(t)
	create := func(content string) {
		c.commit(api.Change{File: change.NewFile(api.FileSpec{Class: api.ClassSecret, Name: "key", Data: []byte(content)}, "", c.newID, c.now)})
	}
	create("first")
	d := withFile(deploy(service("web", "web:1")), api.ClassSecret, "key", "")
	d.Files[0].External, d.Files[0].Data = true, nil
	c.do(d)
	c.do(deploy(service("web", "web:2")))
	c.commit(api.DeleteFile(c.snap().FileByName(api.ClassSecret, "key")))
	back := change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerRollback}}
	_, err := c.plan(back)
	equal(t, "error", "service shop_web needs the secret key, which was removed: create it again with `orch secret create key FILE`", fmt.Sprint(err))

	create("anew")
	equal(t, "warnings", []string{"secret key has today's content: the earlier one was removed"}, c.do(back).Consequences().Warnings)
	equal(t, "files", []string{"anew"}, c.contents("shop_web"))
}

func TestRemovedNetwork(t *testing.T) {
	c := newCluster(t)
	c.do(change.CreateNetwork{Spec: api.NetworkSpec{Name: "shared"}})
	d := deploy(service("web", "web:1"))
	d.Networks, d.Services[0].Networks = []api.NetworkSpec{{Name: "shared", External: true}}, []string{"shared"}
	c.do(d)
	c.do(deploy(service("web", "web:2")))
	c.commit(api.Change{Network: c.snap().NetworkByName("shared"), Delete: true})
	_, err := planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop"})
	equal(t, "error", "release 1 needs the network shared, which was removed: create it again with `orch network create shared`", fmt.Sprint(err))
}

func TestRollbackKeepsScaleAndCredentials(t *testing.T) {
	c := newCluster(t)
	for _, password := range []string{"expired", "valid"} {
		web := service("web", "registry.example/web:"+password[:1])
		web.Task.RegistryAuth = &api.RegistryAuth{Password: password}
		c.do(deploy(web))
	}
	c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 3}}})
	c.rollBack(1)
	want := service("web", "registry.example/web:e")
	want.Replicas, want.Task.RegistryAuth = 3, &api.RegistryAuth{Password: "valid"}
	equal(t, "spec", want, c.snap().ServiceByName("shop_web").Spec)
}

// A rollback must not undo a password that arrives while the nodes are asked.
func TestRollbackMeetsDeploy(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "web:1")))
	c.do(deploy(service("web", "web:2")))
	back := must(planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop"}))
	c.start(deploy(service("web", "web:3")))
	_, err := c.plan(back.Deploy)
	equal(t, "error", "stack shop was changed at the same time: nothing was done; try again", fmt.Sprint(err))
}

func TestRoutesKeepProtection(t *testing.T) {
	type release = []api.ServiceSpec
	type routes = map[string][]api.HTTPRoute
	office := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	open, closed := api.HTTPRoute{Host: "a.example", Port: 80}, api.HTTPRoute{Host: "a.example", Port: 80, Allow: office}
	admin := api.HTTPRoute{Host: "a.example", Path: "/admin", Port: 80, Allow: office}
	locked, inner := api.HTTPRoute{Host: "a.example", Port: 80, Auth: "users"}, api.HTTPRoute{Host: "a.example", Path: "/api", Port: 80}
	on := func(port uint16, r api.HTTPRoute) api.HTTPRoute { r.Port = port; return r }
	web := func(routes ...api.HTTPRoute) api.ServiceSpec { return service("web", "web:1", routes...) }
	app := func(routes ...api.HTTPRoute) api.ServiceSpec { return service("app", "app:1", routes...) }
	for name, tc := range map[string]struct {
		releases []release
		want     routes
		warning  string
	}{
		"protected since":             {releases: []release{{web(open)}, {web(on(81, closed))}}, want: routes{"shop_web": {closed}}},
		"protected path added":        {releases: []release{{web(open)}, {web(open, admin)}}, want: routes{"shop_web": {open, admin}}},
		"path of an added service":    {releases: []release{{web(open)}, {web(open), app(on(81, admin))}}, want: routes{"shop_web": {admin, open}}},
		"renamed and protected":       {releases: []release{{web(open)}, {app(closed)}}, want: routes{"shop_web": {closed}}},
		"route lost":                  {releases: []release{{web(open)}, {web()}}, want: routes{"shop_web": {open}}},
		"protected, then removed":     {releases: []release{{web(open)}, {web(closed)}, {app()}}, want: routes{"shop_web": {closed}}},
		"path added, then removed":    {releases: []release{{web(open)}, {web(open, admin)}, {app()}}, want: routes{"shop_web": {open, admin}}},
		"open route of added service": {releases: []release{{web(open)}, {web(open), app(inner)}}, want: routes{"shop_web": {open}}},
		"password removed": {releases: []release{{web(open)}, {web(locked)}, {app()}},
			warning: "the route a.example does not return: the secret users was removed"},
		"below a protected route": {releases: []release{{web(open), app(inner)}, {web(closed), app()}}, want: routes{"shop_web": {closed}},
			warning: "the route a.example/api does not return: it would bypass the protection of a.example"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			for _, services := range tc.releases {
				d := deploy(services...)
				if len(services[0].RouteSecrets()) > 0 {
					d.Files = []api.FileSpec{{Class: api.ClassSecret, Name: "users", Data: []byte("a:b")}}
				}
				c.do(d)
			}
			back := must(planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop", To: 1}))
			c.do(back.Deploy)
			got, warnings := routes{}, []string(nil)
			for _, svc := range c.snap().Services {
				if len(svc.Spec.HTTP) > 0 {
					got[svc.Spec.Name] = svc.Spec.HTTP
				}
			}
			if tc.warning != "" {
				warnings = []string{tc.warning + "; to get it back, deploy a compose file that has it"}
			}
			equal(t, "routes", tc.want, got)
			equal(t, "warnings", warnings, back.warnings)
		})
	}
}

// Routes use the newest version of a secret, so an old version must not become the newest.
func TestPasswordsStay(t *testing.T) {
	c := newCluster(t)
	for _, users := range []string{"alice, mallory", "alice, bob", "alice"} {
		c.do(withFile(deploy(service("web", "web:1", api.HTTPRoute{Host: "a.example", Auth: "users"})), api.ClassSecret, "users", users))
	}
	equal(t, "warnings", []string{"secret users keeps today's content, because a route uses it"}, c.rollBack(1).Warnings)
	equal(t, "passwords", "alice", string(c.snap().FileByName(api.ClassSecret, "users").Data))
}

func TestGoneImage(t *testing.T) {
	r := &api.Release{Number: 2, Images: []api.ReleaseImage{
		{Service: "shop_db", Image: "db:1", Pin: api.ImagePin{ID: "here"}}, {Service: "shop_web", Image: "web:1", Pin: api.ImagePin{ID: "gone"}},
	}}
	equal(t, "error", "release 2 needs the image web:1 of shop_web as it was then, which is on no ready node and from no registry: build it again, and deploy it",
		fmt.Sprint(imageIDs{"here": false, "gone": true}.check(r)))
}
