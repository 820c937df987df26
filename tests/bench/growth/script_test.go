package main

import (
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const root = "../../../"

// timed returns the lines of the timed steps for a target.
func timed(to target) (lines []string) {
	for _, sc := range append(script(), once(firstDeploy)...) {
		for _, st := range sc.steps {
			if st.to == to && !st.isUntimed {
				lines = append(lines, st.line)
			}
		}
	}
	return lines
}

// find returns the first group of each match.
func find(t *testing.T, text, pattern string) (found []string) {
	t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	if len(found) == 0 {
		t.Fatalf("nothing matches %s", pattern)
	}
	return found
}

// source returns the text of a file, or of the Go files below a directory without their tests.
func source(t *testing.T, path string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(root+path, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := os.ReadFile(name)
		all.Write(text)
		return err
	})
	if err != nil || all.Len() == 0 {
		t.Fatalf("no text in %s: %v", path, err)
	}
	return all.String()
}

// docs/commands.md is the tree of commands: TestCommandsPage in cmd/orch fails if the two differ.
func TestEveryCommandIsTimed(t *testing.T) {
	commands := find(t, source(t, "docs/commands.md"), `(?m)^##+ orch (.+)$`)
	excused := slices.Concat(slices.Collect(maps.Values(untimedCommands))...)
	lines := timed(toOrch)
	for _, name := range commands {
		isBelow := func(other string) bool { return strings.HasPrefix(other+" ", name+" ") }
		isGroup := slices.ContainsFunc(commands, func(other string) bool { return other != name && isBelow(other) })
		if !isGroup && slices.ContainsFunc(lines, isBelow) == slices.Contains(excused, name) {
			t.Errorf("orch %s must be either in a scene of commands.go, or in untimedCommands", name)
		}
	}
	for _, name := range excused {
		if !slices.Contains(commands, name) {
			t.Errorf("untimedCommands has %s, which is no command", name)
		}
	}
}

// routeLiteral finds the patterns for an http.ServeMux in Go.
const routeLiteral = `"((?:GET|HEAD|POST|PUT|DELETE) /[^"]*)"[^+]`

func TestEveryRouteIsTimed(t *testing.T) {
	ui, api := source(t, "pkg/operate/webui/webpages"), source(t, "pkg/dockerapi")
	routes := map[target][]string{
		toMetrics: find(t, source(t, "pkg/operate/metrics"), routeLiteral),
		toDocker:  find(t, api, routeLiteral),
		toPage:    find(t, ui, routeLiteral),
	}
	for table, prefix := range map[string]string{"views": "GET /api/view", "actions": "POST /api"} {
		entries := find(t, ui, `(?s)\nvar `+table+` = map(.*?)\n}`)[0]
		for _, path := range find(t, entries, `(?m)^\t"(/[^"]*)":`) {
			routes[toPage] = append(routes[toPage], prefix+path)
		}
	}
	for _, route := range find(t, api, `handle\("(\w+ "\+path[^,]*),`) { // of secrets and configs
		for _, path := range []string{"/secrets", "/configs"} {
			routes[toDocker] = append(routes[toDocker], strings.NewReplacer(`"+path`, path, `+`, "", `"`, "").Replace(route))
		}
	}
	for to, patterns := range routes {
		mux, missing := http.NewServeMux(), map[string]bool{}
		for _, pattern := range patterns {
			if !missing[pattern] {
				mux.Handle(pattern, http.NotFoundHandler())
			}
			missing[pattern] = true
		}
		for _, line := range timed(to) {
			method, path, _ := strings.Cut(line, " ")
			_, pattern := mux.Handler(httptest.NewRequest(method, path, nil))
			delete(missing, pattern)
		}
		for pattern := range missing {
			t.Errorf("%s: no scene of requests.go times %s", to, pattern)
		}
	}
}

func TestRowsHaveTheirOwnNames(t *testing.T) {
	seen := map[string]bool{firstDeploy.name(): true}
	for _, sc := range script() {
		for _, st := range sc.steps {
			if st.isUntimed {
				continue
			}
			if seen[st.name()] {
				t.Errorf("two steps are called %s", st.name())
			}
			seen[st.name()] = true
		}
	}
}

func TestWorstComesFirst(t *testing.T) {
	cost := func(ms, bytes int) sample { return sample{daemons: time.Duration(ms) * time.Millisecond, bytes: bytes} }
	usual := map[string]sample{"linear": cost(50, 1000), "quadratic": cost(50, 1000), "scan": cost(50, 1000), "noise": cost(1, 0)}
	large := map[string]sample{"linear": cost(400, 10000), "quadratic": cost(5000, 10000), "scan": cost(200, 1000), "noise": cost(15, 0)}
	var got []string
	for _, r := range compare(usual, large) {
		got = append(got, r.name)
	}
	if diff := cmp.Diff([]string{"quadratic", "scan", "noise", "linear"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
