package planner

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// world is a Swarm with the nodes s1 to s3, which are n1 to n3 in orch.
type world struct{ *State }

func newWorld() world {
	w := world{&State{Machines: map[string]*Machine{}, Networks: map[string]network.Network{}, Pool: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}}
	for _, n := range []string{"1", "2", "3"} {
		node := api.Node{ID: api.NodeID("o" + n), Hostname: "n" + n, Role: api.RoleWorker, Availability: api.AvailabilityActive}
		w.Nodes = append(w.Nodes, swarm.Node{
			ID: "s" + n, Description: swarm.NodeDescription{Hostname: "host" + n}, Spec: swarm.NodeSpec{Availability: swarm.NodeAvailabilityActive},
		})
		w.Machines["s"+n], w.Orch.Nodes = &Machine{Node: node, Volumes: map[string]bool{}}, append(w.Orch.Nodes, node)
	}
	return w
}

// service adds a service with one running task on each of the nodes. The result is valid until the next call.
func (w world) service(name string, nodes ...string) *swarm.ServiceSpec {
	spec := swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: name},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(len(nodes)))}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "app:1"}},
	}
	if stack, _, in := strings.Cut(name, "_"); in {
		spec.Labels = map[string]string{labelStack: stack}
	}
	for i, node := range nodes {
		id := fmt.Sprint(name, ".", i+1)
		w.Tasks = append(w.Tasks, swarm.Task{
			ID: id, ServiceID: name, Slot: i + 1, NodeID: node, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
		})
		w.Machines[node].Containers = append(w.Machines[node].Containers, Container{Name: id, Task: id, Image: "sha256:1"})
	}
	w.Services = append(w.Services, swarm.Service{ID: name, Spec: spec})
	return &w.Services[len(w.Services)-1].Spec
}

// volume mounts a volume, and lets nodes have it.
func (w world) volume(spec *swarm.ServiceSpec, name string, holders ...string) {
	c := spec.TaskTemplate.ContainerSpec
	c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: name, Target: "/data"})
	for _, node := range holders {
		for slot := 1; slot <= 3; slot++ {
			w.Machines[node].Volumes[fill(name, slot, nil)] = false
		}
	}
}

func (w world) join(spec *swarm.ServiceSpec, name, driver string) {
	stack, _, _ := strings.Cut(name, "_")
	w.Networks["id-"+name] = network.Network{ID: "id-" + name, Name: name, Driver: driver, Labels: map[string]string{labelStack: stack}}
	spec.TaskTemplate.Networks = append(spec.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: "id-" + name})
}

func (w world) plan(t *testing.T, stacks ...string) *Move {
	t.Helper()
	group, err := Select(w.State, stacks)
	if err != nil {
		t.Fatal(err)
	}
	return Plan(t.Context(), w.State, group, Options{})
}

func TestGroups(t *testing.T) {
	w := newWorld()
	w.join(w.service("blog_web"), "proxy_public", "overlay")
	w.join(w.service("proxy_traefik"), "proxy_public", "overlay")
	w.volume(w.service("blog_db"), "dumps")
	w.volume(w.service("backup"), "dumps")
	w.join(w.service("one_agent"), "host", "host")
	w.join(w.service("two_agent"), "host", "host")
	want := []Group{
		{Stacks: []string{"backup", "blog", "proxy"}, Links: []string{"backup, blog share the volume dumps", "blog, proxy share the network proxy_public"}},
		{Stacks: []string{"one"}}, {Stacks: []string{"two"}},
	}
	if diff := cmp.Diff(want, Groups(w.State)); diff != "" {
		t.Error(diff)
	}
	var order []string
	for _, stack := range w.plan(t, "blog").Stacks {
		project, err := stack.Load(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		order = append(order, fmt.Sprint(stack.Name, project.Networks))
	}
	if diff := cmp.Diff([]string{
		"proxy[{proxy_public false false false}]", "backup[{backup_default false false false}]", "blog[{blog_default false false false} {proxy_public false false true}]",
	}, order); diff != "" {
		t.Errorf("the network's stack comes first, and the others find it:\n%s", diff)
	}
}

func TestPlan(t *testing.T) {
	w := newWorld()
	w.Nodes[1].Spec.Labels = map[string]string{"disk": "ssd"}
	w.Secrets = []swarm.Secret{{ID: "k1", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "key"}}}}
	db := w.service("shop_db", "s2")
	w.volume(db, "shop_data", "s1", "s2")
	w.join(db, "shop_default", "overlay")
	db.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.labels.disk == ssd", "node.id!=s3"}}
	c := db.TaskTemplate.ContainerSpec
	c.Env, c.Args = []string{"PASSWORD=a$b${c}$$", "ON=yes", "EMPTY="}, []string{"echo $HOME"}
	c.Secrets = []*swarm.SecretReference{{SecretID: "k1", SecretName: "key", File: &swarm.SecretReferenceFileTarget{Name: "key", Mode: 0o440}}}
	proxy := w.service("shop_proxy", "s1")
	proxy.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Source: "/var/run/docker.sock", Target: "/var/run/docker.sock"}, {Source: "/srv/certs", Target: "/certs"}}
	proxy.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80}}}
	w.Services[1].Endpoint.Ports = []swarm.PortConfig{{TargetPort: 80, PublishedPort: 30005, Protocol: "tcp"}}
	w.join(proxy, "shop_default", "overlay")

	move := w.plan(t, "shop")
	var out strings.Builder
	move.Print(&out)
	if diff := cmp.Diff(`shop
  service   shop_db: 1 task on n2
  service   shop_proxy: 1 task on n1
  volume    shop_data on n2
  secret    key
  labels    n2: disk
  note      shop_proxy mounts Docker's socket: it gets orch's instead, and sees only orch's services
  note      shop_proxy mounts /srv/certs: a constraint in its compose file keeps it on n1; your own file needs it too
`, out.String()); diff != "" {
		t.Error(diff)
	}
	project, err := move.Stacks[0].Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	gotDB, gotProxy := project.Services[0], project.Services[1]
	for name, pair := range map[string][2]any{
		"variables":   {[]string{"EMPTY=", "ON=yes", "PASSWORD=a$b${c}$$"}, gotDB.Task.Env},
		"command":     {c.Args, gotDB.Task.Command},
		"secret":      {[]api.FileRef{{Class: api.ClassSecret, Name: "key", Target: "/run/secrets/key", Mode: 0o440, Root: true}}, gotDB.Task.Files},
		"constraints": {"[node.labels.disk==ssd node.hostname!=n3] [node.hostname==n1]", fmt.Sprint(gotDB.Placement.Constraints, gotProxy.Placement.Constraints)},
		"port":        {uint16(30005), gotProxy.Ports[0].Published},
		"socket":      {true, gotProxy.Task.ClusterSocket},
		"homes":       {[]api.VolumeHome{{Volume: "shop_data", Slot: 1, Node: "o2"}}, move.Stacks[0].Homes()},
		"image":       {"sha256:1", move.Services()[0].Image},
	} {
		if diff := cmp.Diff(pair[0], pair[1]); diff != "" {
			t.Errorf("%s: %s\n%s", name, diff, move.Stacks[0].Compose)
		}
	}
}

func TestOddNames(t *testing.T) {
	w := newWorld()
	w.Pool = nil
	w.Secrets = []swarm.Secret{{ID: "k1", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "Shop_key", Labels: map[string]string{labelStack: "Shop"}}}}}
	spec := w.service("Shop_queue", "s1")
	w.join(spec, "Shop_default", "overlay")
	n := w.Networks["id-Shop_default"]
	n.IPAM.Config = []network.IPAMConfig{{Subnet: netip.MustParsePrefix("10.0.1.0/24")}}
	w.Networks[n.ID] = n
	c := spec.TaskTemplate.ContainerSpec
	c.Hostname, c.Env, c.Labels = "{{.Service.Name}}-{{.Task.Slot}}", []string{"NODE={{ .Service.Name }}", "x-a=$1"}, map[string]string{"x-b": "", "c": "1"}
	c.Hosts = []string{"192.0.2.9 db", "192.0.2.8 db"}
	c.Secrets = []*swarm.SecretReference{{SecretID: "k1", SecretName: "Shop_key", File: &swarm.SecretReferenceFileTarget{Name: "key"}}}

	move := w.plan(t, "Shop")
	project, err := move.Stacks[0].Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got := project.Services[0].Task
	for name, pair := range map[string][2]any{
		"host name": {"Shop_queue-{{.Task.Slot}}", got.Hostname},
		"variables": {[]string{"NODE=Shop_queue", "x-a=$1"}, got.Env},
		"hosts":     {"[{db 192.0.2.9} {db 192.0.2.8}]", fmt.Sprint(got.Container.ExtraHosts)},
		"labels":    {c.Labels, got.Labels},
		"secret":    {map[string]string{LabelCopyOf: "k1", change.LabelFormerStack: "shop"}, move.Files[0].Spec.Labels},
		"notes": {[]string{
			"Shop becomes shop, and its volumes and networks keep their names: your own compose file needs these as `name:`, as in shop.orch.yaml",
			"Shop_queue becomes shop_queue of the stack shop; its old name still resolves",
		}, move.Notes},
	} {
		if diff := cmp.Diff(pair[0], pair[1]); diff != "" {
			t.Errorf("%s: %s\n%s", name, diff, move.Stacks[0].Compose)
		}
	}
}

func TestHomes(t *testing.T) {
	for name, c := range map[string]struct {
		build func(world)
		want  string
	}{
		"each replica's own copy": {func(w world) { w.volume(w.service("a_x", "s3", "s1"), "v", "s1", "s2", "s3") }, "[{v 1 o3} {v 2 o1}]"},
		"named after the slot":    {func(w world) { w.volume(w.service("a_x", "s2", "s1"), "v{{.Task.Slot}}", "s1", "s2") }, "[{v1 1 o2} {v2 2 o1}]"},
		"scaled to 0":             {func(w world) { w.volume(w.service("a_x"), "v", "s2") }, "[{v 1 o2}]"},
		"scaled to 0, beside a running user": {func(w world) {
			w.volume(w.service("a_x"), "v", "s1", "s3")
			w.volume(w.service("a_y", "s3"), "v")
		}, "[{v 1 o3} {v 1 o3}]"},
		"slots with a gap": {func(w world) {
			w.volume(w.service("a_x", "s1", "s2"), "v", "s1", "s2")
			w.Tasks[0].Slot = 3
		}, "[{v 1 o2} {v 2 o1}]"},
		"global": {func(w world) {
			spec := w.service("a_x", "s1")
			spec.Mode, w.Tasks[0].Slot = swarm.ServiceMode{Global: &swarm.GlobalService{}}, 0
			w.volume(spec, "v", "s1")
		}, "[]"},
		"on a file server": {func(w world) {
			w.volume(w.service("a_x", "s1"), "v")
			w.Machines["s1"].Volumes["v"] = true
		}, "[]"},
	} {
		w := newWorld()
		c.build(w)
		move := w.plan(t, "a")
		if got := fmt.Sprint(move.Stacks[0].Homes()); got != c.want || len(move.Refusals) > 0 {
			t.Errorf("%s: got %s, want %s; refusals: %v", name, got, c.want, move.Refusals)
		}
	}
}

func TestRefusals(t *testing.T) {
	port := func(spec *swarm.ServiceSpec, number uint32) {
		spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80, PublishedPort: number}}}
	}
	for want, build := range map[string]func(world, *swarm.ServiceSpec){
		"a_x runs on host1, which is no ready node of orch":  func(w world, _ *swarm.ServiceSpec) { delete(w.Machines, "s1") },
		"a_x has files in an anonymous volume at /db":        func(w world, _ *swarm.ServiceSpec) { w.Machines["s1"].Containers[0].Anonymous = []string{"/db"} },
		"a_y: the volume v exists on n1 and n2":              func(w world, _ *swarm.ServiceSpec) { w.volume(w.service("a_y"), "v", "s1", "s2") },
		"a_x: the volume v{{.Node.ID}} would get another":    func(w world, s *swarm.ServiceSpec) { w.volume(s, "v{{.Node.ID}}") },
		"a_x: Networks: the network lan has the driver":      func(w world, s *swarm.ServiceSpec) { w.join(s, "lan", "macvlan") },
		"a_x: this version of orch does not know the field":  func(w world, _ *swarm.ServiceSpec) { w.Unknown = map[string]string{"a_x": `"New"`} },
		"orch has a stack a already":                         func(w world, _ *swarm.ServiceSpec) { w.Orch.Services = []api.Service{{Stack: "a"}} },
		"a: the service A_y would get a stack with the same": func(w world, _ *swarm.ServiceSpec) { w.service("A_y") },
		"a_x: orch itself uses port 9477/tcp":                func(_ world, s *swarm.ServiceSpec) { port(s, api.MetricsPort) },
		"a_x: Env, Hostname or Mounts: orch does not fill in {{index": func(_ world, s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Env = []string{`A={{index .Service.Labels "b"}}`}
		},
		"a_x: its update in Swarm is paused": func(w world, _ *swarm.ServiceSpec) {
			w.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
		},
		"a_x: web in orch publishes port 80/tcp already": func(w world, s *swarm.ServiceSpec) {
			port(s, 80)
			w.Orch.Services = []api.Service{{Spec: api.ServiceSpec{Name: "web"}, Ports: []api.Port{{Published: 80, Protocol: api.TCP}}}}
		},
		"container tool on n2 is on the network a_net": func(w world, s *swarm.ServiceSpec) {
			w.join(s, "a_net", "overlay")
			w.Machines["s2"].Containers = []Container{{Name: "tool", Networks: []string{"id-a_net"}}}
		},
		"container tool on n1 writes to the volume v": func(w world, s *swarm.ServiceSpec) {
			w.volume(s, "v", "s1")
			w.Machines["s1"].Containers = []Container{{Name: "tool", Writes: []string{"v"}}}
		},
		"a_x has data on n1, which in orch does not satisfy node.role==manager": func(w world, s *swarm.ServiceSpec) {
			w.volume(s, "v", "s1")
			s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.role==manager"}}
		},
		"a_y uses the volume v on n2, and another service its copy on n1": func(w world, s *swarm.ServiceSpec) {
			w.volume(s, "v", "s1")
			w.volume(w.service("a_y", "s2"), "v", "s2")
		},
		"a_x: the volume v{{.Task.Slot}} is named after the slot": func(w world, s *swarm.ServiceSpec) {
			w.volume(s, "v{{.Task.Slot}}", "s1")
			w.Tasks[0].Slot = 2
		},
		"orch has another secret key already": func(w world, s *swarm.ServiceSpec) {
			w.Secrets = []swarm.Secret{{ID: "k1", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "key"}}}}
			w.Orch.Files = []api.FileEntry{{Class: api.ClassSecret, Name: "key"}}
			s.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: "k1", SecretName: "key", File: &swarm.SecretReferenceFileTarget{}}}
		},
	} {
		w := newWorld()
		build(w, w.service("a_x", "s1"))
		if got := w.plan(t, "a").Refusals; len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("got %q, want only %q", got, want)
		}
	}
}

func TestReturn(t *testing.T) {
	w := newWorld()
	w.volume(w.service("a_x", "s2", "s1"), "v", "s1", "s2")
	w.service("a_y", "s1")
	move := w.plan(t, "a")
	nodes, s := []string{"s1", "s2", "s3"}, move.Services()[0]
	var got []string
	steps := s.ReturnSteps(nodes)
	for _, step := range slices.Concat(steps, move.Services()[1].ReturnSteps(nodes)) {
		got = append(got, fmt.Sprint(step.Name, " ", replicasOf(&step), step.TaskTemplate.Placement.Constraints))
	}
	if diff := cmp.Diff([]string{"a_x 1 [node.id!=s1 node.id!=s3]", "a_x 2 [node.id!=s3]"}, got); diff != "" {
		t.Fatal(diff)
	}
	if !Precedes(&steps[0], &steps[1]) || !Precedes(&steps[1], &s.Spec) || Precedes(&steps[1], &steps[0]) || Precedes(&s.Spec, &steps[1]) {
		t.Error("a repeated return must only go forward")
	}
	volumes := []api.VolumeEntry{{Name: "v", Node: "n1", State: api.CopyCurrent}, {Name: "v", Node: "n2", State: api.CopyCurrent}}
	if err := move.CheckReturn(volumes); err != nil {
		t.Error(err)
	}
	volumes[1].State = api.CopyOld
	const want = "volume v is now on n1, and Swarm would use the old copy on n2: first run `orch volume move v --node n2`"
	if err := move.CheckReturn(volumes); fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
	volumes[0].Mirror, volumes[1].Mirror, volumes[1].State = "primary", "second copy, current", api.CopyMirror
	const mirrored = "volume v is mirrored, and Swarm needs a plain volume: first run `orch volume unmirror v`"
	if err := move.CheckReturn(volumes); fmt.Sprint(err) != mirrored {
		t.Errorf("got %v, want %s", err, mirrored)
	}
}
