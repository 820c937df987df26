package httpproxy

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/wire"
	"github.com/orch-dev/orch/pkg/plan/routing"
)

// A front door that gets only changes does the same as one that gets the last plan as a whole.
func TestChanges(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			view := new(api.Snapshot)
			suspects := map[api.NodeID]bool{}
			var planner routing.Planner
			sent, received, door := &api.DoorPlan{}, &api.DoorPlan{}, New(Config{})
			for step := range 100 {
				if random.IntN(20) == 0 {
					suspects = map[api.NodeID]bool{"n1": random.IntN(2) == 0}
				}
				for range 1 + random.IntN(3) {
					view = view.With([]api.Change{randomChange(random, view)})
				}
				view.Index++
				plan, whole := planner.Plan(view, "n0", suspects), new(routing.Planner).Plan(view, "n0", suspects)
				comparePlans(t, step, "planned", whole, plan)
				if random.IntN(4) == 0 {
					continue // the front door is late
				}
				received = transmit(t, sent, plan).Apply(received)
				sent = plan
				comparePlans(t, step, "received", whole, received)
				fresh := New(Config{})
				for d, p := range map[*Door]*api.DoorPlan{door: received, fresh: whole} {
					if err := d.Apply(t.Context(), p); err != nil {
						t.Fatal(err)
					}
				}
				if diff := cmp.Diff(describe(t, fresh), describe(t, door), comparable); diff != "" {
					t.Fatalf("step %d, in force (-whole +changes):\n%s", step, diff)
				}
			}
		})
	}
}

var comparable = cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}, netip.Prefix{})

func comparePlans(t *testing.T, step int, what string, want, got *api.DoorPlan) {
	t.Helper()
	if diff := cmp.Diff(want, got, comparable, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("step %d, %s (-whole +changes):\n%s", step, what, diff)
	}
}

func transmit(t *testing.T, from, to *api.DoorPlan) *wire.Change {
	t.Helper()
	text, err := json.Marshal(wire.Diff(from, to))
	if err != nil {
		t.Fatal(err)
	}
	var c wire.Change
	if err := json.Unmarshal(text, &c); err != nil {
		t.Fatal(err)
	}
	return &c
}

// inForce is what a front door does with a host name's requests.
type inForce struct {
	Route    api.DoorRoute
	Updating bool
	Tasks    []string
}

func describe(t *testing.T, d *Door) map[string][]inForce {
	t.Helper()
	table, all := d.table.Load(), map[string][]inForce{}
	for from, to := range table.redirects {
		all["redirect "+from] = []inForce{{Route: *to}}
	}
	for host, routes := range table.hosts {
		for _, r := range routes {
			pool := d.pools[poolOf(r.DoorRoute)]
			if f, plain := r.handler.(*forwarder); plain && f.pool != pool {
				t.Errorf("%s%s has a pool that nobody updates", host, r.Path)
			}
			members := pool.members.Load()
			f := inForce{Route: *r.DoorRoute, Updating: members.updating}
			for _, target := range members.ready {
				f.Tasks = append(f.Tasks, fmt.Sprint(target.task, target.addr, target.here, target.draining.Err()))
			}
			slices.Sort(f.Tasks)
			all[host] = append(all[host], f)
		}
	}
	return all
}

// randomChange creates, changes or deletes one of a few objects.
func randomChange(random *rand.Rand, view *api.Snapshot) api.Change {
	n, remove := random.IntN(8), random.IntN(4) == 0
	addr := netip.AddrFrom4([4]byte{10, 0, 0, byte(1 + n)})
	switch random.IntN(8) {
	case 0:
		return api.Change{Cluster: &api.Cluster{HTTP: &api.HTTPSettings{Thumbprint: fmt.Sprint(n)}}}
	case 1:
		return api.Change{Node: &api.Node{ID: api.NodeID(fmt.Sprint("n", n%3)), Addr: addr, State: []api.NodeState{api.NodeReady, api.NodeDown}[n%2]}, Delete: remove}
	case 2, 3, 4:
		svc := &api.Service{ID: api.ServiceID(fmt.Sprint("s", n)), Spec: api.ServiceSpec{Name: fmt.Sprint("web", n, random.IntN(2)), Networks: []string{"net"}, Alias: fmt.Sprint("web", n)}}
		for range random.IntN(4) {
			r := api.HTTPRoute{Host: fmt.Sprint(random.IntN(6), ".example"), Path: []string{"", "/a", "/bc"}[random.IntN(3)], Port: uint16(80 + random.IntN(2)), Redirect: []string{fmt.Sprint("www", n)}}
			if random.IntN(3) == 0 {
				r.ForwardAuth = &api.ForwardAuth{URL: fmt.Sprintf("http://web%d/check", random.IntN(8))}
			}
			if !taken(view, svc, r) {
				svc.Spec.HTTP = append(svc.Spec.HTTP, r)
			}
		}
		return api.Change{Service: svc, Delete: remove}
	default:
		t := &api.Task{ID: api.TaskID(fmt.Sprint("t", random.IntN(20))), ServiceID: api.ServiceID(fmt.Sprint("s", n)), NodeID: api.NodeID(fmt.Sprint("n", random.IntN(3))), Desired: api.DesiredRun}
		t.Endpoint = api.Endpoint{Addr: addr, State: []api.EndpointState{api.EndpointPending, api.EndpointReady, api.EndpointReady, api.EndpointDraining}[random.IntN(4)]}
		return api.Change{Task: t, Delete: remove}
	}
}

// taken reports whether another route has the host and path: the cluster admits only one.
func taken(view *api.Snapshot, svc *api.Service, r api.HTTPRoute) bool {
	same := func(o api.HTTPRoute) bool { return o.Host == r.Host && o.Path == r.Path }
	for _, other := range view.Services {
		if other.ID != svc.ID && slices.ContainsFunc(other.Spec.HTTP, same) {
			return true
		}
	}
	return slices.ContainsFunc(svc.Spec.HTTP, same)
}
