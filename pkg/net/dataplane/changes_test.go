package dataplane

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// If any other field differs from the last plan, the whole state is computed. A field that is
// not compared would never reach the kernel.
func TestTaskChanges(t *testing.T) {
	const mtu = 1500
	complete := func() api.NetworkPlan {
		f := published(8080, backend(task1), backend(task2))
		f.Networks = []uint32{1}
		return base(f)
	}
	last := complete()
	d := &Dataplane{cfg: smallConfig, mtu: mtu, last: &last, have: wanted(last, &state{}, mtu), switched: true}
	only := func(plan api.NetworkPlan) string {
		c, only := d.taskChanges(&plan)
		if !only {
			return "whole"
		}
		return fmt.Sprint(len(c.addrs), " endpoints, ", len(c.frontends), " frontends")
	}
	backends := map[string]struct {
		change func(*api.NetworkPlan)
		want   string
	}{
		"nothing":         {func(*api.NetworkPlan) {}, "0 endpoints, 0 frontends"},
		"generation":      {func(p *api.NetworkPlan) { p.Generation++ }, "0 endpoints, 0 frontends"},
		"draining":        {func(p *api.NetworkPlan) { p.Frontends[0].Backends[1].Draining = true }, "0 endpoints, 1 frontends"},
		"weight":          {func(p *api.NetworkPlan) { p.Frontends[0].Backends[1].Weight = 2 }, "0 endpoints, 1 frontends"},
		"gone":            {func(p *api.NetworkPlan) { p.Frontends[0].Backends = p.Frontends[0].Backends[:1] }, "0 endpoints, 1 frontends"},
		"other port":      {func(p *api.NetworkPlan) { p.Frontends[0].Backends[0].Port++ }, "0 endpoints, 1 frontends"},
		"other task":      {func(p *api.NetworkPlan) { p.Frontends[0].Backends[0].Addr = task3 }, "0 endpoints, 1 frontends"},
		"wait":            {func(p *api.NetworkPlan) { p.Frontends[0].Wait++ }, "0 endpoints, 1 frontends"},
		"remote endpoint": {func(p *api.NetworkPlan) { p.Endpoints[1].Outside = false }, "1 endpoints, 1 frontends"},
		"new networks":    {func(p *api.NetworkPlan) { p.Endpoints[1].Networks = []uint32{4} }, "whole"},
	}
	for name, test := range backends {
		plan := complete()
		test.change(&plan)
		if got := only(plan); got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
	for name, of := range map[string]func(*api.NetworkPlan) any{
		"plan":     func(p *api.NetworkPlan) any { return p },
		"tunnels":  func(p *api.NetworkPlan) any { return &p.Tunnels },
		"member":   func(p *api.NetworkPlan) any { return &p.Members[0] },
		"endpoint": func(p *api.NetworkPlan) any { return &p.Endpoints[0] },
		"frontend": func(p *api.NetworkPlan) any { return &p.Frontends[0] },
	} {
		fields := reflect.TypeOf(of(&last)).Elem()
		for i := range fields.NumField() {
			field := fields.Field(i).Name
			if field == "Generation" || field == "Backends" || field == "Wait" {
				continue
			}
			plan := complete()
			alter(t, reflect.ValueOf(of(&plan)).Elem().Field(i))
			if got := only(plan); got != "whole" {
				t.Errorf("%s of %s: %s, want the whole state", field, name, got)
			}
		}
	}
	d.mtu++
	if only(complete()) != "whole" {
		t.Error("another MTU of the uplink: want the whole state")
	}
}

// randomPlan returns a plan in which a few of twelve tasks have taken a step. A task has one of three services.
func randomPlan(random *rand.Rand, tasks *[12]int) api.NetworkPlan {
	const absent, starting, ready, own, encrypted, states = 0, 1, 2, 4, 5, 6 // 3 is draining
	for range 1 + random.IntN(2) {
		tasks[random.IntN(len(tasks))] = random.IntN(states)
	}
	plan := base(published(80), published(81), api.Frontend{FrontendKey: api.FrontendKey{Addr: vip}, Networks: []uint32{1}})
	plan.Generation, plan.Endpoints = api.Index(random.Uint32()), nil
	plan.Frontends[1].Limit = api.Rate{Count: 1, Per: time.Second}
	plan.Frontends[2].Wait = time.Duration(tasks[2]%2) * time.Second
	for i, state := range tasks {
		if state == absent {
			continue
		}
		e := api.PlanEndpoint{Addr: netip.AddrFrom4([4]byte{10, 128, 1, byte(i)}), Node: node2, Networks: []uint32{1, uint32(2 + i%3)}}
		e.Encrypted = state == encrypted
		if state == own && i < 3 {
			e.Node = node1
		}
		plan.Endpoints = append(plan.Endpoints, e)
		if f := &plan.Frontends[i%3]; state != starting {
			f.Backends = append(f.Backends, api.Backend{Addr: e.Addr, Port: 80, Weight: 1, Draining: state != ready})
		}
	}
	return plan
}

// After any series of plans, failures and restarts, the kernel has what the last plan wants.
func TestChangesAgreeWithTheWholeState(t *testing.T) {
	need.BPF(t)
	cfg := smallConfig
	cfg.MaxBackends = 13 // sometimes too few for the old and the new ones
	d := loadedWith(t, cfg, base())
	d.switched, d.links = true, d.pins.Links
	random := rand.New(rand.NewPCG(1, 0))
	var tasks [12]int
	partly := 0
	for step := range 300 {
		switch random.IntN(15) {
		case 0:
			applyWithout(t, d, []string{bpf.OrchMapEndpoints, bpf.OrchMapBackends, bpf.OrchMapFailures}[random.IntN(3)], randomPlan(random, &tasks))
		case 1:
			d.have, d.last = nil, nil
		}
		plan := randomPlan(random, &tasks)
		if _, only := d.taskChanges(&plan); only {
			partly++
		}
		if err := d.Apply(t.Context(), plan); err != nil {
			t.Fatalf("step %d: %v", step, err)
		}
		if diff := diffFromKernel(t, d, plan); diff != "" {
			t.Fatalf("step %d:\n%s", step, diff)
		}
	}
	if partly < 100 {
		t.Errorf("only %d of 300 plans were applied as changes", partly)
	}
}

// applyWithout applies a plan while each use of one map fails.
func applyWithout(t *testing.T, d *Dataplane, name string, plan api.NetworkPlan) {
	working := d.maps[name]
	closed, err := working.Clone()
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	d.maps[name] = closed
	_ = d.Apply(t.Context(), plan) // not every plan needs the map
	d.maps[name] = working
}

// diffFromKernel compares the kernel and the daemon's copy with the whole state of a plan.
func diffFromKernel(t *testing.T, d *Dataplane, plan api.NetworkPlan) string {
	kernel, err := d.read()
	if err != nil {
		t.Fatal(err)
	}
	want := wanted(plan, kernel, d.mtu)
	for id := range kernel.tables {
		places, err := readTable(d.maps[bpf.OrchMapTables], id)
		if err != nil {
			t.Fatal(err)
		}
		kernel.tables[id] = append([]uint32{uint32(len(places))}, places...)
	}
	stored := func(s *state) string {
		return fmt.Sprintf("%v\n%v\n%v\n%v\n%v\n%v\n%v\n%v", s.node, s.endpoints, s.pairs, s.frontends, s.backends, s.places, s.tables, s.rules.guards)
	}
	return cmp.Diff(stored(want), stored(kernel)) + cmp.Diff(stored(want), stored(d.have)) + cmp.Diff(want.sets, d.have.sets)
}

// alter changes the value of a field.
func alter(t *testing.T, v reflect.Value) {
	t.Helper()
	switch was := v.Interface().(type) {
	case netip.Addr:
		v.Set(reflect.ValueOf(netip.MustParseAddr("203.0.113.7")))
	case netip.Prefix:
		v.Set(reflect.ValueOf(netip.MustParsePrefix("10.64.0.0/10")))
	case api.TunnelPlan:
		was.Send++
		v.Set(reflect.ValueOf(was))
	case api.PairSteps:
		v.Set(reflect.ValueOf(api.PairSteps{Public: api.PairSends}))
	case api.PlanRules:
		v.Set(reflect.ValueOf(api.PlanRules{Sealed: []int{7}}))
	case api.Rate:
		was.Count++
		v.Set(reflect.ValueOf(was))
	case api.FrontendKey:
		was.Port++
		v.Set(reflect.ValueOf(was))
	default:
		switch v.Kind() {
		case reflect.Bool:
			v.SetBool(!v.Bool())
		case reflect.Int, reflect.Int64:
			v.SetInt(v.Int() + 1)
		case reflect.Uint64:
			v.SetUint(v.Uint() + 1)
		case reflect.String:
			v.SetString(v.String() + "x")
		case reflect.Slice:
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
		default:
			t.Fatalf("no value for a field of type %s: add one to this test", v.Type())
		}
	}
}

// A remote task that comes and goes allocates hardly more objects in a cluster that is a hundred times as large.
func TestAllocationsOfAChange(t *testing.T) {
	need.BPF(t)
	allocations := func(tasks int) float64 {
		with := base(published(80), published(81))
		with.Endpoints = nil
		for i := range tasks {
			addr := netip.AddrFrom4([4]byte{10, 129, byte(i >> 8), byte(i)})
			with.Endpoints = append(with.Endpoints, api.PlanEndpoint{Addr: addr, Node: node2, Networks: []uint32{1}})
			f := &with.Frontends[min(i/2, 1)] // the first has two tasks
			f.Backends = append(f.Backends, backend(addr))
		}
		without := with
		without.Endpoints = with.Endpoints[1:]
		without.Frontends = []api.Frontend{published(80, with.Frontends[0].Backends[1]), with.Frontends[1]}
		cfg := smallConfig
		cfg.MaxEndpoints, cfg.MaxBackends = 2048, 2048
		d := loadedWith(t, cfg, base())
		d.switched, d.links = true, d.pins.Links
		return testing.AllocsPerRun(5, func() {
			if err := errors.Join(d.Apply(t.Context(), with), d.Apply(t.Context(), without)); err != nil {
				t.Fatal(err)
			}
		})
	}
	if small, large := allocations(10), allocations(1000); large > 1.2*small {
		t.Errorf("%v allocations with 1,000 tasks, and %v with 10", large, small)
	}
}
