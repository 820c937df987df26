package model

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// followedElsewhere has the problems that the model cannot cause, each with the test that follows its advice.
var followedElsewhere = map[api.ProblemCode]struct{ file, test string }{
	// All managers of the model have the same code and the same time zone data.
	api.ProblemUnreadable:  {"pkg/operate/notify/notify_test.go", "TestAdviceForUnreadableRecord"},
	api.ProblemJobSchedule: {"pkg/stacks/jobs/plan_test.go", "TestAdviceForUnknownZone"},
	// Only an earlier version accepts two servers on one directory.
	api.ProblemDatabaseShared: {"pkg/plan/change/databases_test.go", "TestServersThatShareAlready"},
	// The model's gossip passes through third nodes, so no manager hears two holders that do not hear each other.
	api.ProblemAddressSplit: {"pkg/plan/addressholder/election_test.go", "TestCutOffHolderLosesToTheMajority"},
	// The model has no packets.
	api.ProblemReplicaEjected: {"tests/e2e/outliers_test.go", "testEjections"},
	api.ProblemPathBroken:     {"tests/e2e/outliers_test.go", "testBadPaths"},
	api.ProblemTableFull:      {"tests/e2e/outliers_test.go", "testFullTable"},
	// The model has no ACME authority.
	api.ProblemNotReplaced: {"pkg/frontdoor/acme/replace_test.go", "TestReplacementFails"},
	// The model's nodes get their images only for tasks.
	api.ProblemMirrorNoImage: {"tests/e2e/mirrors_images_test.go", "TestSpareImages"},
}

// A new problem needs a drill that follows its advice.
func TestEveryProblemHasADrill(t *testing.T) {
	source, err := os.ReadFile(filepath.Join(root, "pkg/api/problem.go"))
	check(t, err)
	declared := regexp.MustCompile(`ProblemCode = "(.*)"`).FindAllStringSubmatch(string(source), -1)
	if len(declared) == 0 {
		t.Fatal("pkg/api/problem.go declares no code")
	}
	for _, match := range declared {
		code := api.ProblemCode(match[1])
		hasDrill := slices.ContainsFunc(allDrills(), func(d drill) bool { return d.code == code })
		if _, elsewhere := followedElsewhere[code]; hasDrill == elsewhere {
			t.Errorf("%s needs either a drill or an entry in followedElsewhere; it has a drill: %t", code, hasDrill)
		}
	}
	for code, place := range followedElsewhere {
		tests, err := os.ReadFile(filepath.Join(root, place.file))
		check(t, err)
		if !strings.Contains(string(tests), "func "+place.test+"(") {
			t.Errorf("%s: %s lacks %s", code, place.file, place.test)
		}
	}
}
