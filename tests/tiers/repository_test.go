package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// captures returns the first group of each match. ^ and $ match at lines.
func captures(pattern, text string) (found []string) {
	for _, match := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}

func set(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// readMakefiles returns the Makefile of a repository, and the file that it includes.
func readMakefiles(t *testing.T, repository string) string {
	return readFile(t, repository+"/Makefile") + readFile(t, repository+"/tests/long.mk")
}

// partCommands returns the arguments of all parts, a line for each.
func partCommands() (lines string) {
	for _, p := range slices.Concat(allTiers, nightly(1, 100), release) {
		lines += p.arguments + "\n"
	}
	return lines
}

func TestEveryTargetIsInAPart(t *testing.T) {
	const target = `(fuzz|test[a-z0-9-]*)`
	covered := append(captures(`(?:^| )`+target, partCommands()),
		"test-all", "test-nightly", "test-release", "test-times", // they have no tests of their own
		"test-bpf", "test-kernel", // subsets of test and of test-kernels
	)
	if diff := cmp.Diff(set(captures(`^`+target+`:`, readMakefiles(t, "../.."))), set(covered)); diff != "" {
		t.Errorf("test targets (-Makefile +parts.go):\n%s", diff)
	}
}

func TestEveryPartIsInAWorkflow(t *testing.T) {
	for workflow, parts := range map[string][]part{"ci": allTiers, "nightly": nightly(1, 100), "release-tests": release} {
		var want []string
		for _, p := range parts {
			if inNoWorkflow[p.name] == "" {
				want = append(want, p.name)
			}
		}
		lists := captures(`^ +part: \[([^\]]*)\]`, readFile(t, "../../.github/workflows/"+workflow+".yml"))
		if diff := cmp.Diff(set(want), set(captures(`([\w-]+)`, strings.Join(lists, ",")))); diff != "" {
			t.Errorf("parts (-parts.go +%s.yml):\n%s", workflow, diff)
		}
	}
}

func TestCIRunsEachTierOnce(t *testing.T) {
	want := []string{"check", "test-kernel"}
	for _, p := range allTiers {
		want = append(want, p.arguments)
	}
	got := captures(`^(?:part|beside) make (\S+)`, readFile(t, "../../.ci/run"))
	slices.Sort(got)
	if diff := cmp.Diff(set(want), got); diff != "" {
		t.Errorf("targets of .ci/run (-want +got):\n%s", diff)
	}
}

// Only .ci/run leaves tests out. The workflows and `make test-all` have them all.
func TestOnlyTheGateIsCutToTheCore(t *testing.T) {
	got := captures(`^part make (\S+) CORE=1$`, readFile(t, "../../.ci/run"))
	if diff := cmp.Diff([]string{"test-system", "test-e2e", "test-timing"}, got); diff != "" {
		t.Errorf("targets of .ci/run with CORE=1 (-want +got):\n%s", diff)
	}
	if strings.Contains(readFile(t, "../../.github/workflows/ci.yml")+partCommands(), "CORE") {
		t.Error("the workflow ci or a part sets CORE")
	}
}

func TestEveryLongTestIsInAPart(t *testing.T) {
	const lists, name = `(?:LONG|ENGINES) ?= ?(\S+)`, `(Test\w+)`
	names := func(text string) []string { return set(captures(name, strings.Join(captures(lists, text), " "))) }
	if diff := cmp.Diff(names(readMakefiles(t, "../..")), names(partCommands())); diff != "" {
		t.Errorf("LONG and ENGINES (-Makefile +parts.go):\n%s", diff)
	}
}

func TestEveryNeedHasATier(t *testing.T) {
	declared := captures(`^func ([A-Z]\w*)`, readFile(t, "../need/need.go"))
	if diff := cmp.Diff(set(declared), set(append([]string{"BPF", "Quiet"}, systemNeeds...))); diff != "" {
		t.Errorf("needs (-tests/need +tierOf):\n%s", diff)
	}
}

// `go test` passes if -run matches nothing, so a renamed test would silently leave its target.
func TestNamedTestsExist(t *testing.T) {
	t.Chdir("../..")
	packages, err := scan()
	must(t, err)
	exists := func(dir, pattern string) bool {
		re := regexp.MustCompile(pattern)
		return slices.ContainsFunc(packages, func(p testPackage) bool {
			return p.dir == dir && slices.ContainsFunc(p.tests, func(t test) bool { return re.MatchString(t.name) })
		})
	}
	makefile := readMakefiles(t, ".")
	for _, variable := range []string{"LONG", "ENGINES"} {
		makefile = strings.ReplaceAll(makefile, "$("+variable+")", captures(`^`+variable+` = (.*)`, makefile)[0])
	}
	commands := regexp.MustCompile(`(\./\S+) -run '([^'/]+)`).FindAllStringSubmatch(makefile, -1)
	if len(commands) == 0 {
		t.Error("found no -run in the Makefile")
	}
	for _, command := range commands {
		dir, pattern := command[1], command[2]
		for name := range strings.SplitSeq(strings.Trim(pattern, "^()$"), "|") {
			if strings.HasSuffix(pattern, "$") {
				name += "$"
			}
			if !exists(dir, "^"+name) {
				t.Errorf("the Makefile runs %s, which is no test of %s", name, dir)
			}
		}
	}
	for _, part := range core {
		var found []string
		for _, p := range packages {
			for _, test := range p.tests {
				if part.has(p.dir, test) {
					found = append(found, test.name)
				}
			}
		}
		if len(found) < max(1, len(part.tests)) {
			t.Errorf("core.go names %q of %s, but the tier %s has only %q", part.tests, part.dir, part.tier, found)
		}
	}
	for _, tier := range tiers {
		for _, dir := range slices.Concat(tier.longest, uncached) {
			if !exists(dir, "") {
				t.Errorf("plan.go names %s, which has no tests", dir)
			}
		}
	}
}
