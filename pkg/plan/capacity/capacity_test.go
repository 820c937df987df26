package capacity

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

type edit = func(*api.ServiceSpec)

func service(name string, edits ...edit) api.Change {
	svc := &api.Service{ID: api.ServiceID(name), Spec: api.ServiceSpec{Name: name, Mode: api.ModeReplicated, Replicas: 1}}
	for _, e := range edits {
		e(&svc.Spec)
	}
	return api.Change{Service: svc}
}

func replicas(n int) edit            { return func(s *api.ServiceSpec) { s.Replicas = n } }
func networks(names ...string) edit  { return func(s *api.ServiceSpec) { s.Networks = names } }
func dnsrr(s *api.ServiceSpec)       { s.EndpointMode = api.EndpointDNSRR }
func global(s *api.ServiceSpec)      { s.Mode = api.ModeGlobal }
func startsFirst(s *api.ServiceSpec) { s.Update.Order = api.StartFirst }

func ports(first, n int, host bool) edit {
	return func(s *api.ServiceSpec) {
		for i := range n {
			s.Ports = append(s.Ports, api.Port{Published: uint16(first + i), Target: 80, Protocol: api.UDP, Host: host})
		}
	}
}

func where(key, value string) edit {
	return func(s *api.ServiceSpec) {
		s.Placement.Constraints = []api.Constraint{{Key: key, Op: api.OpEqual, Value: value}}
	}
}

func reach(host string) edit {
	return func(s *api.ServiceSpec) { s.Reach = &api.Reach{Targets: []api.Target{{Host: host}}} }
}

func node(i int) api.Change {
	name := fmt.Sprint("n", i)
	return api.Change{Node: &api.Node{ID: api.NodeID(name), Hostname: name, State: api.NodeReady, Addr: netip.AddrFrom4([4]byte{192, 0, byte(i >> 8), byte(i)})}}
}

func times(n int, one func(i int) api.Change) (changes []api.Change) {
	for i := range n {
		changes = append(changes, one(i))
	}
	return changes
}

func state(nodes int, changes ...api.Change) *api.Snapshot {
	return new(api.Snapshot).With(append(times(nodes, node), changes...))
}

func list(changes ...api.Change) []api.Change { return changes }

// media returns services with 500 ports each.
func media(n int, host bool, more ...func(i int) edit) []api.Change {
	return times(n, func(i int) api.Change {
		edits := []edit{ports(10000+500*i, 500, host)}
		for _, m := range more {
			edits = append(edits, m(i))
		}
		return service(fmt.Sprint("m", i), edits...)
	})
}

// stacks returns services that each have a network of their own and a shared one.
func stacks(n int) []api.Change {
	return times(n, func(i int) api.Change { return service(fmt.Sprint("s", i), networks("proxy", fmt.Sprint("own", i))) })
}

func task(id int, service api.ServiceID, node api.NodeID) api.Change {
	return api.Change{Task: &api.Task{
		ID: api.TaskID(fmt.Sprint("t", id)), ServiceID: service, NodeID: node, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning},
		Endpoint: api.Endpoint{Addr: netip.AddrFrom4([4]byte{10, byte(id >> 16), byte(id >> 8), byte(id)}), State: api.EndpointReady},
	}}
}

func TestExceededTable(t *testing.T) {
	labelled := node(0)
	labelled.Node.Labels = map[string]string{"edge": "yes"}
	drained := node(0)
	drained.Node.Availability = api.AvailabilityDrain
	overfull := state(1, media(17, false)...)
	job := func(s *api.ServiceSpec) { s.Mode, s.Replicas = api.ModeReplicatedJob, 100_000 }
	callers := times(60, func(i int) api.Change { return service(fmt.Sprint("c", i), reach("db")) })
	stopping := times(20_000, func(i int) api.Change { return task(i, "removed", "n0") })
	for name, c := range map[string]struct {
		before  *api.Snapshot
		changes []api.Change
		want    string
	}{
		"the last port":         {state(1, media(16, false)...), list(service("x", ports(1, 174, false))), ""},
		"one port more":         {state(1, media(16, false)...), list(service("x", ports(1, 175, false))), "8192 virtual IPs and published ports: x"},
		"host ports together":   {state(2), media(17, true), "8517 virtual IPs and published ports: m0"},
		"host ports kept apart": {state(2), media(17, true, func(i int) edit { return where("node.hostname", fmt.Sprint("n", i%2)) }), ""},
		"the last replica":      {state(1), list(service("x", dnsrr, replicas(65535))), ""},
		"one replica more":      {state(1), list(service("x", dnsrr, replicas(65536))), "65537 tasks with an address: x"},
		"start-first":           {state(1, service("x", replicas(40_000))), list(service("x", replicas(40_000), startsFirst)), "80000 tasks with an address: x"},
		"replicas times ports":  {state(1, service("x", ports(1, 500, false))), list(service("x", ports(1, 500, false), replicas(130))), "65631 backends: x"},
		"the node's network": {state(1), list(service("x", replicas(100_000), func(s *api.ServiceSpec) {
			s.Task.NetworkMode, s.EndpointMode = api.NetworkHost, api.EndpointNone
		})), ""},
		"a job all at once":       {state(1), list(service("x", job)), "100000 tasks with an address: x"},
		"a job in parts":          {state(1), list(service("x", job, func(s *api.ServiceSpec) { s.MaxConcurrent = 10 })), ""},
		"removed tasks still run": {state(1, stopping...), list(service("x", replicas(50_000))), "70001 tasks with an address: x"},
		"the last node":           {state(4095), list(node(4095)), ""},
		"one node more":           {state(4096), list(node(4096)), "4097 nodes: "},
		"a node joins again":      {state(4096), list(node(7)), ""},
		"a node for a global one": {state(129, service("x", global, ports(1, 500, false))), list(node(129)), "65631 backends: "},
		"a label for a global one": {
			state(1, service("y", replicas(65_000)), service("x", global, ports(1, 500, false), where("node.labels.edge", "yes"))), list(labelled), "66003 backends: ",
		},
		"tasks with a reach": {state(9), list(service("x", reach("db"), replicas(9000))), "9001 tasks with a reach on one node: x"},
		"the same, kept apart": {state(9), list(service("x", reach("db"), replicas(9000), func(s *api.ServiceSpec) {
			s.Placement.MaxReplicasPerNode = 1000
		})), ""},
		"a named service grows":     {state(1, append(callers, service("db"))...), list(service("db", replicas(60_000))), "3600120 addresses in the lists of reach: "},
		"stacks on one node":        {state(1), stacks(512), "262656 pairs of network combinations: "},
		"stacks on a hundred nodes": {state(100), stacks(2000), ""},

		"overfull: growth":          {overfull, list(service("x")), "8518 virtual IPs and published ports: x"},
		"overfull: fewer ports":     {overfull, list(service("m0", ports(10000, 499, false))), ""},
		"overfull: a removal":       {overfull, list(api.Change{Service: overfull.Services["m0"], Delete: true}), ""},
		"overfull: other growth":    {overfull, list(service("x", dnsrr, replicas(10)), node(1)), ""},
		"overfull: a drain":         {overfull, list(drained), ""},
		"overfull: ports that move": {overfull, list(service("m0"), service("x", dnsrr, ports(10000, 500, false))), ""},
	} {
		t.Run(name, func(t *testing.T) {
			got := ""
			if e := exceededTable(c.before, c.changes); e != nil {
				got = fmt.Sprintf("%d %s: %s", e.Needed, e.What, e.Service)
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// The count is never below a node's real plan, wherever the tasks run. An update that mayGrow skips does not change the count.
func TestCountCoversThePlan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		snap, tasks := state(3), 0
		for i := range rapid.IntRange(1, 5).Draw(t, "services") {
			name := fmt.Sprint("s", i)
			svc := service(name, drawSpec(t, i)).Service
			if svc.Ports = svc.Spec.Ports; svc.Spec.EndpointMode != api.EndpointDNSRR {
				svc.VIP = netip.AddrFrom4([4]byte{10, 200, 0, byte(i)})
			}
			snap = snap.With(list(api.Change{Service: svc}))
			for slot := range 3 {
				alone := svc.Spec.Mode.Global() || len(svc.Ports) > 0 && svc.Ports[0].Host
				on := node(rapid.IntRange(0, 2).Draw(t, "node")).Node
				if alone {
					on = node(slot).Node
				}
				if tasks++; mayRunOn(svc, on) && (svc.Spec.Mode.Global() || slot < svc.Spec.Replicas) {
					snap = snap.With(list(task(tasks, svc.ID, on.ID)))
				}
			}
		}
		specs := &api.Snapshot{Nodes: snap.Nodes, Services: snap.Services}
		counted := count(specs).total
		for id := range snap.Nodes {
			for table, has := range entriesOf(network.Plan(snap, id, nil, nil)) {
				if has > counted[table] {
					t.Errorf("node %s has %d %s, but the count is %d", id, has, limits[table].What, counted[table])
				}
			}
		}
		if update := service("s0", drawSpec(t, 0)); !mayGrow(specs, update) && count(specs.With(list(update))).total != counted {
			t.Errorf("an update to %+v changes the count unnoticed", update.Service.Spec)
		}
	})
}

// Each trusted proxy splits a blocked range of IPv6 into about a hundred. Either change may be the last one.
func TestBlocksThatDoNotFit(t *testing.T) {
	setList := func(snap *api.Snapshot, name string, content network.AddressList) []api.Change {
		changes, err := network.ListRecords.Put(snap, name, &content)
		if err != nil {
			t.Fatal(err)
		}
		return changes
	}
	var proxies network.AddressList
	for i := range 7000 {
		proxies.Ranges = append(proxies.Ranges, netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 0x10, byte(i >> 8), byte(i), 15: 1}), 128))
	}
	snap := state(1, api.Change{Cluster: &api.Cluster{ID: "c"}})
	snap = snap.With(setList(snap, "cdn", proxies))
	block := setList(snap, "all", network.AddressList{Ranges: []netip.Prefix{netip.MustParsePrefix("2000::/3")}, Blocked: true})
	trust := list(api.Change{Cluster: &api.Cluster{ID: "c", HTTP: &api.HTTPSettings{TrustedLists: []api.ListName{"cdn"}}}})
	for name, order := range map[string][2][]api.Change{"block, then trust": {block, trust}, "trust, then block": {trust, block}} {
		if e := Exceeded(snap, order[0]); e != nil {
			t.Errorf("%s: the first change: %v", name, e)
		}
		if e := Exceeded(snap.With(order[0]), order[1]); e == nil || e.Limit != limits[listEntries] {
			t.Errorf("%s: the second change: %v", name, e)
		}
	}
}

func drawSpec(t *rapid.T, i int) edit {
	choices := []edit{global, dnsrr, startsFirst, replicas(3), ports(100*i+1, 3, false), ports(100*i+50, 2, true), where("node.hostname", "n1"), reach("s0")}
	chosen := rapid.SliceOfNDistinct(rapid.IntRange(0, len(choices)-1), 0, 4, func(n int) int { return map[bool]int{true: 4, false: n}[n == 5] }).Draw(t, "settings")
	return func(s *api.ServiceSpec) {
		for _, n := range chosen {
			choices[n](s)
		}
	}
}

func entriesOf(plan api.NetworkPlan) amounts {
	has := amounts{nodes: len(plan.Members), endpoints: len(plan.Endpoints), frontends: len(plan.Frontends)}
	for _, f := range plan.Frontends {
		has[backends] += len(f.Backends)
	}
	for _, r := range plan.Rules.Reaches {
		has[callers] += len(r.Tasks)
		has[reachEntries] += len(r.Ranges)
	}
	return has
}

// large returns 100 nodes with 600 services and 3,000 tasks.
func large() *api.Snapshot {
	services := times(600, func(i int) api.Change {
		return service(fmt.Sprint("s", i), replicas(5), networks("proxy", fmt.Sprint("own", i/5)))
	})
	tasks := times(3000, func(i int) api.Change { return task(i, services[i/5].Service.ID, "n0") })
	return state(100, append(services, tasks...)...)
}

// A new image is accepted without a look at other services.
func TestUpdateCountsNothing(t *testing.T) {
	snap := large()
	next := *snap.Services["s0"]
	next.Spec.Task.Image = "app:2"
	changes := list(api.Change{Service: &next})
	if allocs := testing.AllocsPerRun(3, func() { Exceeded(snap, changes) }); allocs > 10 {
		t.Errorf("%v allocations, want at most 10", allocs)
	}
}

func BenchmarkScale(b *testing.B) {
	snap, changes := large(), list(service("s0", replicas(6)))
	b.ReportAllocs()
	for b.Loop() {
		Exceeded(snap, changes)
	}
}

func TestManualHasTheLimits(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	var got, want []string
	for line := range strings.Lines(string(page)) {
		if cells := strings.Split(line, " | "); len(cells) == 3 && cells[1] != "at most" {
			got = append(got, cells[0]+" "+strings.ReplaceAll(cells[1], ",", ""))
		}
	}
	for _, l := range append(limits[:], taskLimit) {
		want = append(want, fmt.Sprintf("| %s %d", l.What, l.Most))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the table in docs/reference/limits.md (-want +got):\n%s", diff)
	}
}
