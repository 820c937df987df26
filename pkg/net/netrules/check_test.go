package netrules

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

func service(alias string, entries ...string) api.ServiceSpec {
	spec := api.ServiceSpec{Name: "blog_" + alias, Alias: alias, Mode: api.ModeReplicated, Replicas: 1, Task: api.TaskSpec{Image: "i:1"}, Networks: []string{"blog_default"}}
	if len(entries) > 0 {
		spec.Reach = &api.Reach{}
	}
	for _, text := range entries {
		spec.Reach.Targets = append(spec.Reach.Targets, must(api.ParseTarget(text)))
	}
	return spec
}

var ids int

func deploy(snap *api.Snapshot, services ...api.ServiceSpec) (*change.Plan, error) {
	newID := func() string { ids++; return fmt.Sprint("id", ids) }
	req := &api.DeployRequest{Stack: "blog", Services: services, Networks: []api.NetworkSpec{{Name: "blog_default"}, {Name: "blog_back"}}}
	return change.Make(change.Input{Snapshot: snap, Now: t0, NewID: newID, Checks: []change.Check{check}}, change.Deploy{DeployRequest: req})
}

// warnings returns the warnings about rules.
func warnings(p *change.Plan) (list []string) {
	for _, w := range p.Consequences().Warnings {
		if strings.Contains(w, "x-orch.") {
			list = append(list, w)
		}
	}
	return list
}

func TestWarnings(t *testing.T) {
	db, cache := service("db", "db:4567"), service("cache")
	cache.Networks = []string{"blog_back"}
	snap := must(deploy(cluster(), service("web"), db, cache)).After()
	var calls []api.NetCall
	for _, text := range []string{
		"blog_db:3306", "blog_db:lookup", "blog_db:icmp", "api.wordpress.org:443", "api.wordpress.org:80", "api.wordpress.org:lookup",
		"wordpress.org:443", "192.0.2.7:25", "198.51.100.7:25", "example.com:lookup",
	} {
		calls = append(calls, api.NetCall{From: "blog_web", To: must(api.ParseTarget(text))})
	}
	snap = snap.With(must(learned.Put(snap, "blog_web", &calls)))

	web := service("web", "db:3306", "*.wordpress.org:443", "192.0.2.0/24:20-30", "redis:6379", "cache:11211")
	web.Connections = must(api.ParseRate("5/s"))
	want := []string{
		"service blog_web has neither ports nor host names, so x-orch.limit has no effect",
		"service blog_web: x-orch.reach lists redis, which is no service: write a service of another stack as STACK_NAME, and a DNS name in full",
		"service blog_web: x-orch.reach lists cache, but the two share no network",
		"service blog_web: x-orch.reach refuses calls of the last week: blog_db:icmp, api.wordpress.org:80, wordpress.org:443, 198.51.100.7:25, example.com:lookup",
	}
	plan := must(deploy(snap, web, db, cache))
	if diff := cmp.Diff(want, warnings(plan)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if again := warnings(must(deploy(plan.After(), web, db, cache))); len(again) > 0 {
		t.Errorf("the same file again: %q", again)
	}
}

func TestRunRepeatsNoWarning(t *testing.T) {
	snap := must(deploy(cluster(), service("web", "db:3306"), service("db"))).After()
	in := change.Input{Snapshot: snap, Now: t0, NewID: func() string { return "runner" }, Checks: []change.Check{check}}
	if got := warnings(must(change.Make(in, change.Run{RunTaskRequest: &api.RunTaskRequest{Service: "blog_web"}}))); len(got) > 0 {
		t.Errorf("orch run: %q", got)
	}
}

func TestRefusals(t *testing.T) {
	sidecar := service("debug")
	sidecar.Networks, sidecar.EndpointMode, sidecar.Task.NetworkMode = nil, api.EndpointNone, api.NetworkOf("blog_web")
	sidecar.Task.Container = &api.ContainerOptions{Privileged: true}
	if _, err := deploy(cluster(), service("web", "db:3306"), sidecar); err == nil || !strings.Contains(err.Error(), "with privileged in its sidecar blog_debug") {
		t.Errorf("a privileged sidecar: %v", err)
	}
	var many []api.ServiceSpec
	for i := range MaxRules/1000 + 1 {
		spec := service(fmt.Sprint("s", i), "192.0.2.1")
		for n := range 999 {
			spec.Reach.Targets = append(spec.Reach.Targets, api.Target{Host: netip.AddrFrom4([4]byte{100, 0, byte(n >> 8), byte(n)}).String()})
		}
		many = append(many, spec)
	}
	if _, err := deploy(cluster(), many...); err == nil || !strings.Contains(err.Error(), "21000 entries of reach and allow: at most 20000") {
		t.Errorf("too many rules: %v", err)
	}
}

// The names of tasks count before the tasks exist.
func TestWarningsOfHostNames(t *testing.T) {
	db, agent, cache := service("db"), service("agent"), service("cache")
	db.Replicas, db.Task.Hostname, db.Task.Container = 2, "db-{{.Task.Slot}}", &api.ContainerOptions{Domainname: "blog.test"}
	agent.Mode, agent.Replicas, agent.Task.Hostname = api.ModeGlobal, 0, "agent-{{.Node.Hostname}}"
	cache.Networks, cache.Task.Hostname = []string{"blog_back"}, "memory"
	snap := must(deploy(cluster(), service("web"), db, agent, cache)).After()
	snap = snap.With([]api.Change{{Service: &api.Service{ID: "mail", Stack: "shop", Spec: api.ServiceSpec{
		Name: "shop_mail", Alias: "mail", Networks: []string{"blog_default"}, Task: api.TaskSpec{Hostname: "mail.shop.test"}, HTTP: []api.HTTPRoute{{Host: "wiki"}},
	}}}})
	calls := []api.NetCall{{From: "blog_web", To: must(api.ParseTarget("blog_db:5432"))}, {From: "blog_web", To: must(api.ParseTarget("blog_db:22"))}}
	snap = snap.With(must(learned.Put(snap, "blog_web", &calls)))

	web := service("web", "db-2.blog.test:5432", "db-1:80", "db-3:80", "blog-db-2:80", "agent-n1", "agent-n2", "memory", "wiki:80", "mail.shop.test:25")
	const noService = ", which is no service: write a service of another stack as STACK_NAME, and a DNS name in full"
	want := []string{
		"service blog_web: x-orch.reach lists db-3" + noService,
		"service blog_web: x-orch.reach lists agent-n2" + noService,
		"service blog_web: x-orch.reach lists memory, but the two share no network",
		"service blog_web: x-orch.reach lists mail.shop.test, which counts as a name outside the cluster: to call the service of another stack with that name, list shop_mail",
		"service blog_web: x-orch.reach refuses calls of the last week: blog_db:22",
	}
	if diff := cmp.Diff(want, warnings(must(deploy(snap, web, db, agent, cache)))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got := warnings(must(deploy(snap, service("web", "db", "shop_mail:25"), db, agent, cache))); len(got) > 0 {
		t.Errorf("after the advice: %q", got)
	}
}
