package network

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// richBlog is blog with all that makes the planners read more of a task: routes, a front door, a canary, ports of an
// earlier version, host names, the nodes' network, a reach, a service whose clients wait, one without networks,
// and trusted proxies.
func richBlog() *api.Snapshot {
	snap := blog()
	web, db := snap.Services["web"], snap.Services["db"]
	web.Stack, web.SpecVersion, web.Update = "blog", 2, &api.UpdateStatus{State: api.UpdateRunning, Canary: true}
	web.Past = []api.PastPorts{{SpecVersion: 1, Ports: []api.Port{{Published: 8080, Target: 81, Protocol: api.TCP}}}}
	web.Spec.Canary, web.Spec.HTTP = &api.Canary{Percent: 10}, []api.HTTPRoute{{Host: "blog.example.com"}}
	web.Spec.Task.Hostname = "{{.Service.Name}}-{{.Task.Slot}}-{{.Node.Hostname}}"
	db.Stack, db.Spec.Reach = "blog", &api.Reach{Targets: []api.Target{{Host: "web"}, {Host: "agent"}}}
	web.Ports[0].Allow, web.Spec.Connections = "list:office", api.Rate{Count: 1, Per: time.Second}
	snap.Cluster.HTTP = &api.HTTPSettings{TrustedLists: []api.ListName{"cdn"}, TrustedServices: []api.ServiceID{"cache"}}
	snap.Networks["front"].Stack = "blog"
	snap.Services["agent"] = &api.Service{ID: "agent", Stack: "blog", Spec: api.ServiceSpec{Name: "blog_agent", Alias: "agent", Task: api.TaskSpec{NetworkMode: api.NetworkHost}}}
	snap.Services["door"] = &api.Service{ID: "door", Spec: api.ServiceSpec{Name: "orch-http", Task: api.TaskSpec{Door: true}}}
	snap.Services["cache"] = &api.Service{ID: "cache", VIP: ip("10.128.0.4"), Spec: api.ServiceSpec{Name: "blog_cache", Networks: []string{"blog_back"}}}
	snap.Services["alone"] = &api.Service{ID: "alone", Spec: api.ServiceSpec{Name: "alone", Task: api.TaskSpec{Hostname: "alone"}}}
	for _, t := range []*api.Task{
		task("a1", "alone", "b", "10.128.0.23", api.EndpointReady),
		task("c1", "cache", "b", "10.128.0.21", api.EndpointPending, "back"),
		task("c2", "cache", "b", "10.128.0.22", api.EndpointPending, "back"),
		task("h1", "agent", "b", "", api.EndpointReady),
		task("f1", "door", "a", "10.128.0.30", api.EndpointReady),
		task("f2", "door", "b", "10.128.0.31", api.EndpointReady),
	} {
		snap.Tasks[t.ID] = t
	}
	snap.Services["cache"].Spec.Replicas = 1
	for _, id := range []api.TaskID{"c1", "c2"} {
		snap.Tasks[id].Desired, snap.Tasks[id].Successor = api.DesiredRun, true
	}
	return snap
}

func oneOf[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

// anyChange changes one field of one object, or deletes a task.
func anyChange(random *rand.Rand, snap *api.Snapshot) api.Change {
	if random.IntN(4) == 0 {
		return anyChangeOfAService(random, snap)
	}
	all := richBlog().Tasks
	id := oneOf(random, api.SortedKeys(all)...)
	if snap.Tasks[id] == nil {
		return api.Change{Task: all[id]}
	}
	t, node, svc, cluster := *snap.Tasks[id], *snap.Nodes["b"], *richBlog().Services["web"], *snap.Cluster
	if web := snap.Services["web"]; web != nil {
		svc = *web
	}
	c := api.Change{Task: &t}
	oneOf(random,
		func() { c = api.DeleteTask(&t) },
		func() { t.Meta.Modified++ },
		func() { t.ServiceID = oneOf(random, api.SortedKeys(richBlog().Services)...) },
		func() { t.ServiceName = oneOf(random, "one", "other") },
		func() { t.Stack = oneOf(random, "blog", "shop") },
		func() { t.Slot = random.IntN(3) },
		func() { t.SpecVersion = api.Index(1 + random.IntN(2)) },
		func() { t.NodeID = oneOf[api.NodeID](random, "", "a", "b", "b", "c") },
		func() { t.Networks = []api.NetworkID{oneOf[api.NetworkID](random, "front", "back")} },
		func() { t.Endpoint.Addr = ip(fmt.Sprint("10.128.1.", random.IntN(250))) },
		func() { t.Endpoint.Addr = all["c1"].Endpoint.Addr },
		func() { t.Endpoint.Since++ },
		func() {
			t.Endpoint.State = oneOf(random, api.EndpointPending, api.EndpointReady, api.EndpointDraining, api.EndpointGone)
		},
		func() { t.Desired = oneOf(random, api.DesiredRun, api.DesiredStop, api.DesiredRemove) },
		func() {
			t.Status.State = oneOf(random, api.TaskPending, api.TaskAssigned, api.TaskPreparing, api.TaskStarting, api.TaskRunning, api.TaskShutdown, api.TaskOrphaned)
		},
		func() { t.Status.ExposedPort++ },
		func() { t.Status.AwaitsPeers = !t.Status.AwaitsPeers },
		func() { t.Successor = !t.Successor },
		func() { t.Followed = !t.Followed },
		func() { t.Endpoint.Closed = !t.Endpoint.Closed },
		func() { t.Reason = oneOf(random, "", api.ReasonNoNode.Text()) },
		func() { t.Spec.Container = &api.ContainerOptions{DNSSearch: []string{fmt.Sprint(random.Int())}} },
		func() {
			c = setList(snap, oneOf(random, "office", "cdn"), fmt.Sprintf("2001:db8:%x:%x::/64", random.IntN(1<<16), random.IntN(1<<16)))[0]
		},
		func() { node.Meta.Modified, c = node.Meta.Modified+1, api.Change{Node: &node} },
		func() {
			node.State, c = oneOf(random, api.NodeReady, api.NodeReady, api.NodeDown), api.Change{Node: &node}
		},
		func() { svc.Meta.Modified, c = svc.Meta.Modified+1, api.Change{Service: &svc} },
		func() { svc.Spec.Balance.Local, c = !svc.Spec.Balance.Local, api.Change{Service: &svc} },
		func() {
			cluster.AddrCursor, c = ip(fmt.Sprint("10.128.1.", random.IntN(250))), api.Change{Cluster: &cluster}
		},
		func() {
			cluster.Return, c = oneOf(random, api.ReturnDSR, api.ReturnTunnel), api.Change{Cluster: &cluster}
		},
	)()
	return c
}

// anyChangeOfAService changes one field of a service, deletes it, lets it depart, or creates it again.
func anyChangeOfAService(random *rand.Rand, snap *api.Snapshot) api.Change {
	all := richBlog().Services
	id := oneOf(random, api.SortedKeys(all)...)
	if snap.Services[id] == nil {
		cluster := *snap.Cluster
		cluster.Departing = []api.Departing{{ID: id, Name: all[id].Spec.Name, VIP: all[id].VIP, Networks: all[id].Spec.Networks}}
		if len(snap.Cluster.Departing) > 0 {
			cluster.Departing = nil
		}
		return oneOf(random, api.Change{Service: all[id]}, api.Change{Cluster: &cluster})
	}
	svc := *snap.Services[id]
	c := api.Change{Service: &svc}
	oneOf(random,
		func() { c.Delete = len(snap.Cluster.Departing) == 0 },
		func() { svc.Spec.Networks = oneOf(random, nil, []string{"blog_front"}, []string{"blog_back"}) },
		func() { svc.Spec.Alias = oneOf(random, "web", "other") },
		func() { svc.Spec.Replicas = random.IntN(3) },
		func() { svc.GaveRoutes = !svc.GaveRoutes },
		func() { svc.Spec.HTTP = oneOf(random, nil, []api.HTTPRoute{{Host: "wiki.lan"}}) },
		func() {
			svc.Spec.HTTP = []api.HTTPRoute{{Host: "a.example.com", ForwardAuth: &api.ForwardAuth{URL: "http://web"}}}
		},
		func() {
			svc.Ports = []api.Port{{Published: 8080, Target: 80, Protocol: api.TCP, Host: random.IntN(2) == 0}}
		},
	)()
	return c
}

// nextInput returns the input after some changes. Now and then, the view is a whole new one, as from another manager.
func nextInput(random *rand.Rand, in Input) Input {
	for range 1 + random.IntN(2) {
		in.View = in.View.With([]api.Change{anyChange(random, in.View)})
	}
	switch v := in.View; random.IntN(20) {
	case 0:
		whole := api.Snapshot{Cluster: v.Cluster, Nodes: v.Nodes, Services: v.Services, Tasks: v.Tasks, Networks: v.Networks, Records: v.Records}
		in.View = whole.With([]api.Change{{}})
	case 1:
		in.Suspects = map[api.NodeID]bool{"b": random.IntN(2) == 0}
	case 2, 3:
		in.Links = map[api.TaskID]int{oneOf[api.TaskID](random, "w1", "w5", "f1", "unknown"): 7, "d1": 8 + random.IntN(2)}
	}
	return in
}

// Whatever a planner skips, its result is the plan from nothing, and its earlier results stay as they were.
func TestPlannerAgreesWithTheWholePlan(t *testing.T) {
	whole := func(in Input) Result {
		r, _ := new(Planner).Plan(in)
		return r
	}
	var skipped, amended int
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		in := Input{View: richBlog(), Node: "a", Suspects: map[api.NodeID]bool{"b": seed%5 == 0}, Links: map[api.TaskID]int{"w1": 7, "d1": 8}}
		if seed%4 != 0 {
			in.View.Services["db"].Spec.Reach = nil
		}
		var planner Planner
		var last, lastWanted Result
		for step := range 30 {
			stored := nextInput(random, in)
			in = stored
			if random.IntN(10) == 0 { // what gossip says is in one view only
				in.View = in.View.With([]api.Change{anyChange(random, in.View)})
			}
			got, changed := planner.Plan(in)
			want := whole(in)
			switch {
			case !reflect.DeepEqual(want, got):
				t.Fatalf("seed %d, step %d (-whole +planner):\n%s", seed, step, cmp.Diff(want, got, byValue))
			case !reflect.DeepEqual(lastWanted, last):
				t.Fatalf("seed %d, step %d: the previous result has changed:\n%s", seed, step, cmp.Diff(lastWanted, last, byValue))
			case !changed && !reflect.DeepEqual(last, got):
				t.Fatalf("seed %d, step %d: the planner reports no change:\n%s", seed, step, cmp.Diff(last, got, byValue))
			case !changed:
				skipped++
			case step > 0 && &got.Plan.Members[0] == &last.Plan.Members[0]:
				amended++
			}
			in = stored
			last, lastWanted = got, want
		}
	}
	if skipped < 500 || amended < 500 {
		t.Errorf("of 9,000 plans, only %d were skipped and %d amended", skipped, amended)
	}
}

// stacks returns a cluster with one network and two tasks for each stack. Node a runs a task of the first.
func stacks(count int) *api.Snapshot {
	snap := blog()
	clear(snap.Services)
	clear(snap.Tasks)
	for i := range count {
		name := fmt.Sprint("s", i)
		snap.Networks[api.NetworkID(name)] = &api.Network{ID: api.NetworkID(name), Name: name, Number: uint32(10 + i)}
		snap.Services[api.ServiceID(name)] = &api.Service{
			ID: api.ServiceID(name), VIP: ip(fmt.Sprintf("10.129.%d.%d", i/250, i%250)), Spec: api.ServiceSpec{Name: name, Networks: []string{name}},
		}
		for replica := range 2 {
			t := task(fmt.Sprint(name, ".", replica), name, "b", fmt.Sprintf("10.%d.%d.%d", 130+replica, i/250, i%250), api.EndpointReady, api.NetworkID(name))
			snap.Tasks[t.ID] = t
		}
	}
	snap.Tasks["s0.0"].NodeID = "a"
	return snap.With([]api.Change{{}}) // begins a lineage
}

// A change allocates hardly more objects in a cluster that is a hundred times as large.
func TestAllocationsOfAChange(t *testing.T) {
	drain := func(id api.TaskID) func(*api.Snapshot) api.Change {
		return func(snap *api.Snapshot) api.Change {
			draining := *snap.Tasks[id]
			draining.Endpoint.State = api.EndpointDraining
			return api.Change{Task: &draining}
		}
	}
	for name, change := range map[string]func(*api.Snapshot) api.Change{
		"a remote task drains": drain("s0.1"),
		"an own task drains":   drain("s0.0"),
		"a task is deleted":    func(snap *api.Snapshot) api.Change { return api.DeleteTask(snap.Tasks["s0.1"]) },
		"a service is deleted": func(snap *api.Snapshot) api.Change { return api.Change{Service: snap.Services["s1"], Delete: true} },
	} {
		allocations := func(count int) float64 {
			before := stacks(count)
			views := []*api.Snapshot{before, before.With([]api.Change{change(before)})}
			var planner Planner
			return testing.AllocsPerRun(10, func() {
				for _, view := range views {
					planner.Plan(Input{View: view, Node: "a"})
				}
			})
		}
		if small, large := allocations(10), allocations(1000); large > 1.5*small {
			t.Errorf("%s: %v allocations with 1,000 stacks, and %v with 10", name, large, small)
		}
	}
}

// Of the steps of a task on another node, only those need a plan that change who gets clients.
func TestStepsOfARemoteTask(t *testing.T) {
	current := task("new", "web", "b", "10.128.0.40", api.EndpointPending, "front")
	view, planned := blog().With([]api.Change{{}}), map[string]bool{}
	var planner Planner
	planner.Plan(Input{View: view, Node: "a"})
	for _, step := range []struct {
		name string
		take func(*api.Task)
	}{
		{"assigned", func(t *api.Task) { t.Status.State = api.TaskAssigned }},
		{"preparing", func(t *api.Task) { t.Status.State = api.TaskPreparing }},
		{"starting", func(t *api.Task) { t.Status.State = api.TaskStarting }},
		{"running", func(t *api.Task) { t.Status.State = api.TaskRunning }},
		{"ready", func(t *api.Task) { t.Endpoint.State = api.EndpointReady }},
		{"draining", func(t *api.Task) { t.Endpoint.State = api.EndpointDraining }},
		{"told to stop", func(t *api.Task) { t.Desired = api.DesiredStop }},
		{"gone", func(t *api.Task) { t.Status.State, t.Endpoint.State = api.TaskShutdown, api.EndpointGone }},
		{"removed", func(t *api.Task) { t.Status.Removed = true }},
	} {
		next := *current
		step.take(&next)
		current, view = &next, view.With([]api.Change{{Task: &next}})
		if _, changed := planner.Plan(Input{View: view, Node: "a"}); changed {
			planned[step.name] = true
		}
	}
	if want := map[string]bool{"assigned": true, "starting": true, "ready": true, "draining": true, "gone": true}; !maps.Equal(planned, want) {
		t.Errorf("planned after %v, want %v", planned, want)
	}
}

// The front door makes a node's zone no larger, unless it may have to look up a server.
func TestTheFrontDoorNeedsNoNamesOfTasks(t *testing.T) {
	snap := richBlog()
	maps.DeleteFunc(snap.Tasks, func(id api.TaskID, t *api.Task) bool { return t.NodeID == "a" && id != "f1" })
	if zone := Names(snap, "a"); len(zone.Names)+len(zone.Hosts) > 0 {
		t.Errorf("a node with only a front door has names: %v, %v", zone.Names, zone.Hosts)
	}
	snap.Services["web"].Spec.HTTP[0].ForwardAuth = &api.ForwardAuth{URL: "http://blog-web-1/auth"}
	if Names(snap, "a").Hosts[2]["blog-web-1"] == nil {
		t.Error("the front door cannot look up the server of forward_auth")
	}
}

// The zone has the name of each front door once, for the clients on networks with a route.
func TestNamesOfFrontDoors(t *testing.T) {
	snap := richBlog()
	snap.Services["web"].Spec.Networks = []string{"blog_front"}
	for _, t := range snap.Tasks {
		if t.ServiceID == "web" {
			t.Networks = []api.NetworkID{"front"}
		}
	}
	zone := Names(snap, "a")
	if zone.Hosts[2]["f2"] != nil || zone.Hosts[api.DoorNetwork]["f2"] == nil || zone.Pointers[api.DoorNetwork][ip("10.128.0.31")] == nil {
		t.Errorf("the front door's name is not on its own network alone: %v", zone.Hosts)
	}
	for task, want := range map[api.TaskID][]uint32{"w1": {2, api.DoorNetwork}, "d1": {1}} {
		if diff := cmp.Diff(want, zone.Clients[zone.Tasks[task]].Networks); diff != "" {
			t.Errorf("networks of %s (-want +got):\n%s", task, diff)
		}
	}
}
