package compose

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// numbered repeats a text, with a number from 0 for each #, and the next number for each +.
func numbered(n int, text string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.NewReplacer("#", fmt.Sprint(i), "+", fmt.Sprint(i+1)).Replace(text))
	}
	return b.String()
}

// loadDirectory loads compose.yaml with .env, as a command does. It also returns the bytes that this has allocated.
func loadDirectory(t *testing.T, files map[string]string) (allocated uint64, err error) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	sources := []Source{{Name: "compose.yaml", Content: []byte(files["compose.yaml"])}}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	env, _, err := ProjectEnvironment(nil, dir, nil)
	if err == nil {
		_, err = Load(t.Context(), "s", sources, Options{WorkingDir: dir, Env: env})
	}
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc, err
}

// Each of these inputs would take gigabytes or minutes. The sum of all allocations bounds both the memory and the work.
func TestGrowingInputIsRefusedEarly(t *testing.T) {
	const (
		app     = "services:\n  app:\n    image: i\n"
		text    = "the files have more than 32 MiB of text"
		values  = "the files have more than 100000 values"
		mostMiB = 400
	)
	doubling := func(times int) string { return "A=x\n" + strings.Repeat("A=${A}:${A}\n", times) }
	megabyte := strings.Repeat("x", 1_000_000)
	variables := "    environment:\n" + numbered(2000, "      A#: b\n")
	type files = map[string]string
	for name, c := range map[string]struct {
		compose string
		others  files
		want    string
	}{
		"an env file doubles":     {app + "    env_file: a.env", files{"a.env": doubling(40)}, "compose.yaml:4:15: services.app.env_file[0]: cannot read a.env: line 24: " + text},
		"a label file doubles":    {app + "    label_file: a.env", files{"a.env": doubling(40)}, "a.env: line 24: " + text},
		".env doubles":            {app, files{".env": doubling(40)}, ".env: line 24: " + text},
		"an include's .env":       {"include: [{path: b.yaml, env_file: a.env}]", files{"b.yaml": app, "a.env": doubling(40)}, "a.env: line 24: " + text},
		"includes double":         {"include: [b.yaml, b.yaml]", files{"b.yaml": "include: [" + strings.Repeat("c.yaml, ", 600) + "]", "c.yaml": app}, values},
		"a large variable":        {app + "x-a:\n" + strings.Repeat("- ${A}\n", 5000), files{".env": doubling(19)}, "compose.yaml:36:3: " + text},
		"the same as the name":    {"name: " + strings.Repeat("$A", 900) + "\n" + app, files{".env": doubling(19)}, "compose.yaml:1:7: " + text},
		"the same by its name":    {"services:\n" + numbered(999, "  s#: {image: i, environment: [A]}\n"), files{".env": doubling(19)}, text},
		"a shared env file":       {"services:\n" + numbered(999, "  s#: {image: i, env_file: a.env}\n"), files{"a.env": doubling(19)}, text},
		"a text with aliases":     {"x-t: &t " + megabyte + "\n" + app + "x-a:\n" + strings.Repeat("- *t\n", 5000), nil, "compose.yaml:38:3: " + text},
		"a range of ports":        {app + "    ports: [1-65535]", nil, "compose.yaml:4:13: services.app.ports[0]: with these 65535 ports, " + values},
		"many ranges":             {"services:\n" + numbered(500, "  s#: {image: i, ports: [1-512]}\n"), nil, "with these 512 ports"},
		"variables in one line":   {app + "    command: a" + numbered(5000, "${V#:-a}"), nil, "compose.yaml:4:14: the value has more than 1000 variables"},
		"defaults in a long line": {app + "    command: a" + numbered(999, "${V#:-a}") + megabyte, nil, "compose.yaml:4:14: " + text},
		"a chain of extends":      {"services:\n  s0: {image: i}\n" + numbered(2000, "  s+: {extends: s#}\n"), nil, values},
		"a large base":            {app + variables + numbered(900, "  s#: {extends: app}\n"), nil, values},
		"its base in a file":      {"services:\n  a: {extends: {file: b.yaml, service: app}}\n" + numbered(900, "  s#: {extends: a}\n"), files{"b.yaml": app + variables}, values},
		"unknown keys":            {app + numbered(50_000, "    key#: 1\n"), nil, "compose.yaml:4:5: services.app.key0: unknown key"},
		"services":                {"services:\n" + numbered(10_000, "  s#: {image: i}\n"), nil, "10000 services are more than 5000"},
		"keys below x-":           {app + "x-a:\n" + numbered(200_000, "  k#: 1\n"), nil, "compose.yaml:5:3: " + values},
		"a list below x-":         {app + "x-a: [" + strings.Repeat("1,", 8_000_000) + "]", nil, "compose.yaml: the files have more than 500000 of the characters"},
		"one file as many configs": {
			app + "    configs: [" + numbered(999, "c#, ") + "]\nconfigs:\n" + numbered(999, "  c#: {file: a.txt}\n"), files{"a.txt": megabyte}, text,
		},
		"replicas that overflow": {app + "    scale: 9999999999999999999", nil, "services.app.scale: 9999999999999999999 is more than 100000"},
	} {
		t.Run(name, func(t *testing.T) {
			all := files{"compose.yaml": c.compose}
			maps.Copy(all, c.others)
			allocated, err := loadDirectory(t, all)
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %.300v\nwant %s", err, c.want)
			}
			if allocated > mostMiB<<20 {
				t.Errorf("allocated %d MiB, want at most %d", allocated>>20, mostMiB)
			}
		})
	}
}

// The scan alone, because compose-go needs seconds for these.
func TestInputAtTheLimits(t *testing.T) {
	const app = "services: {app: {image: i}}\n" // 3 values
	for limit, file := range map[int]func(n int) string{
		maxValues:    func(n int) string { return app + "x-a: [" + strings.Repeat("1,", n-4) + "]" },
		maxVariables: func(n int) string { return app + "x-a: " + strings.Repeat("$A$$B", n) },
		maxServices:  func(n int) string { return "services:\n" + numbered(n, "  s#: {}\n") },
		maxMarks:     func(n int) string { return app + "x-a: '" + strings.Repeat(",", n-7) + "'" },
	} {
		for n, want := range map[int]int{limit: 0, limit + 1: 1} {
			files, err := scanFiles("s", []Source{{Name: "f", Content: []byte(file(n))}}, Options{})
			if err != nil || len(files.problems) != want {
				t.Errorf("%d of %d: %v, %v", n, limit, files.problems, err)
			}
		}
	}
}
