package model

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A new procedure that changes something needs an operation.
func TestEveryWriteHasAnOperation(t *testing.T) {
	driven := drivenProcedures()
	for _, path := range api.SortedKeys(api.Procedures) {
		hasOperation, excused := slices.Contains(driven, path), withoutOperation[path] != ""
		switch {
		case hasOperation && excused:
			t.Errorf("%s has an operation: remove it from withoutOperation", path)
		case api.Procedures[path].Effect != api.Reads && !hasOperation && !excused && !slices.Contains(madeByNodes, path):
			t.Errorf("%s changes something: add an operation that names it in calls, or a reason in coverage.go", path)
		}
	}
}

// featuresLeftOut are the features that the model does not run, each with its reason.
var featuresLeftOut = map[string]string{
	"addressapi": "it only passes TCP connections on",
	"builder":    needsEngine,
	"outliers":   "it judges packets, and changes no state",
}

// A new feature runs in the model.
func TestEveryFeatureRuns(t *testing.T) {
	own, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	modelled := featuresIn(t, own...)
	listed := featuresIn(t, root+"/pkg/node/features.go")
	if len(listed) == 0 {
		t.Fatal("pkg/node/features.go lists no feature")
	}
	for _, name := range listed {
		if runs, leftOut := slices.Contains(modelled, name), featuresLeftOut[name] != ""; runs == leftOut {
			t.Errorf("the model runs the feature %s: %t; featuresLeftOut has it: %t", name, runs, leftOut)
		}
	}
}

var featureImport = regexp.MustCompile(`(?m)^\t(\w*) ?"github.com/orch-dev/orch/pkg/([\w/]+)"$`)

// subjectFolder matches the folders that have features.
var subjectFolder = regexp.MustCompile(`^(dockerapi|frontdoor|net|operate|stacks|storage)\b`)

// featuresIn returns the packages of the subjects whose New these files call.
func featuresIn(t *testing.T, files ...string) (names []string) {
	t.Helper()
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range featureImport.FindAllStringSubmatch(string(source), -1) {
			name := path.Base(match[2])
			if subjectFolder.MatchString(match[2]) && regexp.MustCompile(`\b`+cmp.Or(match[1], name)+`\.New\(`).Match(source) {
				names = append(names, name)
			}
		}
	}
	return names
}
