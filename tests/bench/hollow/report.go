package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/hollow/rig"
)

func median[T cmp.Ordered](samples []rig.Sample, of func(rig.Sample) T) T {
	var values []T
	for _, s := range samples {
		values = append(values, of(s))
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// cost selects one process's usage in one step.
type cost struct {
	step rig.Step
	of   func(rig.Sample) rig.Usage
}

func ofNode(s rig.Sample) rig.Usage   { return s.Node }
func ofLeader(s rig.Sample) rig.Usage { return s.Leader }

var (
	nodeReplaces  = cost{rig.ReplaceTask, ofNode}
	leaderPlans   = cost{rig.ReplaceTask, ofLeader}
	leaderAccepts = cost{rig.AcceptUpdate, ofLeader}
)

func (c cost) cpu(s *subject) time.Duration {
	return median(s.samples[c.step], func(one rig.Sample) time.Duration { return c.of(one).CPU })
}

func (c cost) allocated(s *subject) uint64 {
	return median(s.samples[c.step], func(one rig.Sample) uint64 { return c.of(one).Allocated })
}

// time formats the CPU time. It says so if the leader has saved time by an incomplete rehearsal.
func (c cost) time(s *subject) string {
	text := figures.Duration(c.cpu(s))
	if slices.ContainsFunc(s.samples[c.step], func(one rig.Sample) bool { return one.Partial }) {
		text += ", partial"
	}
	return text
}

// cell formats the CPU time with the allocations.
func (c cost) cell(s *subject) string {
	if len(s.samples[c.step]) == 0 {
		return "-"
	}
	return fmt.Sprintf("%s (%s)", c.time(s), megabytes(c.allocated(s)))
}

func megabytes(bytes uint64) string { return figures.Number(float64(bytes)/1e6) + " MB" }

func stepsTable(s *subject) figures.Table {
	table := figures.Table{{"CPU time (allocated)", "node: a replaced task", "leader: its plans", "leader: accept an update", "heap: node, leader"}}
	table.Add(s.String(), nodeReplaces.cell(s), leaderPlans.cell(s), leaderAccepts.cell(s), s.heaps())
	return table
}

// heaps formats the heaps of the node and of the leader, at the end of the run.
func (s *subject) heaps() string {
	end := s.samples[rig.Verify][0]
	return megabytes(end.NodeHeap) + ", " + megabytes(end.LeaderHeap)
}

// comparison has the clusters whose single steps are measured.
type comparison struct {
	small, large, aged *subject
}

func (c comparison) report(out *figures.Report, rounds int) {
	method := fmt.Sprintf("Median of %d interleaved rounds", rounds)
	forUsers := figures.Table{{"CPU time", "each node, for one replaced task", "the leader, to accept one stack's update"}}
	forMaintainers := figures.Table{{
		"", "node: allocated for a replaced task", "leader: CPU time of its plans (allocated)", "leader: allocated to accept an update", "heap: node, leader",
	}}
	for _, s := range []*subject{c.small, c.large, c.aged} {
		forUsers.Add(s.String(), nodeReplaces.time(s), leaderAccepts.time(s))
		forMaintainers.Add(s.String(), megabytes(nodeReplaces.allocated(s)), leaderPlans.cell(s), megabytes(leaderAccepts.allocated(s)), s.heaps())
	}
	out.Block("sizes", method, forUsers)
	out.Block("steps", method, forMaintainers)
	out.Print(method, c.ratios())
	fmt.Fprintln(out, "Target: aged over fresh is at most 1.3.")
}

func (c comparison) ratios() figures.Table {
	table := figures.Table{{c.large.String(), "CPU time", "allocated"}}
	for _, row := range []struct {
		name string
		cost cost
	}{
		{"node, aged over fresh", nodeReplaces},
		{"accept an update, aged over fresh", leaderAccepts},
	} {
		cpu := float64(row.cost.cpu(c.aged)) / float64(row.cost.cpu(c.large))
		allocated := float64(row.cost.allocated(c.aged)) / float64(row.cost.allocated(c.large))
		table.Add(row.name, fmt.Sprintf("%.2f", cpu), fmt.Sprintf("%.2f", allocated))
	}
	return table
}

func liveTable(s *subject) figures.Table {
	table := figures.Table{{"", "takes", "leader: CPU time (allocated)", "a node", "whole views, in all rounds"}}
	for _, step := range liveSteps {
		samples := s.samples[step]
		if len(samples) == 0 {
			continue
		}
		views, moved := 0, 0
		for _, one := range samples {
			views, moved = views+one.Views, moved+one.Moved
		}
		downloads := figures.Count(views)
		if step == rig.LoseManager {
			downloads += fmt.Sprintf(", for %s changes of manager", figures.Count(moved))
		}
		took := median(samples, func(one rig.Sample) time.Duration { return one.Took })
		table.Add(string(step), figures.Duration(took), cost{step, ofLeader}.cell(s), cost{step, ofNode}.cell(s), downloads)
	}
	return table
}
