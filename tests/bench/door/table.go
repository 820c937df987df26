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
	// proxy has the CPU time of each proxy alone. It is nil if the row is no CPU time.
	proxy []string
}

// addMedians adds a row with each contender's median.
func (b *bench) addMedians(name string, byContender []series) {
	b.rows = append(b.rows, row{name: name, cells: medians(byContender)})
}

// addCosts adds a row with the machine's CPU time, and the proxy's.
func (b *bench) addCosts(name string, c costs) {
	b.rows = append(b.rows, row{name: name + ", µs", cells: medians(c.machine), proxy: medians(c.proxy)})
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

// publish divides the figures between the users' page and the maintainers' page. The released front door has only its targets.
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
	forUsers := figures.Table{current("", titles)}
	machine := figures.Table{current("the whole machine", titles)}
	proxy := figures.Table{current("the proxy alone", titles)}
	for _, r := range b.rows {
		if slices.Contains(notForUsers, r.name) {
			machine.Add(current(r.name, r.cells)...)
		} else {
			forUsers.Add(current(r.name, r.cells)...)
		}
		if r.proxy != nil {
			proxy.Add(current(r.name, r.proxy)...)
		}
	}
	method := fmt.Sprintf("Median of %d interleaved rounds, %d connections", b.rounds, b.connections)
	out.Block("cost", fmt.Sprintf("%s; latency at %s HTTPS requests a second", method, figures.Count(b.rate)), forUsers)
	out.Block("details", method, machine, proxy)
}
