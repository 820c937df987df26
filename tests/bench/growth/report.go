package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/tests/bench/figures"
)

// row has the samples of a step at both sizes.
type row struct {
	name         string
	usual, large sample
}

// Smaller times and outputs count as these, so that noise and a longer number make no row the worst.
const (
	leastCPU   = 20 * time.Millisecond
	leastBytes = 200
)

// excess returns the growth of the cost over the growth of the output. 1 is cost that follows the output.
func (r row) excess() float64 {
	cost := float64(max(r.large.cpu(), leastCPU)) / float64(max(r.usual.cpu(), leastCPU))
	output := float64(max(r.large.bytes, leastBytes)) / float64(max(r.usual.bytes, leastBytes))
	return cost / max(1, output)
}

// compare returns the rows that both sizes have, the worst first.
func compare(usual, large map[string]sample) (rows []row) {
	for name := range usual {
		if _, has := large[name]; has {
			rows = append(rows, row{name, usual[name], large[name]})
		}
	}
	slices.SortFunc(rows, func(a, b row) int { return cmp.Or(cmp.Compare(b.excess(), a.excess()), cmp.Compare(a.name, b.name)) })
	return rows
}

// worst is the number of rows in the manual.
const worst = 10

func report(out *figures.Report, rows []row, sizes string) {
	table := figures.Table{{"", "command, ms", "daemons, ms", "output, KB", "growth of CPU time over that of output"}}
	for _, r := range rows {
		pair := func(value func(sample) float64) string {
			return figures.Number(value(r.usual)) + " → " + figures.Number(value(r.large))
		}
		table.Add("`"+r.name+"`",
			pair(func(s sample) float64 { return s.command.Seconds() * 1000 }),
			pair(func(s sample) float64 { return s.daemons.Seconds() * 1000 }),
			pair(func(s sample) float64 { return float64(s.bytes) / 1000 }),
			figures.Number(r.excess()))
	}
	out.Print(sizes, table)
	out.Block("worst", fmt.Sprintf("The worst of %d rows. %s", len(rows), sizes), table[:min(len(table), 1+worst)])
}
