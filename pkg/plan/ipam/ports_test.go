package ipam

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

func service(id string, created api.Index, spec []api.Port, ports ...api.Port) *api.Service {
	return &api.Service{
		ID: api.ServiceID(id), Meta: api.Meta{Created: created}, VIP: ip("10.128.0.9"),
		Spec: api.ServiceSpec{Name: "blog_" + id, Ports: spec}, Ports: ports,
	}
}

func port(published, target uint16) api.Port {
	return api.Port{Published: published, Target: target, Protocol: api.TCP}
}

func on(addr string, p api.Port) api.Port {
	p.HostIP = ip(addr)
	return p
}

func services(list ...*api.Service) map[api.ServiceID]*api.Service {
	m := map[api.ServiceID]*api.Service{}
	for _, s := range list {
		m[s.ID] = s
	}
	return m
}

func TestPlanPorts(t *testing.T) {
	udp := api.Port{Published: 0, Target: 53, Protocol: api.UDP}
	tests := []struct {
		name     string
		services []*api.Service
		want     map[string][]api.Port // of all services, by ID
		problems []string
	}{
		{
			name:     "fixed and automatic",
			services: []*api.Service{service("a", 1, []api.Port{port(8080, 80), port(0, 81), udp})},
			want: map[string][]api.Port{"a": {
				port(8080, 80), port(30000, 81), {Published: 30000, Target: 53, Protocol: api.UDP},
			}},
		},
		{
			name: "automatic ports do not change with other services",
			services: []*api.Service{
				service("a", 1, []api.Port{port(0, 80), port(0, 80), port(9000, 90)}, port(30005, 80), port(30001, 80)),
				service("b", 2, []api.Port{port(30000, 1), port(0, 80)}),
			},
			want: map[string][]api.Port{
				"a": {port(30005, 80), port(30001, 80), port(9000, 90)},
				"b": {port(30000, 1), port(30002, 80)},
			},
		},
		{
			name: "an automatic port stays when its allow changes",
			services: []*api.Service{
				service("a", 1, []api.Port{port(0, 80)}),
				service("b", 2, []api.Port{{Target: 81, Protocol: api.TCP, Allow: "192.0.2.1"}}, port(30000, 81)),
			},
			want: map[string][]api.Port{"a": {port(30001, 80)}, "b": {{Published: 30000, Target: 81, Protocol: api.TCP, Allow: "192.0.2.1"}}},
		},
		{
			name: "an unwanted port is freed",
			services: []*api.Service{
				service("a", 1, nil, port(8080, 80)),
				service("b", 2, []api.Port{port(8080, 80)}),
			},
			want: map[string][]api.Port{"a": nil, "b": {port(8080, 80)}},
		},
		{
			name: "a service keeps its port; the older service gets a free one",
			services: []*api.Service{
				service("a", 9, []api.Port{port(8080, 80), port(9090, 90)}, port(8080, 80)),
				service("b", 2, []api.Port{port(8080, 80), port(9090, 90)}),
			},
			want: map[string][]api.Port{"a": {port(8080, 80)}, "b": {port(9090, 90)}},
			problems: []string{
				"service blog_b cannot publish port 8080/tcp: service blog_a does",
				"service blog_a cannot publish port 9090/tcp: service blog_b does",
			},
		},
		{
			name: "one port on two addresses",
			services: []*api.Service{
				service("a", 1, []api.Port{on("192.0.2.1", port(80, 80))}),
				service("b", 2, []api.Port{on("192.0.2.2", port(80, 80))}),
				service("c", 3, []api.Port{port(80, 80)}),
			},
			want: map[string][]api.Port{
				"a": {on("192.0.2.1", port(80, 80))}, "b": {on("192.0.2.2", port(80, 80))}, "c": nil,
			},
			problems: []string{"service blog_c cannot publish port 80/tcp: service blog_a does"},
		},
		{
			name: "automatic host ports",
			services: []*api.Service{
				service("a", 1, []api.Port{host(port(0, 80)), host(port(0, 443))}),
				service("b", 2, []api.Port{host(port(0, 80))}),
				service("c", 3, []api.Port{host(port(30002, 80))}),
			},
			want: map[string][]api.Port{
				"a": {host(port(30000, 80)), host(port(30001, 443))}, "b": {host(port(30002, 80))}, "c": nil,
			},
			problems: []string{"service blog_c cannot publish port 30002/tcp: service blog_b does"},
		},
		{
			name: "an automatic host port that an earlier version gave to two services",
			services: []*api.Service{
				service("a", 1, []api.Port{host(port(0, 80))}, host(port(30000, 80))),
				service("b", 2, []api.Port{host(port(0, 80))}, host(port(30000, 80))),
			},
			want: map[string][]api.Port{"a": {host(port(30000, 80))}, "b": {host(port(30001, 80))}},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			snap := &api.Snapshot{Cluster: &api.Cluster{Pool: "10.128.0.0/10"}, Services: services(tt.services...)}
			changes, problems := Plan(snap)
			after := snap.With(changes)
			got := map[string][]api.Port{}
			for id, s := range after.Services {
				got[string(id)] = s.Ports
			}
			if diff := cmp.Diff(tt.want, got, cmpopts.EquateComparable(netip.Addr{}), cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("ports (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tt.problems, problems); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
			if again, _ := Plan(after); len(again) > 0 {
				t.Errorf("next plan: %+v", again)
			}
		})
	}
}

// host makes a port a host port.
func host(p api.Port) api.Port {
	p.Host = true
	return p
}

func TestPortConflict(t *testing.T) {
	snap := &api.Snapshot{
		Cluster: &api.Cluster{},
		Nodes:   map[api.NodeID]*api.Node{"n": {ID: "n", APIPort: 2377, GossipPort: 7946}},
		Services: services(
			service("web", 1, []api.Port{port(8080, 80)}, port(8080, 80)),
			service("admin", 2, []api.Port{on("192.0.2.1", port(9090, 80))}),
			service("exporter", 4, []api.Port{host(port(9100, 9100))}, host(port(9100, 9100))),
			service("auto", 3, []api.Port{port(0, 80)}, port(30000, 80)),
			service("moved", 5, nil, port(7070, 80)),
		),
	}
	tests := []struct {
		name  string
		ports []api.Port
		want  string
	}{
		{"free", []api.Port{port(8081, 80)}, ""},
		{"host port, also another's host port", []api.Port{host(port(9100, 1))}, ""},
		{"another's host port", []api.Port{port(9100, 1)}, "port 9100/tcp is already published by service blog_exporter"},
		{"host port, another's port", []api.Port{host(port(8080, 1))}, "port 8080/tcp is already published by service blog_web"},
		{"host port twice", []api.Port{host(port(1234, 1)), host(port(1234, 2))}, "port 1234/tcp is published twice by service blog_new"},
		{"no longer wanted by its owner", []api.Port{port(7070, 80)}, ""},
		{"automatic", []api.Port{port(0, 80)}, ""},
		{"other protocol", []api.Port{{Published: 8080, Target: 80, Protocol: api.UDP}}, ""},
		{"taken", []api.Port{port(8080, 1)}, "port 8080/tcp is already published by service blog_web"},
		{"taken on all addresses", []api.Port{on("192.0.2.1", port(8080, 1))},
			"port 192.0.2.1:8080/tcp is already published by service blog_web"},
		{"taken on one address", []api.Port{on("0.0.0.0", port(9090, 1))},
			"port 9090/tcp is already published by service blog_admin"},
		{"other address", []api.Port{on("192.0.2.2", port(9090, 1))}, ""},
		{"another's automatic port", []api.Port{port(30000, 1)}, "port 30000/tcp is already published by service blog_auto"},
		{"twice", []api.Port{port(1234, 1), port(1234, 2)}, "port 1234/tcp is published twice by service blog_new"},
		{"API", []api.Port{port(2377, 1)}, "port 2377/tcp is used by orch itself (API)"},
		{"gossip", []api.Port{{Published: 7946, Target: 1, Protocol: api.UDP}}, "port 7946/udp is used by orch itself (gossip)"},
		{"encryption", []api.Port{{Published: 7947, Target: 1, Protocol: api.UDP}}, "port 7947/udp is used by orch itself (encryption)"},
		{"encryption with the next keys", []api.Port{{Published: 7948, Target: 1, Protocol: api.UDP}}, "port 7948/udp is used by orch itself (encryption)"},
		{"TCP port of encryption", []api.Port{port(7947, 1)}, ""},
		{"overlay", []api.Port{{Published: 4789, Target: 1, Protocol: api.UDP}}, "port 4789/udp is used by orch itself (overlay)"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var got string
			if err := PortConflict(snap, service("new", 0, tt.ports)); err != nil {
				got = err.Error()
			}
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}

	own := service("web", 1, []api.Port{port(8080, 81)}, port(8080, 80))
	if err := PortConflict(snap, own); err != nil {
		t.Errorf("a service conflicts with itself: %v", err)
	}
}

// The scheduler separates new tasks of two services with the same host port. But a service may get
// the port while its tasks already run beside the other's.
func TestHostPortConflictOnNode(t *testing.T) {
	task := func(id, service, node string, state api.TaskState) *api.Task {
		return &api.Task{ID: api.TaskID(id), ServiceID: api.ServiceID(service), NodeID: api.NodeID(node), Desired: api.DesiredRun,
			Spec: api.TaskSpec{Image: "v1"}, Status: api.TaskStatus{State: state}}
	}
	asked := []api.Port{host(port(80, 80))}
	for name, test := range map[string]struct {
		image string
		tasks []*api.Task
		want  string
	}{
		"same node": {"v1", []*api.Task{task("1", "old", "a", api.TaskRunning), task("2", "new", "a", api.TaskRunning)},
			"port 80/tcp is already published by service blog_old on host-a, where a task of service blog_new runs too"},
		"other nodes":    {"v1", []*api.Task{task("1", "old", "a", api.TaskRunning), task("2", "new", "b", api.TaskRunning)}, ""},
		"to be replaced": {"v2", []*api.Task{task("1", "old", "a", api.TaskRunning), task("2", "new", "a", api.TaskRunning)}, ""},
		"pending":        {"v1", []*api.Task{task("1", "old", "a", api.TaskPending), task("2", "new", "a", api.TaskRunning)}, ""},
		"ended":          {"v1", []*api.Task{task("1", "old", "a", api.TaskFailed), task("2", "new", "a", api.TaskRunning)}, ""},
	} {
		snap := &api.Snapshot{
			Cluster:  &api.Cluster{},
			Nodes:    map[api.NodeID]*api.Node{"a": {ID: "a", Hostname: "host-a"}, "b": {ID: "b", Hostname: "host-b"}},
			Services: services(service("old", 1, asked, asked...), service("new", 2, nil)),
			Tasks:    map[api.TaskID]*api.Task{},
		}
		for _, t := range test.tasks {
			snap.Tasks[t.ID] = t
		}
		next := service("new", 2, asked)
		next.Spec.Task.Image = test.image
		got := ""
		if err := PortConflict(snap, next); err != nil {
			got = err.Error()
		}
		if got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}

// The check of a whole stack looks only at the services that share a number.
func TestPublishersFindOnlyRivals(t *testing.T) {
	snap := &api.Snapshot{Cluster: &api.Cluster{}, Services: map[api.ServiceID]*api.Service{}}
	var ports []api.Port
	for i := range 100 {
		port := api.Port{Published: uint16(1000 + i/2), Target: 80, Protocol: api.TCP}
		id := api.ServiceID(rune('A' + i))
		snap.Services[id] = &api.Service{ID: id, Spec: api.ServiceSpec{Name: string(id), Ports: []api.Port{port}}}
		ports = append(ports, port)
	}
	publishers := PublishersOf(snap, ports)
	for _, svc := range snap.Services {
		if rivals := publishers.rivals(svc); len(rivals) != 1 || publishers.Conflict(svc) == nil {
			t.Fatalf("%s has %d rivals, and the conflict %v", svc.ID, len(rivals), publishers.Conflict(svc))
		}
	}
}
