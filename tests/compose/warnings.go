package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/compose"
)

// warnings counts what the first deploy of each parsed file prints: the warnings of the loader and those of the plan.
// Unset variables do not count, because docker compose reports them too.
type warnings struct {
	files int
	quiet int            // files without a warning
	byKey map[string]int // files
	texts []string
}

// ofPlan stands for the key of a warning that the plan gives.
const ofPlan = "the plan"

func (w *warnings) add(name string, o outcome) {
	loaded := slices.DeleteFunc(slices.Clone(o.project.Warnings), isUnsetVariable)
	w.files++
	if len(loaded)+len(o.asked.warnings) == 0 {
		w.quiet++
	}
	for _, key := range keys(loaded) {
		w.byKey[key]++
	}
	for _, p := range loaded {
		p.File = ""
		w.texts = append(w.texts, name+": warning: "+p.String())
	}
	if len(o.asked.warnings) > 0 {
		w.byKey[ofPlan]++
	}
	for _, text := range o.asked.warnings {
		w.texts = append(w.texts, name+": warning: "+text)
	}
}

func isUnsetVariable(p compose.Problem) bool {
	return strings.Contains(p.Message, "not set and replaced by nothing")
}

func (w *warnings) print(out io.Writer, withTexts bool) {
	if withTexts {
		for _, text := range w.texts {
			fmt.Fprintln(out, text)
		}
		mostFirst := func(a, b string) int { return cmp.Or(w.byKey[b]-w.byKey[a], strings.Compare(a, b)) }
		for _, key := range slices.SortedFunc(maps.Keys(w.byKey), mostFirst) {
			fmt.Fprintf(out, "%4d with a warning: %s\n", w.byKey[key], key)
		}
	}
	fmt.Fprintf(out, "%d of %d parsed files get no warning, apart from unset variables (%.1f %%)\n",
		w.quiet, w.files, 100*float64(w.quiet)/float64(max(w.files, 1)))
}
