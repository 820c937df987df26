package compose_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestExtendsNamesOwnFile(t *testing.T) {
	project, err := tree(t, "s", `
-- compose.yaml --
services:
  web: {image: i, environment: {ROLE: shared}}
  worker: {extends: {file: compose.yaml, service: web}}
  cron: {extends: {file: other.yaml, service: between}}
-- other.yaml --
services:
  between: {extends: {file: compose.yaml, service: worker}}
`, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"web", "worker", "cron"} {
		if env := by(project)[name].Task.Env; !slices.Equal(env, []string{"ROLE=shared"}) {
			t.Errorf("%s has the variables %q", name, env)
		}
	}
}

func TestOnlyDistinctFilesCount(t *testing.T) {
	const bases = "-- app.yaml --\nservices: {app: {extends: {file: base.yaml, service: base}}}\n-- base.yaml --\nservices: {base: {image: i}}\n"
	var same, distinct, files strings.Builder
	for i := range 201 {
		fmt.Fprintf(&same, "  s%d: {extends: {file: app.yaml, service: app}}\n", i)
		fmt.Fprintf(&distinct, "  s%[1]d: {extends: {file: f%[1]d.yaml, service: app}}\n", i)
		fmt.Fprintf(&files, "-- f%d.yaml --\nservices: {app: {image: i}}\n", i)
	}
	if _, err := tree(t, "s", "-- compose.yaml --\nservices:\n"+same.String()+bases, nil); err != nil {
		t.Errorf("three files: %v", err)
	}
	_, err := tree(t, "s", "-- compose.yaml --\nservices:\n"+distinct.String()+files.String(), nil)
	if !strings.Contains(fmt.Sprint(err), "more than 200 files") {
		t.Errorf("201 files: %v", err)
	}
}

func TestProblemsOfExtends(t *testing.T) {
	var doubling strings.Builder
	for i := range 40 {
		fmt.Fprintf(&doubling, "-- f%d.yaml --\ninclude: [f%[2]d.yaml, ./f%[2]d.yaml]\n", i, i+1)
	}
	for want, archive := range map[string]string{
		"services.a.extends: services extend each other: a -> b -> a": `-- compose.yaml --
services: {a: {extends: {file: compose.yaml, service: b}}, b: {extends: {file: compose.yaml, service: a}}}`,
		"services.a.extends: services extend each other: a -> a": `-- compose.yaml --
services: {a: {extends: {file: compose.yaml, service: a}}}`,
		`compose.yaml:1:52: services.a.extends.service: service "none" not found in base.yaml`: `-- compose.yaml --
services: {a: {extends: {file: base.yaml, service: none}}}
-- base.yaml --
services: {base: {image: i}}`,
		"services.a.uts: every task has its own UTS namespace": `-- compose.yaml --
services: {a: {extends: {file: base.yaml, service: base}}}
-- base.yaml --
services: {base: {extends: root}, root: {image: i, uts: host}}`,
		"more than 100000 values": "-- compose.yaml --\ninclude: [f0.yaml]\n" + doubling.String() + "-- f40.yaml --\nservices: {a: {image: i}}",
	} {
		if _, err := tree(t, "s", archive, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
