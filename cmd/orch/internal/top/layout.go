package top

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// topLine is a line without control characters, and the escape code of its style.
type topLine struct{ text, style string }

const (
	styleBold    = "\x1b[1m"
	styleReverse = "\x1b[7m"

	topChanges = 3 // the most that top shows
	// topFrame counts the lines besides the rows: the summary, three empty lines, two headings.
	topFrame = 6
)

// lines returns the display, within a height and a width.
func (v topView) lines(c *overview.Cluster, height, width int) []topLine {
	now := c.Usage.At
	broken := overview.Problems(c)
	problems, changes := problemLines(broken), changeLines(overview.Changes(c.Events, topChanges), now)
	nodes, workload := v.rows(c)
	workload = withVersions(workload)
	planned := plannedLines(overview.Planned(c))
	room := share(height-topFrame, []int{len(problems), len(workload), len(nodes), len(changes), len(planned)}, []int{2, 3, 2, 1, 1})
	if n := room[0]; 0 < n && n < len(problems) {
		problems[n-1].text = fmt.Sprintf("%s (`orch top --no-stream` shows all)", overview.Counted(countProblems(problems[n-1:]), "more problem"))
		if n == 1 {
			problems[0].text = overview.Counted(len(broken), "problem") + " (`orch top --no-stream` shows them)"
		}
	}
	columns := serviceColumns
	if v.tasks {
		columns = taskColumns
	}
	lines := slices.Concat(
		[]topLine{{text: summary(c)}, {}},
		labelled("BROKEN", problems[:room[0]]), labelled("PLANNED", planned[:room[4]]), labelled("CHANGED", changes[:room[3]]), []topLine{{}},
		topTable(nodeColumns, nodes, room[2], width), []topLine{{}},
		topTable(columns, workload, room[1], width))
	lines = lines[:max(0, min(len(lines), height))]
	for i := range lines {
		lines[i].text = fit.Text(terminal.Cells([]string{lines[i].text})[0], width, true)
	}
	return lines
}

// share divides the available lines among the parts of the display, in the ratio of their weights. No part
// gets more than it wants, and each part gets its first line before any gets a second.
func share(lines int, wanted, weights []int) []int {
	given := make([]int, len(wanted))
	for ; lines > 0; lines-- {
		next := -1
		for i := range wanted {
			if given[i] < wanted[i] && (next < 0 || given[i]*weights[next] < given[next]*weights[i]) {
				next = i
			}
		}
		if next < 0 {
			break
		}
		given[next]++
	}
	return given
}

func summary(c *overview.Cluster) string {
	ready, tasks := 0, 0
	for _, n := range c.Nodes {
		if n.State == api.NodeReady {
			ready++
		}
	}
	for _, s := range c.Usage.Services {
		tasks += s.Tasks
	}
	return fmt.Sprintf("%s   %d/%d nodes   %s   %s", c.Usage.At.Local().Format(time.TimeOnly),
		ready, len(c.Nodes), overview.Counted(len(c.Services), "service"), overview.Counted(tasks, "task"))
}

func problemLines(problems []overview.Problem) (lines []topLine) {
	for _, p := range problems {
		lines = append(lines, topLine{fmt.Sprintf("%s %s: %s", p.Name, p.State, p.Why), styleBold})
		if p.Do != "" {
			lines = append(lines, topLine{text: "  -> " + cli.WithLocalPages(p.Do)})
		}
	}
	if len(lines) == 0 {
		return []topLine{{text: "nothing"}}
	}
	return lines
}

func plannedLines(planned []overview.Problem) (lines []topLine) {
	for _, p := range planned {
		lines = append(lines, topLine{text: fmt.Sprintf("%s %s: %s", p.Name, p.State, p.Why)})
	}
	return lines
}

// countProblems counts the problems in some lines of problemLines.
func countProblems(lines []topLine) (n int) {
	for _, line := range lines {
		if line.style == styleBold {
			n++
		}
	}
	return n
}

func changeLines(changes []api.ClusterEvent, now time.Time) (lines []topLine) {
	for _, e := range changes {
		text := fmt.Sprintf("%3s ago  %s %s %s", overview.Duration(now.Sub(e.At)), e.Kind, e.Name, e.What)
		if e.Why != "" {
			text += ": " + overview.OneLine(e.Why)
		}
		lines = append(lines, topLine{text: text})
	}
	if len(lines) == 0 {
		return []topLine{{text: "nothing within " + overview.Duration(topChangesSpan)}}
	}
	return lines
}

// labelled puts a label before the first line, and indents the others.
func labelled(label string, lines []topLine) []topLine {
	for i := range lines {
		lines[i].text, label = fmt.Sprintf("%-9s%s", label, lines[i].text), ""
	}
	return lines
}

// topColumn is a column of top. Numbers are aligned right, and are "-" for a row without figures.
type topColumn struct {
	heading string
	cell    func(*topRow) string
	text    bool
	sparse  bool // left out if it is empty
	fit     fit.Rule
}

var (
	coresColumn     = topColumn{heading: "CORES", cell: func(r *topRow) string { return fmt.Sprintf("%.2f", r.CPU) }}
	memoryColumn    = topColumn{heading: "MEMORY", cell: func(r *topRow) string { return overview.Bytes(r.Memory) }}
	openColumn      = topColumn{heading: "CONNS", cell: func(r *topRow) string { return strconv.Itoa(r.Connections) }, fit: fit.Rule{Drop: 6}}
	openedColumn    = topColumn{heading: "NEW/S", cell: func(r *topRow) string { return rate(r.NewConnections) }, fit: fit.Rule{Drop: 3}}
	handshakeColumn = topColumn{heading: "HANDSHAKE", cell: handshake, fit: fit.Rule{Drop: 1}}
	noteColumn      = topColumn{heading: "NOTE", cell: func(r *topRow) string { return r.Error }, text: true, sparse: true, fit: fit.Rule{Min: 15, Drop: 4, CutEnd: true}}

	errorsColumn = responseColumn("5XX", 7, func(r *topRow) string { return overview.Percent(r.Errors) })
	medianColumn = responseColumn("MEDIAN", 5, func(r *topRow) string { return overview.ResponseTime(r.Median) })
	p99Column    = responseColumn("P99", 4, func(r *topRow) string { return overview.ResponseTime(r.P99) })

	nodeColumns = []topColumn{
		nameColumn("NODE"),
		{heading: "TASKS", cell: func(r *topRow) string { return strconv.Itoa(r.Tasks) }, fit: fit.Rule{Drop: 2}},
		{heading: "CORES", cell: func(r *topRow) string { return fmt.Sprintf("%.2f/%d", r.CPU, r.CPUs) }, fit: fit.Rule{Drop: 1}},
		{heading: "CPU", cell: func(r *topRow) string { return usedPercent(r.CPU, float64(r.CPUs)) }},
		{heading: "MEMORY", cell: memoryColumn.cell, fit: fit.Rule{Drop: 5}},
		{heading: "MEM", cell: memoryShare},
		{heading: "DISK", cell: func(r *topRow) string {
			return usedPercent(api.FullestDisk(r.Disks).Used(), float64(min(len(r.Disks), 1)))
		}},
		openColumn, openedColumn, noteColumn,
	}
	serviceColumns = []topColumn{
		nameColumn("SERVICE"),
		{heading: "TASKS", cell: func(r *topRow) string { return r.replicas }, text: true},
		coresColumn, memoryColumn, openColumn, openedColumn,
		{heading: "REQ/S", cell: requestRate, sparse: true, fit: fit.Rule{Drop: 5}},
		handshakeColumn, noteColumn, errorsColumn, medianColumn, p99Column,
	}
	taskColumns = []topColumn{
		nameColumn("TASK"),
		{heading: "NODE", cell: func(r *topRow) string { return r.Node }, text: true, fit: fit.Rule{Min: 8, Drop: 5}},
		coresColumn, memoryColumn,
		{heading: "OF LIMIT", cell: memoryShare, sparse: true, fit: fit.Rule{Drop: 4}},
		openColumn, openedColumn, handshakeColumn, errorsColumn, medianColumn, p99Column,
	}
)

func nameColumn(heading string) topColumn {
	return topColumn{heading: heading, cell: func(r *topRow) string { return r.Name }, text: true, fit: fit.Rule{Min: 18}}
}

// responseColumn is empty for rows without responses.
func responseColumn(heading string, drop int, figure func(*topRow) string) topColumn {
	return topColumn{heading: heading, sparse: true, fit: fit.Rule{Drop: drop}, cell: func(r *topRow) string {
		if r.Median == 0 {
			return ""
		}
		return figure(r)
	}}
}

// withVersions puts a row for each version below a service that has several.
func withVersions(rows []topRow) (all []topRow) {
	for _, r := range rows {
		all = append(all, r)
		for _, v := range r.Versions {
			age := "old"
			if v.Current {
				age = "new"
			}
			image, _, _ := strings.Cut(path.Base(v.Image), "@")
			all = append(all, topRow{Name: "  " + age + " " + image, Usage: v.Usage, replicas: strconv.Itoa(v.Tasks), unmeasured: r.unmeasured})
		}
	}
	return all
}

func memoryShare(r *topRow) string { return usedPercent(float64(r.Memory), float64(r.MemoryLimit)) }

func usedPercent(part, whole float64) string {
	if whole <= 0 {
		return ""
	}
	return fmt.Sprintf("%.0f%%", 100*part/whole)
}

func rate(perSecond float64) string {
	if 0 < perSecond && perSecond < 9.95 {
		return fmt.Sprintf("%.1f", perSecond)
	}
	return fmt.Sprintf("%.0f", perSecond)
}

func requestRate(r *topRow) string {
	if r.Requests == 0 {
		return ""
	}
	return rate(r.Requests)
}

func handshake(r *topRow) string {
	if r.Handshake == 0 {
		return ""
	}
	return rate(max(r.Handshake.Seconds()*1000, 0.1)) + " ms"
}

// topTable returns a heading and the first n rows.
func topTable(columns []topColumn, rows []topRow, n, width int) []topLine {
	var strips []fit.Column
	left := make(map[string]bool)
	for i, c := range columns {
		texts := make([]string, n)
		for k := range texts {
			if texts[k] = "-"; c.text || !rows[k].unmeasured {
				texts[k] = c.cell(&rows[k])
			}
		}
		if c.sparse && strings.Trim(strings.Join(texts, ""), "-") == "" {
			continue
		}
		if i == 0 && n < len(rows) {
			c.heading += fmt.Sprintf(" (%d of %d)", n, len(rows))
		}
		strips, left[c.heading] = append(strips, fit.Column{Heading: c.heading, Cells: terminal.Cells(texts), Rule: c.fit}), c.text
	}
	lines := make([]topLine, 1+n)
	lines[0].style = styleReverse
	for _, s := range fit.Table(strips, width) {
		columnWidth := s.Width()
		for i, cell := range append([]string{s.Heading}, s.Cells...) {
			pad := strings.Repeat(" ", columnWidth-utf8.RuneCountInString(cell))
			if left[s.Heading] {
				cell, pad = pad, cell
			}
			lines[i].text += pad + cell + strings.Repeat(" ", fit.Gap)
		}
	}
	for i := range lines {
		lines[i].text = strings.TrimRight(lines[i].text, " ")
	}
	return lines
}
