package main

import (
	"slices"

	"github.com/orch-dev/orch/tests/bench/figures"
)

// results collects the figures of all parts.
type results struct {
	*figures.Report
	table figures.Table
}

// row adds a figure and its raw values.
func (r *results) row(what, figure, raw string) { r.table.Add(what, figure, raw) }

// series has the values of one figure in several rounds.
type series []float64

// addCost adds the cost of a packet, in nanoseconds.
func (s *series) addCost(h *harness, packets int) error {
	cost, err := h.cost(packets)
	*s = append(*s, cost)
	return err
}

func (s series) least() float64  { return slices.Min(s) }
func (s series) most() float64   { return slices.Max(s) }
func (s series) median() float64 { return slices.Sorted(slices.Values(s))[len(s)/2] }
