package main

import (
	"fmt"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// sync measures the time to load a plan into an empty kernel, and then to change one
// backend.
func sync(out *results, opt options) error {
	endpoints := opt.frontends * opt.fanout
	room := uint32(endpoints + opt.fanout + 1) // for one more frontend's: with full maps, each change computes the whole state
	n, err := newNode(0, dataplane.Config{MaxFrontends: uint32(opt.frontends) + 1, MaxBackends: room, MaxEndpoints: room})
	if err != nil {
		return err
	}
	defer n.close()
	plan := n.plan(opt.frontends, opt.fanout)
	began, used := time.Now(), cpuTime(unix.RUSAGE_SELF)
	if err := n.apply(plan); err != nil {
		return err
	}
	used = cpuTime(unix.RUSAGE_SELF) - used
	out.row(fmt.Sprintf("full sync of %d frontends x %d backends", opt.frontends, opt.fanout),
		fmt.Sprintf("%.2f s", time.Since(began).Seconds()), fmt.Sprintf("%.2f s of CPU time", used.Seconds()))
	for _, c := range []struct {
		what string
		from func(api.NetworkPlan) api.NetworkPlan
	}{
		{"one change: a backend begins to drain", func(p api.NetworkPlan) api.NetworkPlan { return p }},
		{"the same, with all of the plan made anew", copied},
	} {
		var took series
		for i := range 4 * opt.rounds {
			plan = drained(c.from(plan), i*len(plan.Frontends)/(4*opt.rounds))
			runtime.GC() // collect the previous plan
			began := time.Now()
			if err := n.apply(plan); err != nil {
				return err
			}
			took = append(took, ms(time.Since(began)))
		}
		out.row(c.what, fmt.Sprintf("%.2f ms", took.median()),
			fmt.Sprintf("median of %d, best %.2f, worst %.2f", len(took), took.least(), took.most()))
	}
	return nil
}

// copied returns a deep copy of a plan, except for its networks.
func copied(plan api.NetworkPlan) api.NetworkPlan {
	plan.Endpoints = slices.Clone(plan.Endpoints)
	plan.Frontends = slices.Clone(plan.Frontends)
	for i := range plan.Frontends {
		plan.Frontends[i].Backends = slices.Clone(plan.Frontends[i].Backends)
	}
	return plan
}

// drained returns the next plan, in which the first backend of frontend i starts or stops
// draining. Unchanged parts are shared.
func drained(plan api.NetworkPlan, i int) api.NetworkPlan {
	plan.Generation++
	plan.Frontends = slices.Clone(plan.Frontends)
	plan.Frontends[i].Backends = slices.Clone(plan.Frontends[i].Backends)
	plan.Frontends[i].Backends[0].Draining = !plan.Frontends[i].Backends[0].Draining
	return plan
}

// maglev measures the largest lookup table.
func maglev(out *results, opt options) error {
	const backends = 1000
	all := make([]loadbalancer.Backend, backends)
	for i := range all {
		all[i] = loadbalancer.Backend{Name: fmt.Sprintf("10.128.%d.%d:80", i/256, i%256), Weight: 1}
	}
	var took, used series
	m := loadbalancer.Size(backends)
	for range 4 * opt.rounds {
		began, before := time.Now(), cpuTime(unix.RUSAGE_THREAD)
		if table := loadbalancer.Table(all, m); len(table) != int(m) {
			return fmt.Errorf("the table has %d places, not %d", len(table), m)
		}
		took, used = append(took, ms(time.Since(began))), append(used, ms(cpuTime(unix.RUSAGE_THREAD)-before))
	}
	out.row(fmt.Sprintf("Maglev table, %d backends, M = %d", backends, m),
		fmt.Sprintf("%.2f ms", took.median()), fmt.Sprintf("median of %d, best %.2f, worst %.2f; %.2f of CPU time", len(took), took.least(), took.most(), used.median()))
	return nil
}

// memory measures the size of the maps with default settings.
func memory(out *results, _ options) error {
	n, err := newNode(0, dataplane.Config{})
	if err != nil {
		return err
	}
	defer n.close()
	if err := n.apply(n.plan(100, 10)); err != nil {
		return err
	}
	bytes, err := n.mapBytes()
	if err != nil {
		return err
	}
	out.Inline("maps", "%d MB", bytes>>20)
	return nil
}

// cpuTime returns the user and system time of the thread or the process.
func cpuTime(who int) time.Duration {
	var used unix.Rusage
	if err := unix.Getrusage(who, &used); err != nil {
		panic(err) // who is invalid
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
