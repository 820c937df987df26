package main

import (
	"fmt"
	"io"

	"github.com/orch-dev/orch/tests/bench/figures"
)

// target is the maximum cost of a path relative to another path.
type target struct {
	path, baseline string
	measures       []measure
	limit          string // for cost of path / cost of baseline, in words
}

const (
	plainPath       = "plain routing, through n1 both ways"
	swarmPath       = "Swarm's mesh, DNAT for IPVS"
	haproxyPath     = "HAProxy, TCP mode"
	ingressPath     = "orch ingress"
	directPath      = "orch ingress, direct return"
	xdpPath         = "orch ingress, xdp (on veth)"
	fullIngressPath = "orch ingress, full cluster"

	routedPath       = "plain routing"
	vxlanPath        = "kernel VXLAN"
	swarmOverlayPath = "Swarm's overlay"
	leastPath        = "least eBPF overlay, no state"
	overlayPath      = "orch overlay"
	fullOverlayPath  = "orch overlay, full cluster"
)

var smallRequests = []measure{keepAlive, newConnection}

var targets = []target{
	{overlayPath, vxlanPath, []measure{stream}, "below 1"},
	{leastPath, vxlanPath, []measure{stream}, "no overlay costs less"},
	{overlayPath, routedPath, []measure{stream}, "no limit"},
	{ingressPath, swarmPath, []measure{upload, download}, "at most 0.85"},
	{ingressPath, plainPath, smallRequests, "below 1"},
	{overlayPath, routedPath, smallRequests, "below 1"},
	{fullIngressPath, ingressPath, smallRequests, "at most 1.1"},
	{fullOverlayPath, overlayPath, smallRequests, "at most 1.1"},
	{ingressPath, swarmPath, []measure{datagrams}, "below 1"},
	{xdpPath, ingressPath, []measure{upload, download, datagrams}, "above 1: --datapath auto chooses TC"},
}

// printTargets compares the measured paths with their targets.
func (r *result) printTargets(out io.Writer) {
	head := false
	line := func(format string, args ...any) {
		if !head {
			fmt.Fprint(out, "\nWhat must be reached: the middle of the ratios in each round, and the ratios of the medians and of the best\n")
			head = true
		}
		fmt.Fprintf(out, format+"\n", args...)
	}
	for _, t := range targets {
		for _, m := range t.measures {
			if path, baseline := r.cell(t.path, m.name), r.cell(t.baseline, m.name); path != nil && baseline != nil {
				line("%-28s over %-36s %-15s %5.2f   %5.2f %5.2f  (%s)", t.path, t.baseline+",", m.name,
					path.over(baseline), path.Median/baseline.Median, path.Best/baseline.Best, t.limit)
			}
		}
	}
	for _, path := range []string{vxlanPath, overlayPath} {
		if c := r.cell(path, stream.name); c != nil {
			line("%-28s delivers a stream in packets of %.1f KB", path, c.meanPacket()/1e3)
		}
	}
}

// cell returns the figures of a path, or nil.
func (r *result) cell(path, measure string) *cell {
	for _, t := range r.Tables {
		for _, row := range t.Rows {
			for i, c := range row.Cells {
				if row.Path == path && c.Measure == measure {
					return &row.Cells[i]
				}
			}
		}
	}
	return nil
}

// over returns the median ratio to another path's cost in the same round. Ratios within a
// round vary least with the load of neighbours. Disturbed rounds are left out, unless all
// are disturbed.
func (c cell) over(baseline *cell) float64 {
	var calm, all []float64
	for i, s := range c.Samples {
		ratio := s.Cost / baseline.Samples[i].Cost
		all = append(all, ratio)
		if s.Others < figures.Noisy && baseline.Samples[i].Others < figures.Noisy {
			calm = append(calm, ratio)
		}
	}
	if len(calm) == 0 {
		calm = all
	}
	_, median := bestAndMedian(calm)
	return median
}

// meanPacket returns the median over the samples.
func (c cell) meanPacket() float64 {
	var sizes []float64
	for _, s := range c.Samples {
		sizes = append(sizes, s.MeanPacket)
	}
	_, median := bestAndMedian(sizes)
	return median
}
