package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/compose"
)

// report collects the results of all files.
type report struct {
	opt      options
	files    int
	parsed   int
	refused  map[string][]string // files by result
	shared   int                 // refused files that docker compose refuses too
	misread  []string            // what orch reads otherwise than docker compose
	warnings warnings
	details  strings.Builder
	worse    []string
	better   int
	tally    tally

	threeNodes threeNodes
}

func newReport(opt options) *report {
	return &report{opt: opt, refused: map[string][]string{}, warnings: warnings{byKey: map[string]int{}}, tally: tally{byKind: map[string]int{}}}
}

func (r *report) add(repository string, f entry, o outcome) {
	name, result := repository+"/"+f.path, o.result()
	r.files++
	if o.project != nil {
		r.parsed++
		r.tally.add(name, f, o.asked)
		for _, one := range o.misread {
			r.misread = append(r.misread, name+": "+one)
		}
		r.warnings.add(name, o)
	} else {
		about := name
		if o.docker != nil {
			r.shared++
			about += " (docker compose refuses it too: " + firstLine(o.docker.Error()) + ")"
		}
		r.refused[result] = append(r.refused[result], about)
	}
	if r.opt.only != "" {
		fmt.Fprintf(&r.details, "%s: %s\n%s\n", name, result, plain(o.problems))
	}
	switch {
	case f.result == result || f.result == "":
	case result == parsed:
		r.better++
	case f.result == parsed:
		r.worse = append(r.worse, name+"\n"+plain(o.problems))
	}
}

// print writes the report. It returns an error if a file that was parsed is refused, or asks more than it should.
func (r *report) print(out io.Writer) error {
	fmt.Fprint(out, r.details.String())
	results := slices.SortedFunc(maps.Keys(r.refused), func(a, b string) int {
		return cmp.Or(len(r.refused[b])-len(r.refused[a]), strings.Compare(a, b))
	})
	for _, result := range results {
		fmt.Fprintf(out, "%4d refused: %s\n", len(r.refused[result]), result)
		for _, name := range r.refused[result] {
			fmt.Fprintln(out, "      ", name)
		}
	}
	for _, one := range r.misread {
		fmt.Fprintln(out, "otherwise than docker compose:", one)
	}
	fmt.Fprintf(out, "%d of %d files parsed (%.1f %%); docker compose refuses %d of the others too\n",
		r.parsed, r.files, 100*float64(r.parsed)/float64(max(r.files, 1)), r.shared)
	r.tally.print(out, r.opt.questions || r.opt.only != "")
	r.warnings.print(out, r.opt.warnings || r.opt.only != "")
	if err := r.threeNodes.print(out); err != nil {
		return err
	}
	if better := r.better + r.tally.better; better > 0 && !r.opt.update {
		fmt.Fprintf(out, "%d files are better than in the list; write that into it with -update\n", better)
	}
	if len(r.worse) > 0 && !r.opt.update {
		return fmt.Errorf("%d files were parsed before and are refused now:\n%s", len(r.worse), strings.Join(r.worse, "\n"))
	}
	return r.tally.verdict(r.opt.update)
}

// plain returns problems without the temporary directory's name.
func plain(problems []compose.Problem) string {
	lines := make([]string, len(problems))
	for i, p := range problems {
		if rel, err := filepath.Rel(os.TempDir(), p.File); err == nil {
			_, p.File, _ = strings.Cut(rel, "/")
		}
		lines[i] = "    " + p.String()
	}
	return strings.Join(lines, "\n")
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}
