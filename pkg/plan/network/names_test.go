package network

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

func ips(list ...string) (addrs []netip.Addr) {
	for _, s := range list {
		addrs = append(addrs, ip(s))
	}
	return addrs
}

func TestNames(t *testing.T) {
	snap := blog()
	for _, svc := range snap.Services {
		svc.Stack, svc.Spec.Mode, svc.Spec.Replicas = "blog", api.ModeReplicated, 4
	}
	for _, task := range snap.Tasks {
		task.Stack = "blog"
	}
	snap.Services["db"].Spec.Replicas = 1
	snap.Services["db"].Spec.Links = map[string]string{"Front": "blog_Web"}
	// A service of another stack shares the network and the alias.
	snap.Services["other"] = &api.Service{ID: "other", VIP: ip("10.128.0.1"), Stack: "shop",
		Spec: api.ServiceSpec{Name: "shop_db", Alias: "db", Networks: []string{"blog_back"}}}
	// A service without a virtual IP has an alias on one of its networks, and repeats its name there.
	snap.Services["flat"] = &api.Service{ID: "flat", Spec: api.ServiceSpec{
		Name: "blog_flat", EndpointMode: api.EndpointDNSRR, Networks: []string{"blog_back", "blog_front"},
		NetworkAliases: map[string][]string{"blog_back": {"Deep.Inside", "blog_flat"}},
	}}
	for id, addr := range map[string]string{"f1": "10.128.0.31", "f2": "10.128.0.30"} {
		snap.Tasks[api.TaskID(id)] = task(id, "flat", "b", addr, api.EndpointReady, "back")
	}
	snap.Tasks["w5"].Stack, snap.Tasks["w5"].Spec.Attended = "", &api.Attended{Stack: "blog"} // of `orch run`
	snap.Tasks["w1"].Spec.Container = &api.ContainerOptions{DNS: []netip.Addr{ip("192.0.2.53"), api.NameServer, ip("2001:db8::53")}, DNSSearch: []string{"example"}}

	web := []*api.Named{{Service: "web", Name: "blog_web", Stack: "blog", Addrs: ips("10.128.0.2"), Tasks: ips("10.128.0.11", "10.128.0.12")}}
	flat := []*api.Named{{Service: "flat", Name: "blog_flat", Addrs: ips("10.128.0.30", "10.128.0.31"), Tasks: ips("10.128.0.30", "10.128.0.31")}}
	db := []*api.Named{
		{Service: "db", Name: "blog_db", Stack: "blog", Addrs: ips("10.128.0.3"), Tasks: ips("10.128.0.20")},
		{Service: "other", Name: "shop_db", Stack: "shop", Addrs: ips("10.128.0.1")},
	}
	want := api.Zone{
		Pool:  netip.MustParsePrefix("10.128.0.0/10"),
		Tasks: map[api.TaskID]netip.Addr{"w1": ip("10.128.0.12"), "w5": ip("10.128.0.15"), "d1": ip("10.128.0.20")},
		Clients: map[netip.Addr]api.NameClient{
			ip("10.128.0.12"): {Networks: []uint32{2, 1}, Stack: "blog", Upstreams: []string{"192.0.2.53:53", "[2001:db8::53]:53"}, Search: []string{"example"}},
			ip("10.128.0.15"): {Networks: []uint32{2, 1}, Stack: "blog"},
			ip("10.128.0.20"): {Networks: []uint32{1}, Stack: "blog", Alone: "db", Links: map[string]string{"front": "blog_web"}, Inside: true},
		},
		Networks: map[string]uint32{"blog_back": 1, "blog_front": 2},
		Names: map[uint32]map[string][]*api.Named{
			1: {"web": web, "blog_web": web, "db": db, "blog_db": db[:1], "shop_db": db[1:], "blog_flat": flat, "deep.inside": flat},
			2: {"web": web, "blog_web": web, "blog_flat": flat}, // the tasks of flat have joined this network later
		},
		Pool6: api.Pool6("c1"),
	}
	if diff := cmp.Diff(want, Names(snap, "a"), byValue, cmpopts.IgnoreFields(api.Zone{}, "Hosts", "Pointers")); diff != "" {
		t.Errorf("zone (-want +got):\n%s", diff)
	}
}

// A task has its service's names for itself if the service has one replica, also while an update runs a
// second task. The number of a global service's tasks changes with the nodes.
func TestAlone(t *testing.T) {
	for _, tt := range []struct {
		mode     api.Mode
		replicas int
		want     api.ServiceID
	}{
		{api.ModeReplicated, 1, "web"}, {api.ModeReplicated, 2, ""}, {api.ModeReplicated, 0, ""},
		{api.ModeReplicatedJob, 1, "web"}, {api.ModeGlobal, 0, ""}, {api.ModeGlobalJob, 1, ""},
	} {
		snap := blog()
		snap.Services["web"].Spec.Mode, snap.Services["web"].Spec.Replicas = tt.mode, tt.replicas
		zone := Names(snap, "a")
		for _, addr := range ips("10.128.0.12", "10.128.0.15") { // one is ready, one is starting
			if got := zone.Clients[addr].Alone; got != tt.want {
				t.Errorf("%s with %d replicas: %s is alone as %q, want %q", tt.mode, tt.replicas, addr, got, tt.want)
			}
		}
	}
}

// givenHosts returns the Hosts of node a, without the names that every task has.
func givenHosts(snap *api.Snapshot) map[uint32]map[string][]*api.Named {
	hosts := Names(snap, "a").Hosts
	for number, names := range hosts {
		for _, t := range snap.Tasks {
			for _, name := range defaultNames(snap.Services[t.ServiceID], t) {
				delete(names, CanonicalName(name))
			}
		}
		if len(names) == 0 {
			delete(hosts, number)
		}
	}
	return hosts
}

// Hostnames of tasks resolve, for each stack to its own tasks.
func TestHostnames(t *testing.T) {
	snap := blog()
	snap.Tasks["w2"].Slot = 2
	snap.Services["web"].Stack, snap.Services["db"].Stack = "blog", "shop"
	snap.Services["web"].Spec.Task.Hostname = "Web-{{.Task.Slot}}.example"
	snap.Services["db"].Spec.Task.Hostname = "web-1.example"
	one := []*api.Named{{Stack: "blog", Addrs: ips("10.128.0.12")}}
	two := []*api.Named{{Stack: "blog", Addrs: ips("10.128.0.11")}}
	want := map[uint32]map[string][]*api.Named{
		1: {"web-1.example": {{Stack: "shop", Addrs: ips("10.128.0.20")}, one[0]}, "web-2.example": two},
		2: {"web-1.example": one, "web-2.example": two},
	}
	if diff := cmp.Diff(want, givenHosts(snap), byValue); diff != "" {
		t.Errorf("hosts (-want +got):\n%s", diff)
	}
}

// A hostname also resolves with the service's domainname.
func TestDomainname(t *testing.T) {
	snap := blog()
	task := &snap.Services["db"].Spec.Task
	task.Hostname, task.Container = "mail", &api.ContainerOptions{Domainname: "Example.test"}
	hosts := givenHosts(snap)[1]
	if len(hosts["mail"]) != 1 || !cmp.Equal(hosts["mail"], hosts["mail.example.test"], byValue) {
		t.Errorf("hosts: %v", hosts)
	}
}

// Members of a group, such as brokers, become healthy only after they have found each other by
// hostname. So hostnames resolve before their tasks are ready, unless a ready task has the same
// name.
func TestHostnamesBeforeReady(t *testing.T) {
	snap := blog()
	for id, slot := range map[api.TaskID]int{"w3": 2, "w4": 3, "w5": 4} { // w3 is draining, w4's node is down, w5 is starting
		snap.Tasks[id].Slot = slot
	}
	failed := *snap.Tasks["w5"]
	failed.ID, failed.Slot, failed.Endpoint.Addr, failed.Status.State = "w9", 5, ip("10.128.0.19"), api.TaskFailed
	snap.Tasks["w9"] = &failed
	before := *snap.Tasks["w5"] // takes over from a ready task
	before.ID, before.Slot, before.Endpoint.Addr = "w0", 1, ip("10.128.0.10")
	snap.Tasks["w0"] = &before
	snap.Services["web"].Spec.Task.Hostname = "broker-{{.Task.Slot}}"
	snap.Services["web"].Spec.Networks = []string{"blog_front"}
	want := map[uint32]map[string][]*api.Named{2: {
		"broker-1": {{Addrs: ips("10.128.0.11", "10.128.0.12")}}, "broker-2": {{Addrs: ips("10.128.0.13")}}, "broker-4": {{Addrs: ips("10.128.0.15")}},
	}}
	if diff := cmp.Diff(want, givenHosts(snap), byValue); diff != "" {
		t.Errorf("hosts (-want +got):\n%s", diff)
	}
}

// Each task has its default host name and the names of its slot, also while it starts beside ready replicas.
func TestDefaultHostnames(t *testing.T) {
	snap := blog()
	snap.Services["web"].Stack, snap.Services["db"].Spec.Task.Hostname = "blog", "Primary"
	snap.Tasks = map[api.TaskID]*api.Task{}
	for _, created := range []*api.Task{
		task("ready6789012345", "web", "a", "10.128.0.11", api.EndpointReady, "front"),
		task("next", "web", "b", "10.128.0.12", api.EndpointPending, "front"),
		task("late", "web", "b", "10.128.0.13", api.EndpointPending, "front"),
		task("gone", "web", "b", "10.128.0.14", api.EndpointGone, "front"),
		task("d1", "db", "b", "10.128.0.20", api.EndpointReady, "back"),
	} {
		snap.Tasks[created.ID] = created
	}
	snap.Tasks["late"].Slot, snap.Services["web"].Spec.Networks = 2, []string{"blog_front"}
	at := func(addr string) []*api.Named { return []*api.Named{{Stack: "blog", Addrs: ips(addr)}} }
	want := api.Zone{
		Hosts: map[uint32]map[string][]*api.Named{
			2: { // no task on the node needs the names of the other network
				"ready6789012": at("10.128.0.11"), "blog_web.1": at("10.128.0.11"), "blog-web-1": at("10.128.0.11"), "next": at("10.128.0.12"),
				"late": at("10.128.0.13"), "blog_web.2": at("10.128.0.13"), "blog-web-2": at("10.128.0.13"),
			},
		},
		Pointers: map[uint32]map[netip.Addr][]string{2: {
			ip("10.128.0.11"): {"ready6789012"}, ip("10.128.0.12"): {"next"}, ip("10.128.0.13"): {"late"},
		}},
	}
	got := Names(snap, "a")
	if diff := cmp.Diff(want, api.Zone{Hosts: got.Hosts, Pointers: got.Pointers}, byValue); diff != "" {
		t.Errorf("zone (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"primary", "d1"}, Names(snap, "b").Pointers[1][ip("10.128.0.20")]); diff != "" {
		t.Errorf("names of the database (-want +got):\n%s", diff)
	}
}

// Tasks find the host names of routes at their own node, unless a public name server may know them.
func TestPrivateRoutes(t *testing.T) {
	snap := blog()
	snap.Services["web"].Spec.HTTP = []api.HTTPRoute{
		{Host: "login.internal"}, {Host: "*.apps.lan"}, {Host: "wiki"}, {Host: "localhost"}, {Host: "internal.shop.dev"},
		{Host: "shop.example.com", Redirect: []string{"shop.home.arpa", "shop.milan"}},
	}
	zone := Names(snap, "a")
	want := map[string]bool{"login.internal": true, "*.apps.lan": true, "wiki": true, "shop.home.arpa": true}
	if diff := cmp.Diff(want, zone.Routes); diff != "" || zone.Door != snap.Nodes["a"].Addr {
		t.Errorf("at %s, routes (-want +got):\n%s", zone.Door, diff)
	}
}
