package deps

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// mapRow matches a row of a map that begins with a folder, and the row's next cell.
var mapRow = regexp.MustCompile("(?m)^\\| `([a-z0-9/]+)` \\| ([^|]+) \\|")

// readMap returns the folders of a map, each with the next cell of its row.
func readMap(t *testing.T, page string) map[string]string {
	t.Helper()
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{}
	for _, row := range mapRow.FindAllStringSubmatch(string(text), -1) {
		rows[row[1]] = row[2]
	}
	return rows
}

// folders returns the folders directly below each parent.
func folders(t *testing.T, parents ...string) []string {
	t.Helper()
	var found []string
	for _, parent := range parents {
		entries, err := os.ReadDir("../../" + parent)
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			isParent := entry.Name() == "internal"
			if entry.IsDir() && !isParent && entry.Name() != "testdata" {
				found = append(found, path.Join(parent, entry.Name()))
			}
		}
	}
	return found
}

func TestMapsHaveEveryFolder(t *testing.T) {
	for page, want := range map[string][]string{
		"pkg/README.md":   append(folders(t, "pkg", "pkg/manager/feature", "pkg/internal", "internal", "cmd"), "bpf", "consensus", "loadbalancer"),
		"tests/README.md": folders(t, "tests"),
	} {
		var got []string
		for folder := range readMap(t, page) {
			got = append(got, folder)
		}
		slices.Sort(got)
		slices.Sort(want)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s needs one row for each folder (-folders +rows):\n%s", page, diff)
		}
	}
}

// The map calls a package a planner exactly if the dependency rule keeps it pure.
func TestMapNamesThePlanners(t *testing.T) {
	for name, kind := range readMap(t, "pkg/README.md") {
		if name == "pkg/api" {
			continue
		}
		if pure := rules[name].pure; pure != (kind == "planner") {
			t.Errorf("pkg/README.md gives %s the kind %q, but its rule has pure: %t", name, kind, pure)
		}
		if isFeature := strings.HasPrefix(name, "pkg/manager/feature/"); isFeature != (kind == "feature") {
			t.Errorf("pkg/README.md gives %s the kind %q; the features are the packages below pkg/manager/feature", name, kind)
		}
	}
}
