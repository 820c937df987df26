package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/orch-dev/orch/tests/bench/figures"
)

// row has a figure of each contender.
type row struct {
	name  string
	cells []string
	// details are the cells for maintainers.
	details []string
}

// addMedians adds a row with each contender's median.
func (b *bench) addMedians(name string, byContender []series) {
	cells := medians(byContender)
	b.rows = append(b.rows, row{name, cells, cells})
}

// addCosts adds a row with the machine's CPU time. Its details also have the proxy's.
func (b *bench) addCosts(name string, c costs) {
	r := row{name: name + ", µs", cells: medians(c.machine)}
	for i, proxy := range medians(c.proxy) {
		r.details = append(r.details, fmt.Sprintf("%s (%s)", r.cells[i], proxy))
	}
	b.rows = append(b.rows, r)
}

func medians(byContender []series) (cells []string) {
	for _, s := range byContender {
		cells = append(cells, figures.Number(s.median()))
	}
	return cells
}

// titles returns the contenders' names with their versions.
func (b *bench) titles(ctx context.Context) (titles []string, err error) {
	commands := map[string][]string{nginx.name: {"nginx", "-v"}, caddy.name: {"caddy", "version"}, traefik.name: {traefikProgram(), "version"}}
	for _, c := range b.contenders {
		title := c.name
		if command, ok := commands[c.name]; ok {
			version, err := figures.Version(ctx, command...)
			if err != nil {
				return nil, err
			}
			title += " " + version
		}
		titles = append(titles, title)
	}
	return titles, nil
}

// notForUsers are the rows that only the maintainers' page has.
var notForUsers = []string{"request, HTTP/1.1, µs", "response of 1 MB, HTTP/2, µs", "upload of 1 MB, HTTPS, µs", "upload of 1 MB, HTTP/2, µs"}

// publish prints all rows for the maintainers' page, and a selection for users. The released front door has only its targets.
func (b *bench) publish(out *figures.Report, titles []string) {
	if len(b.rows) == 0 {
		return
	}
	current := func(name string, cells []string) []string {
		kept := []string{name}
		for i, c := range b.contenders {
			if c.name != released.name {
				kept = append(kept, cells[i])
			}
		}
		return kept
	}
	all, some := figures.Table{current("", titles)}, figures.Table{current("", titles)}
	for _, r := range b.rows {
		all.Add(current(r.name, r.details)...)
		if !slices.Contains(notForUsers, r.name) {
			some.Add(current(r.name, r.cells)...)
		}
	}
	method := fmt.Sprintf("Median of %d interleaved rounds, %d connections; latency at %s HTTPS requests a second", b.rounds, b.connections, figures.Count(b.rate))
	out.Block("details", method, all)
	out.Block("cost", method, some)
}
