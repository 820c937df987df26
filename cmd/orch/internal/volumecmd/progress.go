package volumecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// steps prints each step of some work once. On a terminal, the line of the current step also counts bytes.
type steps struct {
	out     io.Writer
	current string
	seen    map[string]bool
}

// newSteps prints nothing if the command has --quiet.
func newSteps(cmd *cobra.Command) *steps {
	return &steps{out: cli.ProgressOut(cmd), seen: make(map[string]bool)}
}

func (s *steps) show(p api.Progress) {
	if p.Step == "" {
		return
	}
	if p.Step != s.current {
		s.end()
	}
	switch {
	case terminal.Redraws(s.out):
		terminal.ShowLine(s.out, p.Step+amount(p), false)
	case !s.seen[p.Step]:
		fmt.Fprintln(s.out, p.Step)
	}
	s.current, s.seen[p.Step] = p.Step, true
}

// end finishes the current line, so that other text can follow.
func (s *steps) end() {
	if s.current != "" && terminal.Redraws(s.out) {
		terminal.ShowLine(s.out, s.current, true)
	}
	s.current = ""
}

func amount(p api.Progress) string {
	switch {
	case p.Total > 0:
		return fmt.Sprintf(": %s of %s", overview.Bytes(p.Done), overview.Bytes(p.Total))
	case p.Done > 0:
		return ": " + overview.Bytes(p.Done)
	}
	return ""
}
