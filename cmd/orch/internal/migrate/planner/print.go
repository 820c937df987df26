package planner

import (
	"fmt"
	"io"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// Print describes the move for the user.
func (m *Move) Print(out io.Writer) {
	fmt.Fprintln(out, strings.Join(m.Names(), ", "))
	line := func(label, text string) { fmt.Fprintf(out, "  %-9s %s\n", label, text) }
	for _, link := range m.Links {
		line("together", link)
	}
	var volumes []string
	for _, s := range m.Services() {
		line("service", s.Spec.Name+": "+describeTasks(s.Tasks))
		for _, c := range s.Volumes {
			addOnce(&volumes, "%s on %s", c.Volume, c.Hostname)
		}
	}
	for _, volume := range volumes {
		line("volume", volume)
	}
	for _, f := range m.Files {
		line(string(f.Spec.Class), f.Spec.Name)
	}
	for _, l := range m.Labels {
		line("labels", l.Node+": "+strings.Join(api.SortedKeys(l.AddLabels), ", "))
	}
	for _, note := range m.Notes {
		line("note", note)
	}
	for _, warning := range m.Warnings {
		line("warning", warning)
	}
	for _, refusal := range m.Refusals {
		line("refused", refusal)
	}
}

func describeTasks(tasks []Place) string {
	if len(tasks) == 0 {
		return "no task runs"
	}
	return overview.Counted(len(tasks), "task") + " on " + strings.Join(hostnames(tasks), ", ")
}

// hostnames returns the nodes of tasks, sorted and each once.
func hostnames(tasks []Place) []string {
	return lists.Union(lists.Map(tasks, func(at *Place) string { return at.Hostname }))
}
