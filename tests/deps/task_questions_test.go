package deps

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// rawComparison matches what a question of pkg/api/task_questions.go asks.
var rawComparison = regexp.MustCompile(`\.(Desired|Status\.State|Endpoint\.State) [=!]= (api\.)?(DesiredRun|TaskPending|TaskRunning|EndpointReady)\b` +
	`|\.Status\.State\.(Terminal\(\)|Before\((api\.)?TaskStarting\))`)

func TestTasksAreAskedByName(t *testing.T) {
	const questions = "pkg/api/task_questions.go"
	exempt := trees{"pkg/plan/orchestrator", "pkg/agent", "tests", questions}
	if source, err := os.ReadFile("../../" + questions); err != nil || !rawComparison.Match(source) {
		t.Fatalf("the pattern finds nothing in %s: %v", questions, err)
	}
	for _, p := range packages(t) {
		for _, name := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if path, found := p.name()+"/"+name, rawComparison.Find(source); found != nil && !exempt.has(path) {
				t.Errorf("%s has %q: ask a question of %s", path, found, questions)
			}
		}
	}
}
