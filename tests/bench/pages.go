package main

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/tests/bench/figures"
)

// label is the name of a path for users.
type label struct{ path, name string }

// The paths of the users' page. The maintainers' page has the others.
var (
	ingressLabels = []label{
		{plainPath, "plain routing"},
		{swarmPath, "Swarm's mesh, rebuilt"},
		{haproxyPath, "HAProxy, TCP mode"},
		{ingressPath, "**orch**"},
		{directPath, "**orch**, direct server return"},
		{xdpPath, "**orch**, XDP"},
	}
	overlayLabels = []label{
		{routedPath, "plain routing"},
		{vxlanPath, "kernel VXLAN"},
		{swarmOverlayPath, "Swarm's overlay, rebuilt"},
		{overlayPath, "**orch**"},
	}
)

// publish prints all figures. After a complete run, it also divides them between the users' page and the
// maintainers' page. haproxy is that program's version.
func (r *result) publish(out *figures.Report, haproxy string, complete bool) {
	method := fmt.Sprintf("Median of %d interleaved rounds, %d connections, streams of %s GB; HAProxy %s",
		r.Rounds, r.Connections, figures.Number(float64(r.StreamBytes)/1e9), haproxy)
	var all []figures.Table
	for _, t := range r.Tables {
		all = append(all, t.table())
	}
	out.Print(method, all...)
	if r.disturbed() {
		reason := fmt.Sprintf("other programs used over %.0f %% of the CPU time in every round of the figures with *: run again while nothing else runs", 100*figures.Noisy)
		fmt.Fprintln(out, reason)
		out.Refuse(reason)
	}
	if !complete {
		return
	}
	ingress := figures.Table{{"client to n1, service on n2", "µs per request", "µs per new connection", "ms per GB, upload", "download", "µs per UDP echo"}}
	r.addRows(&ingress, []measure{keepAlive, newConnection, upload, download, datagrams}, ingressLabels)
	overlay := figures.Table{{"task on n1 to task on n2", "µs per request", "µs per new connection", "ms per GB"}}
	r.addRows(&overlay, []measure{keepAlive, newConnection, stream}, overlayLabels)
	out.Block("cost", method, ingress, overlay)
	out.Block("paths", method, r.otherPaths()...)
}

// otherPaths returns the rows that the users' page lacks. It leaves out a table without such a row.
func (r *result) otherPaths() (tables []figures.Table) {
	forUsers := map[string]bool{}
	for _, l := range slices.Concat(ingressLabels, overlayLabels) {
		forUsers[l.path] = true
	}
	for _, t := range r.Tables {
		table := slices.DeleteFunc(t.table(), func(row []string) bool { return forUsers[row[0]] })
		if len(table) > 1 {
			tables = append(tables, table)
		}
	}
	return tables
}

// addRows adds a row for each path, with a cell for each measure.
func (r *result) addRows(t *figures.Table, measures []measure, paths []label) {
	for _, p := range paths {
		cells := []string{p.name}
		for _, m := range measures {
			cells = append(cells, r.cell(p.path, m.name).text())
		}
		t.Add(cells...)
	}
}

func (t tableResult) table() figures.Table {
	head := []string{t.Title, "source address"}
	for _, c := range t.Rows[0].Cells {
		head = append(head, c.Measure+", "+c.Unit)
	}
	table := figures.Table{head}
	for _, row := range t.Rows {
		cells := []string{row.Path, row.Sees}
		for _, c := range row.Cells {
			cells = append(cells, c.text())
		}
		table.Add(cells...)
	}
	return table
}

// text returns the median, or a dash for a nil cell.
func (c *cell) text() string {
	switch {
	case c == nil:
		return "-"
	case c.CalmRounds == 0:
		return figures.Number(c.Median) + "*"
	}
	return figures.Number(c.Median)
}
