package network

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// updated returns the service after an update, as stored, with allocated ports.
func updated(svc *api.Service, version api.Index, change func(*api.ServiceSpec)) *api.Service {
	spec := svc.Spec
	change(&spec)
	next := svc.WithSpec(spec, time.Time{})
	next.Ports = spec.Ports
	if !svc.Spec.SameTasks(&spec) {
		next.SpecVersion = version
	}
	return next
}

// During an update, clients reach each task on the port where it listens.
func TestPortsDuringUpdate(t *testing.T) {
	tcp := func(published, target uint16) api.Port {
		return api.Port{Published: published, Target: target, Protocol: api.TCP}
	}
	udp := func(published, target uint16) api.Port {
		return api.Port{Published: published, Target: target, Protocol: api.UDP}
	}
	host := func(p api.Port) api.Port { p.Host = true; return p }
	at := func(addr string, p api.Port) api.Port { p.HostIP = ip(addr); return p }
	type ports = []api.Port
	tests := []struct {
		name    string
		updates []ports // the first are the ports at creation
		want    map[string][]string
	}{
		{"another target", []ports{{tcp(8080, 80)}, {tcp(8080, 3000)}},
			map[string][]string{"0.0.0.0:8080/tcp": {"10.0.0.1:80", "10.0.0.2:3000"}}},
		{"another published port", []ports{{tcp(8080, 80)}, {tcp(9090, 80)}},
			map[string][]string{"0.0.0.0:9090/tcp": {"10.0.0.1:80", "10.0.0.2:80"}}},
		{"an additional port", []ports{{tcp(8080, 80)}, {tcp(8080, 80), tcp(8443, 443)}},
			map[string][]string{"0.0.0.0:8080/tcp": {"10.0.0.1:80", "10.0.0.2:80"}, "0.0.0.0:8443/tcp": {"10.0.0.2:443"}}},
		{"the first port", []ports{nil, {tcp(8080, 80)}},
			map[string][]string{"0.0.0.0:8080/tcp": {"10.0.0.2:80"}}},
		{"a removed port", []ports{{tcp(8080, 80), tcp(8443, 443)}, {tcp(8080, 80)}},
			map[string][]string{"0.0.0.0:8080/tcp": {"10.0.0.1:80", "10.0.0.2:80"}}},
		{"two ports with one target", []ports{{tcp(8080, 80), tcp(8081, 80)}, {tcp(8080, 3000), tcp(8081, 3000)}},
			map[string][]string{"0.0.0.0:8080/tcp": {"10.0.0.1:80", "10.0.0.2:3000"}, "0.0.0.0:8081/tcp": {"10.0.0.1:80", "10.0.0.2:3000"}}},
		{"targets swapped", []ports{{tcp(8080, 80), tcp(8081, 81)}, {tcp(8080, 81), tcp(8081, 80)}},
			map[string][]string{"0.0.0.0:8080/tcp": {"10.0.0.1:80", "10.0.0.2:81"}, "0.0.0.0:8081/tcp": {"10.0.0.1:81", "10.0.0.2:80"}}},
		{"another protocol", []ports{{tcp(8080, 80)}, {udp(8080, 80)}},
			map[string][]string{"0.0.0.0:8080/udp": {"10.0.0.2:80"}}},
		{"on two addresses", []ports{{at("192.0.2.1", tcp(80, 1)), at("192.0.2.2", tcp(80, 2))}, {at("192.0.2.1", tcp(80, 3)), at("192.0.2.2", tcp(80, 4))}},
			map[string][]string{"192.0.2.1:80/tcp": {"10.0.0.1:1", "10.0.0.2:3"}, "192.0.2.2:80/tcp": {"10.0.0.1:2", "10.0.0.2:4"}}},
		{"host port", []ports{{host(tcp(8080, 80))}, {host(tcp(8080, 3000)), host(tcp(8443, 443))}},
			map[string][]string{"0.0.0.0:8080/tcp": {"10.0.0.1:80"}}},
		{"two updates", []ports{{tcp(8080, 80)}, {tcp(8080, 3000)}, {tcp(8080, 80)}},
			map[string][]string{"0.0.0.0:8080/tcp": {"10.0.0.1:80", "10.0.0.2:3000", "10.0.0.3:80"}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"a": {ID: "a", Addr: ip("192.0.2.1")}, "b": {ID: "b", Addr: ip("192.0.2.2")}}, Tasks: map[api.TaskID]*api.Task{}}
			svc := &api.Service{ID: "web", SpecVersion: 1, Ports: tt.updates[0], Spec: api.ServiceSpec{Ports: tt.updates[0]}}
			for i, ports := range tt.updates {
				version := api.Index(i + 1)
				if i > 0 {
					svc = updated(svc, version, func(s *api.ServiceSpec) { s.Ports, s.Task.Image = ports, fmt.Sprint(version) })
				}
				node := []string{"a", "b"}[min(i, 1)]
				created := task(fmt.Sprint("t", version), "web", node, fmt.Sprint("10.0.0.", version), api.EndpointReady)
				created.SpecVersion = version
				snap.Tasks[created.ID] = created
			}
			snap.Services = map[api.ServiceID]*api.Service{"web": svc}
			if diff := cmp.Diff(tt.want, published(snap, "a")); diff != "" {
				t.Errorf("backends (-want +got):\n%s", diff)
			}
		})
	}
}

// published returns the backends of each published port of a node.
func published(snap *api.Snapshot, node api.NodeID) map[string][]string {
	out := map[string][]string{}
	for _, f := range Plan(snap, node, nil, nil).Frontends {
		key := fmt.Sprintf("%s/%s", netip.AddrPortFrom(f.Addr, f.Port), f.Protocol)
		for _, b := range f.Backends {
			out[key] = append(out[key], netip.AddrPortFrom(b.Addr, b.Port).String())
		}
	}
	return out
}

// A change of the ports alone replaces no tasks. It applies to current tasks, but not to tasks that
// a running update is about to replace.
func TestPortsWithoutNewTasks(t *testing.T) {
	ports := func(published, target uint16) []api.Port {
		return []api.Port{{Published: published, Target: target, Protocol: api.TCP}}
	}
	svc := &api.Service{ID: "web", SpecVersion: 1, Ports: ports(8080, 80), Spec: api.ServiceSpec{Ports: ports(8080, 80)}}
	svc = updated(svc, 2, func(s *api.ServiceSpec) { s.Task.Image = "2" })
	svc = updated(svc, 3, func(s *api.ServiceSpec) { s.Ports = ports(8080, 3000) })
	snap := &api.Snapshot{
		Nodes:    map[api.NodeID]*api.Node{"a": {ID: "a", Addr: ip("192.0.2.1")}},
		Services: map[api.ServiceID]*api.Service{"web": svc},
		Tasks:    map[api.TaskID]*api.Task{},
	}
	for version := range api.Index(3) { // the service has no ports of version 0
		created := task(fmt.Sprint("t", version), "web", "a", fmt.Sprint("10.0.0.", version), api.EndpointReady)
		created.SpecVersion = version
		snap.Tasks[created.ID] = created
	}
	want := map[string][]string{"0.0.0.0:8080/tcp": {"10.0.0.0:3000", "10.0.0.1:80", "10.0.0.2:3000"}}
	if diff := cmp.Diff(want, published(snap, "a")); diff != "" {
		t.Errorf("backends (-want +got):\n%s", diff)
	}
}

// Services that change to another network together can reach each other during the update, from old
// and new tasks.
func TestNetworksDuringUpdate(t *testing.T) {
	snap := &api.Snapshot{
		Nodes: map[api.NodeID]*api.Node{"a": {ID: "a", Addr: ip("192.0.2.1")}},
		Networks: map[api.NetworkID]*api.Network{
			"old": {ID: "old", Name: "old", Number: 7}, "new": {ID: "new", Name: "new", Number: 3, Encrypted: true, Internal: true},
		},
		Services: map[api.ServiceID]*api.Service{},
		Tasks: map[api.TaskID]*api.Task{
			"w1": task("w1", "web", "a", "10.0.0.1", api.EndpointReady, "old"),
			"w2": task("w2", "web", "a", "10.0.0.2", api.EndpointPending, "new"),
			"d1": task("d1", "db", "a", "10.0.0.3", api.EndpointReady, "old"),
			"d2": task("d2", "db", "a", "10.0.0.4", api.EndpointReady, "new"),
			"x":  task("x", "other", "a", "10.0.0.5", api.EndpointReady, "old"),
		},
	}
	for name, network := range map[string]string{"web": "new", "db": "new", "other": "old"} {
		svc := &api.Service{ID: api.ServiceID(name), VIP: ip("10.0.1.1"), Spec: api.ServiceSpec{Name: name, Networks: []string{network}}}
		if name == "db" {
			svc.VIP, svc.Spec.EndpointMode = netip.Addr{}, api.EndpointDNSRR
		}
		snap.Services[svc.ID] = svc
	}
	endpoint := func(addr string, outside bool, networks ...uint32) api.PlanEndpoint {
		return api.PlanEndpoint{Addr: ip(addr), Node: ip("192.0.2.1"), Networks: networks, Outside: outside, Encrypted: !outside}
	}
	want := []api.PlanEndpoint{
		endpoint("10.0.0.1", true, 3, 7), endpoint("10.0.0.2", false, 3),
		endpoint("10.0.0.3", true, 3, 7), endpoint("10.0.0.4", false, 3),
		endpoint("10.0.0.5", true, 7),
	}
	if diff := cmp.Diff(want, Plan(snap, "a", nil, nil).Endpoints, byValue); diff != "" {
		t.Errorf("endpoints (-want +got):\n%s", diff)
	}
	zone := Names(snap, "a")
	clients := map[netip.Addr][]uint32{}
	for addr, client := range zone.Clients {
		clients[addr] = client.Networks
	}
	if diff := cmp.Diff(map[netip.Addr][]uint32{
		ip("10.0.0.1"): {7, 3}, ip("10.0.0.2"): {3}, ip("10.0.0.3"): {7, 3}, ip("10.0.0.4"): {3}, ip("10.0.0.5"): {7},
	}, clients, byValue); diff != "" {
		t.Errorf("clients (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(ips("10.0.0.3", "10.0.0.4"), zone.Names[3]["db"][0].Addrs, byValue); diff != "" {
		t.Errorf("db (-want +got):\n%s", diff)
	}
}

// An old task gets its service's new host port only if no other service has that port on the node.
func TestHostPortStaysWithItsService(t *testing.T) {
	for _, id := range []api.ServiceID{"a-newcomer", "z-newcomer"} {
		taken := []api.Port{{Published: 9000, Target: 80, Protocol: api.TCP, Host: true}}
		before := []api.Port{{Published: 8080, Target: 80, Protocol: api.TCP}}
		owner := &api.Service{ID: "owner", Ports: taken, Spec: api.ServiceSpec{Ports: taken}}
		newcomer := &api.Service{ID: id, Ports: before, Spec: api.ServiceSpec{Ports: before}}
		newcomer = updated(newcomer, 2, func(s *api.ServiceSpec) { s.Ports, s.Task.Image = taken, "2" })
		snap := &api.Snapshot{
			Nodes:    map[api.NodeID]*api.Node{"a": {ID: "a", Addr: ip("192.0.2.1")}},
			Services: map[api.ServiceID]*api.Service{owner.ID: owner, id: newcomer},
			Tasks: map[api.TaskID]*api.Task{
				"t1": task("t1", "owner", "a", "10.0.0.1", api.EndpointReady),
				"t2": task("t2", string(id), "a", "10.0.0.2", api.EndpointReady),
			},
		}
		if diff := cmp.Diff(map[string][]string{"0.0.0.0:9000/tcp": {"10.0.0.1:80"}}, published(snap, "a")); diff != "" {
			t.Errorf("backends beside %s (-want +got):\n%s", id, diff)
		}
	}
}
