package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/orch-dev/orch/tests/bench/figures"
)

// load is one kind of traffic.
type load struct {
	name    string
	send    sender
	targets []target
}

// sender sends traffic to a contender, and returns the number of answered requests.
type sender func(context.Context, *bench, contender) (int, error)

// target is the highest ratio of the front door's CPU time to that of another contender.
type target struct {
	other string
	ratio float64
}

var (
	belowPeers   = []target{{caddy.name, 1}, {traefik.name, 1}}
	likeReleased = []target{{released.name, 1.05}}
)

// usage is the CPU time of a proxy's process, of the whole machine, and of processes outside this run.
type usage struct{ proxy, machine, others time.Duration }

func readUsage(r *running) (usage, error) {
	others, err1 := figures.OthersCPU()
	machine, err2 := figures.ReadCPU()
	return usage{figures.CPUTime(r.pid()), machine.Busy, others}, errors.Join(err1, err2)
}

// take sends the load to a contender once.
func (l load) take(ctx context.Context, b *bench, r *running) (used usage, answered int, err error) {
	before, err := readUsage(r)
	if err != nil {
		return usage{}, 0, err
	}
	if answered, err = l.send(ctx, b, r.contender); err != nil {
		return usage{}, 0, fmt.Errorf("%s, %s: %w", r.name, l.name, err)
	}
	after, err := readUsage(r)
	return usage{after.proxy - before.proxy, after.machine - before.machine, after.others - before.others}, answered, err
}

// costs has the CPU time per request of each contender, in us.
type costs struct{ proxy, machine, others []series }

// calm returns the median ratio of the machine's CPU time between two contenders. Disturbed rounds are left out,
// unless all are disturbed: then sure is false.
func (c costs) calm(contender, base int) (ratio float64, sure bool) {
	all := c.machine[contender].over(c.machine[base])
	var calm series
	for round, ratio := range all {
		if disturbed := func(i int) bool { return c.others[i][round] >= figures.Noisy*c.machine[i][round] }; !disturbed(contender) && !disturbed(base) {
			calm = append(calm, ratio)
		}
	}
	if len(calm) == 0 {
		return all.median(), false
	}
	return calm.median(), true
}

// compare measures the CPU time of all contenders under each load, in interleaved rounds.
func (b *bench) compare(ctx context.Context, out io.Writer, upstream contender, loads []load) error {
	all, stop, err := b.startAll(ctx, upstream)
	if err != nil {
		return err
	}
	defer stop()
	byLoad := make([]costs, len(loads))
	for i := range byLoad {
		byLoad[i] = costs{make([]series, len(all)), make([]series, len(all)), make([]series, len(all))}
	}
	var machine, others time.Duration
	for range b.rounds {
		for i, l := range loads {
			for j, r := range all {
				used, answered, err := l.take(ctx, b, r)
				if err != nil {
					return err
				}
				c, each := byLoad[i], func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(answered) }
				c.proxy[j] = append(c.proxy[j], each(used.proxy))
				c.machine[j] = append(c.machine[j], each(used.machine))
				c.others[j] = append(c.others[j], each(used.others))
				machine, others = machine+used.machine, others+used.others
			}
		}
	}
	fmt.Fprintf(out, "targets, by the whole machine; other programs used %.0f %% of its CPU time\n", 100*max(0, others.Seconds()/machine.Seconds()))
	for i, l := range loads {
		b.addCosts(l.name, byLoad[i])
		b.printTargets(out, l, byLoad[i])
	}
	return nil
}

// printTargets prints whether the front door reaches the targets of a load. A miss is no error.
func (b *bench) printTargets(out io.Writer, l load, c costs) {
	for _, t := range l.targets {
		other, last := slices.IndexFunc(b.contenders, func(c contender) bool { return c.name == t.other }), len(b.contenders)-1
		if other < 0 {
			continue
		}
		ratio, sure := c.calm(last, other)
		verdict := "missed"
		if !sure {
			verdict = "noisy"
		} else if ratio < t.ratio {
			verdict = "reached"
		}
		rounds := c.machine[last].over(c.machine[other])
		fmt.Fprintf(out, "  %-8s %-26s %.2f (%.2f-%.2f) of %s, target %.2f; the proxy alone %.2f\n",
			verdict, l.name+":", ratio, rounds.at(0), rounds.at(1), t.other, t.ratio, c.proxy[last].over(c.proxy[other]).median())
	}
}
