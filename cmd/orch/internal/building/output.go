package building

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/docker/builds"
)

// output shows builds. A terminal gets their logs while they run, on standard error as with `docker build`. Elsewhere,
// and with --quiet, a build has one line, and shows its log only if it fails. It is safe for concurrent use.
type output struct {
	mu             sync.Mutex
	stdout, stderr io.Writer
	isLive         bool
	isShared       bool // several builds write to it
}

func newOutput(cmd *cobra.Command) *output {
	o := &output{stdout: cmd.OutOrStdout(), stderr: cmd.ErrOrStderr()}
	isAskedFor := slices.Contains([]string{"plain", "rawjson"}, os.Getenv("BUILDKIT_PROGRESS"))
	o.isLive = cli.ProgressOut(cmd) != io.Discard && (terminal.Is(o.stderr) || isAskedFor)
	return o
}

func (o *output) print(to io.Writer, text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprint(to, text)
}

// note prints a line of progress, if logs are shown too.
func (o *output) note(format string, args ...any) {
	if o.isLive {
		o.print(o.stdout, fmt.Sprintf(format, args...)+"\n")
	}
}

// begin must be called before the first job runs.
func (o *output) begin(jobs []*job) {
	o.isShared = len(jobs) > 1
	for _, j := range jobs {
		if how := j.how(); how != "" {
			o.note("%s: building%s", j.title(), how)
		}
	}
}

// logOf returns the writer for a job's log. end returns the part of the log that was not shown.
func (o *output) logOf(j *job) (log io.Writer, end func() string) {
	switch {
	case !o.isLive:
		kept := &strings.Builder{}
		return kept, kept.String
	case o.isShared:
		lines := &prefixed{out: o, prefix: j.build.Name + " | "}
		return lines, lines.end
	case terminal.Redraws(o.stderr):
		return terminal.Unfiltered(o.stderr), func() string { return "" } // moves the cursor
	}
	return o.stderr, func() string { return "" }
}

// showLog prints the kept log of a job that has failed. Of other jobs, it prints only the warnings.
func (o *output) showLog(j *job) {
	for line := range strings.Lines(j.log) {
		if j.err != nil || builds.IsWarning(&j.build, line) {
			o.print(o.stderr, line)
		}
	}
}

// result prints the line of a job that has succeeded. sent may be nil.
func (o *output) result(j *job, sent *transfer) {
	line := fmt.Sprintf("%s: built%s in %.1f s", j.title(), j.how(), j.took.Seconds())
	if sent != nil {
		line += fmt.Sprintf(", %d MB uploaded in %.1f s", megabytes(sent.bytes), sent.took.Seconds())
	}
	o.print(o.stdout, line+"\n")
}

// how names the platform and the node of a job, unless they are this machine's. The text begins with a space.
func (j *job) how() string {
	if j.isForeign {
		return " for " + j.build.Platform + j.engine.where()
	}
	return j.engine.where()
}

// prefixed writes whole lines of one build's log, between those of other builds.
type prefixed struct {
	out     *output
	prefix  string
	partial []byte
}

func (p *prefixed) Write(text []byte) (int, error) {
	p.partial = append(p.partial, text...)
	whole := bytes.LastIndexByte(p.partial, '\n') + 1
	for line := range bytes.Lines(p.partial[:whole]) {
		p.out.print(p.out.stderr, p.prefix+string(line))
	}
	p.partial = p.partial[whole:]
	return len(text), nil
}

func (p *prefixed) end() string {
	if len(p.partial) > 0 {
		fmt.Fprintln(p)
	}
	return ""
}
