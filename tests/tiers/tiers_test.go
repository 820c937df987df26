package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/need"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

// clearSettings hides the settings of the run that has started the test.
func clearSettings(t *testing.T) {
	for _, variable := range []string{"ONLY", "CORE", "SHARD", "PACKAGES", "LABS", "PART", "DRAW", "PERCENT", "GOTESTSUM", "MAKEFLAGS", seedVariable} {
		t.Setenv(variable, "")
	}
}

// enterModule changes to a new module with these files and the real tests/need.
func enterModule(t *testing.T, files map[string]string) {
	clearSettings(t)
	t.Setenv("GOFLAGS", regexp.MustCompile(`-count=\d+`).ReplaceAllString(os.Getenv("GOFLAGS"), ""))
	files["go.mod"] = "module " + module + "\ngo 1.26"
	files["tests/need/need.go"] = readFile(t, "../need/need.go")
	t.Chdir(t.TempDir())
	for name, content := range files {
		must(t, os.MkdirAll(filepath.Dir(name), 0o700))
		must(t, os.WriteFile(name, []byte(content), 0o600))
	}
}

const header = `; import ("testing"; "` + module + `/tests/need")` + "\n"

func TestScan(t *testing.T) {
	enterModule(t, map[string]string{
		"helper/h.go": "package helper" + header + `func Start(t *testing.T) { need.Program(t, "x") }; func Pure() {}`,
		"a/other_test.go": "package a" + header + `
			func mount(t *testing.T) { again(t); need.Root(t) }
			func again(t *testing.T) { mount(t) }
			var steps = []step{{run: again}}`,
		"a/a_test.go": "package a" + header + `import h "` + module + `/helper"
			func TestPure(t *testing.T) { h.Pure() }
			func TestSameNames(t *testing.T) { mount := step{again: 1}; h := mount.steps; h.Start() }
			func TestKernel(t *testing.T) { need.BPF(t) }
			func TestTable(t *testing.T) { need.BPF(t); for range steps {} }
			func FuzzHelper(f *testing.F) { f.Fuzz(h.Start) }
			func TestTimer(t *testing.T) { mount(t); need.Quiet(t) }
			func Testify() {}
			func ExampleUnchecked() {}
			func Example() {
				// Output:
			}`,
		"b/b_test.go":         "package b" + header + `func TestMain(m *testing.M) { need.ForPackage("x", true) }`,
		"b/x_test.go":         "package b_test" + header + `func TestOutside(t *testing.T) {}`,
		"cmd/orch/m_test.go":  "package main" + header + `func TestModel(t *testing.T) {}`,
		"tests/e2e/e_test.go": "package e2e" + header + `func TestLab(t *testing.T) {}; func TestLease(t *testing.T) { need.Quiet(t) }`,
	})
	var out strings.Builder
	must(t, run("list", nil, &out))
	const want = `unit ./a TestPure
unit ./a TestSameNames
unit ./a Example
bpf ./a TestKernel
system ./a TestTable
system ./a FuzzHelper
system ./b TestOutside
e2e ./tests/e2e TestLab
timing ./a TestTimer
timing ./tests/e2e TestLease
model ./cmd/orch TestModel
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestRun(t *testing.T) {
	enterModule(t, map[string]string{"a/a_test.go": "package a" + header + `
		type hidden struct{}
		func (hidden) start(t *testing.T) { need.Root(t) }
		func TestHidden(t *testing.T) { hidden{}.start(t) }
		func TestPure(t *testing.T) { t.Run("x", func(*testing.T) {}); t.Run("y", func(*testing.T) {}) }
		func TestPureNot(t *testing.T) { need.Installed(t, "a thing", false) }
		func FuzzTimer(f *testing.F) { need.Quiet(f); f.Fuzz(func(*testing.T, int) {}) }`,
	})
	for _, tt := range []struct{ command, flags, want, says string }{
		{"test", "", "FAIL: TestHidden, PASS: TestPure, PASS: TestPure/x, PASS: TestPure/y", " 1  make test-system"},
		{"unit", "-run Pure -skip=TestPure/x", "PASS: TestPure, PASS: TestPure/y", ""},
		{"unit", "-run Pure -skip=TestPure/x", "PASS: TestPure, PASS: TestPure/y", "(cached)"},
		{"unit", "-run=Pure/x|Hidden", "FAIL: TestHidden, PASS: TestPure, PASS: TestPure/x", "state the need in the top-level test"},
		{"system,timing", "", "FAIL: TestPureNot, PASS: FuzzTimer", "needs a thing"},
		{"system", "-run Hidden", "", "no test is selected"},
	} {
		var out strings.Builder
		err := run(tt.command, strings.Fields("-v "+tt.flags), &out)
		got := strings.Join(regexp.MustCompile(`(PASS|FAIL|SKIP): \S+`).FindAllString(out.String(), -1), ", ")
		if got != tt.want || (err != nil) != strings.Contains(tt.want, "FAIL") || !strings.Contains(out.String(), tt.says) {
			t.Errorf("%+v: %v\n%s", tt, err, &out)
		}
	}
}

func TestPlan(t *testing.T) {
	clearSettings(t)
	one := []test{{"A", need.System, false}}
	packages := []testPackage{
		{dir: "./mixed", tests: []test{one[0], {"B", need.Timing, true}, {"C", need.Timing, false}, {"D", need.Timing, true}}},
		{dir: "./x", tests: one}, {dir: "./y", tests: one}, {dir: "./long", tests: one},
	}
	system, timing := tier{name: need.System, packages: 3, longest: []string{"./long"}}, tier{name: need.Timing, packages: 1}
	for _, tt := range []struct {
		tier  tier
		shard string
		want  []string
	}{
		{system, "", []string{"./long", "./x ./y", "./mixed -skip=^(B|C|D)$"}},
		{system, "1/2", []string{"./long", "./x"}},
		{system, "2/2", []string{"./y", "./mixed -skip=^(B|C|D)$"}},
		{timing, "", []string{"./mixed -skip=^(A|D)$", "./mixed -skip=^(A|B|C)$"}},
		{timing, "2/2", []string{"./mixed -skip=^(A|B|D)$"}},
	} {
		t.Setenv("SHARD", tt.shard)
		opt, err := parseOptions(nil)
		must(t, err)
		var got []string
		for _, j := range tt.tier.plan(tt.tier.choose(packages, opt), opt) {
			got = append(got, strings.Join(slices.Concat(j.dirs, j.flags), " "))
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s %s (-want +got):\n%s", tt.tier.name, tt.shard, diff)
		}
	}
}

// CORE=1 runs the named tests without the named subtests, and all of the tier unit. Without it, everything runs.
func TestCore(t *testing.T) {
	enterModule(t, map[string]string{
		"a/a_test.go": "package a" + header + `
			func TestPure(t *testing.T) {}
			func TestIn(t *testing.T) { need.Installed(t, "", true); t.Run("x", func(*testing.T) {}); t.Run("y", func(*testing.T) {}) }
			func TestOut(t *testing.T) { need.Installed(t, "", true) }`,
		"b/b_test.go": "package b" + header + `func TestOther(t *testing.T) { need.Installed(t, "", true) }`,
	})
	defer func(own []corePart) { core = own }(core)
	core = []corePart{{tier: need.System, dir: "./a", tests: []string{"TestIn"}, without: []string{"TestIn/^y$"}}}
	for setting, want := range map[string][]string{
		"1": {"TestIn", "TestIn/x", "TestPure"},
		"":  {"TestIn", "TestIn/x", "TestIn/y", "TestOther", "TestOut", "TestPure"},
	} {
		t.Setenv("CORE", setting)
		var out strings.Builder
		must(t, run("unit,system", []string{"-v"}, &out))
		if diff := cmp.Diff(want, set(captures(`--- PASS: (\S+)`, out.String()))); diff != "" {
			t.Errorf("CORE=%s (-want +got):\n%s", setting, diff)
		}
	}
}

func TestBadSettings(t *testing.T) {
	for _, bad := range []string{"SHARD=0/2", "SHARD=3/2", "SHARD=1", "SHARD=1/2x", "LABS=0", "PACKAGES=many", "ONLY=nowhere", "CORE=yes"} {
		clearSettings(t)
		variable, value, _ := strings.Cut(bad, "=")
		t.Setenv(variable, value)
		if _, err := parseOptions(nil); err == nil || !strings.Contains(err.Error(), variable) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int64
		start := time.Now()
		pool([]job{{width: 1}, {width: 2}, {width: 2}, {width: 1}}, 3, func(j job) {
			if n := running.Add(int64(j.width)); n > 3 {
				t.Errorf("%d packages run", n)
			}
			time.Sleep(time.Minute)
			running.Add(-int64(j.width))
		})
		if took := time.Since(start); took != 2*time.Minute {
			t.Errorf("the jobs took %v", took)
		}
	})
}

func TestLinesDoNotMix(t *testing.T) {
	var got strings.Builder
	out := &output{w: &got}
	a, b := lineWriter{out: out}, lineWriter{out: out}
	a.Write([]byte("one\nth"))
	b.Write([]byte("two\n"))
	a.Write([]byte("ree\n"))
	if got.String() != "one\ntwo\nthree\n" {
		t.Errorf("got %q", &got)
	}
}

func TestSuiteGoesOnAfterFailure(t *testing.T) {
	need.Program(t, "make")
	enterModule(t, map[string]string{"Makefile": `
test: ; @false
compile-model: ; @touch compiled
test-system test-e2e: ; @true
test-model test-timing: ; @test -e compiled
`})
	var out strings.Builder
	if err := run("all", nil, &out); err == nil || err.Error() != "FAILED: test" || !strings.Contains(out.String(), "timing: passed") {
		t.Errorf("%v\n%s", err, &out)
	}
	t.Setenv("PART", "e2e")
	must(t, run("all", nil, &out))
	if err := run("nightly", nil, &out); err == nil {
		t.Error("an unknown part passes")
	}
}
