package deployers

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// These tests have values that look allowed as they are written, but mean something else where they are used.

func bound(device string) api.Mount {
	return api.Mount{Source: "shop_data", DriverOptions: labels{"type": "none", "o": "bind", "device": device}}
}

func TestGrantedPathIsExact(t *testing.T) {
	grants := []api.Grant{"path=/srv/shop", "path=/etc/localtime:ro", "device=/dev/dri/*", "volume=shared_*"}
	mount := func(m api.Mount) func(draft) { return func(d draft) { d.mount(m) } }
	device := func(source string) func(draft) {
		return func(d draft) { d.options.Devices = []api.Device{{Source: source}} }
	}
	for name, tc := range map[string]struct {
		edit    func(draft)
		allowed bool
	}{
		"volume in the path":          {mount(bound("/srv/shop/")), true},
		"device of the pattern":       {device("/dev/dri/card0"), true},
		"name with two dots":          {mount(api.Mount{Source: "shop_a..b", Subpath: "..data"}), true},
		"volume through a link":       {mount(bound("/srv/shop/link/..")), false},
		"bind through another path":   {mount(api.Mount{Type: api.MountBind, Source: "/etc/new/../../srv/shop"}), false},
		"volume named like a grant":   {mount(bound("/etc/localtime:ro")), false},
		"bind named like a grant":     {mount(api.Mount{Type: api.MountBind, Source: "/etc/localtime:ro"}), false},
		"bind beside the path":        {mount(api.Mount{Type: api.MountBind, Source: "/srv/shop:ro"}), false},
		"device beside the pattern":   {device("/dev/dri/../sda"), false},
		"name that leaves the stack":  {mount(api.Mount{Source: "shop_x/../blog_data"}), false},
		"name that leaves a grant":    {mount(api.Mount{Source: "shared_x/../blog_data"}), false},
		"name with an empty value":    {mount(api.Mount{Source: "shop_x/.{{.Task.ID}}./blog_data"}), false},
		"mirror that leaves its home": {func(d draft) { d.mirror("shop_x/../blog_data") }, false},
		"file server that is a bind":  {mount(api.Mount{DriverOptions: labels{"type": "nfs", "o": "rbind,rshared", "device": "/srv/shop"}}), false},
	} {
		d, j := newDraft(), judgeWith(grants...)
		tc.edit(d)
		j.deploy(d.DeployRequest)
		if err := j.err(); (err == nil) != tc.allowed || (err != nil && api.CodeOf(err) != api.CodeDenied) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// withServers returns a judge for a state in which blog_web asks servers for logins. It shares the network proxy with the
// deployer, and its own server blog_auth is not on that network.
func withServers(grants ...api.Grant) *judge {
	j := judgeWith(append(grants, "network=proxy")...)
	web, auth := *j.snap.Services["blog_web"], specOf("blog_auth")
	web.Spec.Networks = []string{"blog_default", "proxy"}
	for _, server := range []string{"sso.corp.example", "login.corp.example.", "gate12.corp.example", "tasks.keys", "gate.proxy", "blog_auth"} {
		web.Spec.HTTP = append(web.Spec.HTTP, api.HTTPRoute{Host: "blog.example.com", ForwardAuth: &api.ForwardAuth{URL: "http://" + server}})
	}
	web.Spec.HTTP = append(web.Spec.HTTP, api.HTTPRoute{Host: "blog.example.com", ForwardAuth: &api.ForwardAuth{URL: "http://auth"}})
	auth.Alias, auth.Networks = "auth", []string{"blog_default"}
	j.snap = j.snap.With([]api.Change{
		{Service: &web}, {Service: &api.Service{ID: "blog_auth", Stack: "blog", Spec: auth}},
		{Network: &api.Network{ID: "p", Name: "proxy"}}, {Network: &api.Network{ID: "a", Name: "shop_admin"}},
		{Node: &api.Node{ID: "n1", Hostname: "sso"}},
	})
	return j
}

func TestNamesAreJudgedAsTheyResolve(t *testing.T) {
	named := func(hostname, domain string) func(draft) {
		return func(d draft) { d.task.Hostname, d.options.Domainname = hostname, domain }
	}
	alias := func(name string) func(draft) { return func(d draft) { d.spec.Alias = name } }
	for name, tc := range map[string]struct {
		edit  func(draft)
		grant api.Grant // empty: none is needed
	}{
		"free name":                     {named("{{.Service.Name}}-{{.Task.Slot}}.{{.Node.Hostname}}", "corp.example"), ""},
		"short name of another stack":   {alias("auth"), ""},
		"free private host name":        {func(d draft) { d.route(api.HTTPRoute{Host: "shop.corp.example"}) }, ""},
		"host name in two parts":        {named("blog", "example.com"), "host=blog.example.com"},
		"server in two parts":           {named("login", "corp.example"), "service=login.corp.example"},
		"server by a node's name":       {named("{{.Node.Hostname}}.corp.example", ""), "service=sso.corp.example"},
		"server by a later slot":        {named("gate1{{.Task.Slot}}", "corp.example"), "service=gate12.corp.example"},
		"server with a final dot":       {alias("login.corp.example"), "service=login.corp.example"},
		"server with the prefix tasks":  {alias("keys"), "service=keys"},
		"server with its network":       {alias("gate"), "service=gate"},
		"server by its full name":       {alias("blog_auth"), "service=blog_auth"},
		"service with its network":      {alias("web.proxy"), "service=web.proxy"},
		"task of a service":             {alias("blog_web.1"), "service=blog_web.1"},
		"server as a private host name": {func(d draft) { d.route(api.HTTPRoute{Host: "sso.corp.example"}) }, "host=sso.corp.example"},
		"network in other letters":      {func(d draft) { d.Networks = append(d.Networks, api.NetworkSpec{Name: "shop_ADMIN"}) }, "network=shop_ADMIN"},
		"own server in other letters": {func(d draft) {
			d.spec.Alias = "ſecrets.corp.example" // equal to the URL's host for strings.EqualFold, but not in lower case
			d.route(api.HTTPRoute{ForwardAuth: &api.ForwardAuth{URL: "http://secrets.corp.example"}})
		}, "service=secrets.corp.example"},
	} {
		d := newDraft()
		d.spec.Networks, d.Networks = append(d.spec.Networks, "proxy"), append(d.Networks, api.NetworkSpec{Name: "proxy", External: true})
		tc.edit(d)
		j := withServers()
		j.deploy(d.DeployRequest)
		if want := strings.Fields(string(tc.grant)); (j.err() == nil) != (tc.grant == "") || len(j.missing) != len(want) {
			t.Errorf("%s: %v, want the grant %q", name, j.err(), tc.grant)
		}
		j = withServers(tc.grant)
		if j.deploy(d.DeployRequest); j.err() != nil {
			t.Errorf("%s, with the grant %q: %v", name, tc.grant, j.err())
		}
	}
}

func TestImageNameOfAnotherStacksStep(t *testing.T) {
	d, j := newDraft(), judgeWith()
	j.snap.Services["blog_web"].Spec.Task.Hooks = &api.Hooks{PreStart: []api.InitContainer{{Image: "shop-tools:1"}}}
	d.task.Image, d.task.Pin.ID = "shop-tools:1", digest
	if j.deploy(d.DeployRequest); !slices.Equal(j.missing, []api.Grant{"image=shop-tools"}) {
		t.Errorf("needs %q: %v", j.missing, j.err())
	}
}

// An earlier version may have stored such a path, and the leader still replaces the service's tasks.
func TestDoctorNamesAStoredPathThatGoesUp(t *testing.T) {
	snap := state()
	snap.Cluster.Users[0].Scope.Stacks = []string{"shop"}
	for _, id := range []api.ServiceID{"shop_web", "blog_web"} { // no deployer has the second one
		snap.Services[id].Spec.Task.Mounts = []api.Mount{bound("/srv/shop/link/..")}
	}
	var facts api.NodeFacts
	New().Facts(snap, time.Time{}, &facts)
	want := []string{"service shop_web of a deployer's stack uses /srv/shop/link/.., which may lead to any path of its node"}
	if !slices.Equal(facts.PathWarnings, want) {
		t.Errorf("got %q, want %q", facts.PathWarnings, want)
	}
}

// An admin may have mounted the path that a deployer replaces with a volume.
func TestCopyOfAPathNeedsItsGrant(t *testing.T) {
	copied := &api.VolumeImport{Volume: "shop_data", Sources: []api.ImportSource{{Path: "/srv/keys"}, {Path: "/data", Owner: "shop_web", Subpath: "a"}}}
	for grant, isAllowed := range map[api.Grant]bool{"path=/srv/other": false, "path=/srv/keys:ro": true, "path=/srv/keys": true} {
		j := judgeWith(grant)
		changes, _ := api.VolumeImports.Put(j.snap, copied.Volume, copied)
		if j.result(changes, nil); (j.err() == nil) != isAllowed {
			t.Errorf("with %s: %v", grant, j.err())
		}
	}
}
