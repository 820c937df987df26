package building

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
)

// planned describes the jobs for some builds: the names of each, and the jobs that it waits for.
func planned(wanted ...api.ImageBuild) (lines []string) {
	var jobs []*job
	for _, b := range wanted {
		jobs = merge(jobs, &job{build: b, images: []string{b.Name}})
	}
	for _, j := range inOrder(jobs) {
		lines = append(lines, fmt.Sprint(j.names(), lists.Map(j.after, func(base **job) string { return (*base).build.Name })))
	}
	return lines
}

func TestOnlyEqualBuildsAreMerged(t *testing.T) {
	web := api.ImageBuild{Name: "web", Inline: "FROM scratch", Args: map[string]*string{"A": new("1")}, Secrets: []api.BuildSecret{{ID: "s", Value: new("1")}}}
	worker := api.ImageBuild{Name: "worker", Tags: []string{"web", "more"}, Inline: "FROM scratch", Args: map[string]*string{"A": new("1")}, Secrets: []api.BuildSecret{{ID: "s", Value: new("1")}}}
	if diff := cmp.Diff([]string{"[web worker more] []"}, planned(web, worker)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for what, change := range map[string]func(*api.ImageBuild){
		"context":    func(b *api.ImageBuild) { b.Context = "/other" },
		"Dockerfile": func(b *api.ImageBuild) { b.Inline += "\n" },
		"target":     func(b *api.ImageBuild) { b.Target = "test" },
		"argument":   func(b *api.ImageBuild) { b.Args = map[string]*string{"A": new("2")} },
		"platform":   func(b *api.ImageBuild) { b.Platform = "linux/arm64" },
		"secret":     func(b *api.ImageBuild) { b.Secrets = []api.BuildSecret{{ID: "s", Value: new("2")}} },
	} {
		other := worker
		change(&other)
		if got := planned(web, other); len(got) != 2 {
			t.Errorf("another %s: %v", what, got)
		}
	}
}

func TestBasesAreBuiltFirst(t *testing.T) {
	got := planned(
		api.ImageBuild{Name: "a", Inline: "FROM --platform=linux/amd64 \\\n  ${REGISTRY}/base:${TAG}"},
		api.ImageBuild{Name: "ghcr.io/acme/base:1", Inline: "FROM scratch\nWORKDIR /a"},
		api.ImageBuild{Name: "copies", Inline: "FROM scratch\nCOPY --from=a / /"},
		api.ImageBuild{Name: "by-argument", Inline: "ARG B\nFROM $B", Args: map[string]*string{"B": new("copies")}},
		api.ImageBuild{Name: "by-context", Inline: "FROM x", Contexts: map[string]string{"x": "docker-image://a"}},
		api.ImageBuild{Name: "a", Inline: "FROM scratch"},
	)
	want := []string{"[ghcr.io/acme/base:1] []", "[a] [ghcr.io/acme/base:1]", "[a] [a]", "[copies] [a a]", "[by-argument] [copies]", "[by-context] [a a]"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	got = planned(api.ImageBuild{Name: "a", Inline: "FROM b"}, api.ImageBuild{Name: "b", Inline: "FROM a"}, api.ImageBuild{Name: "far", Context: "https://example.com/far.git"})
	if diff := cmp.Diff([]string{"[b] []", "[a] [b]", "[far] [b a]"}, got); diff != "" {
		t.Errorf("a cycle and a remote Dockerfile (-want +got):\n%s", diff)
	}
}

func TestSharedLogHasWholeLines(t *testing.T) {
	var shown strings.Builder
	out := &output{stderr: &shown, isLive: true, isShared: true}
	a, endA := out.logOf(&job{build: api.ImageBuild{Name: "a"}})
	b, _ := out.logOf(&job{build: api.ImageBuild{Name: "b"}})
	fmt.Fprint(a, "one\ntw")
	fmt.Fprint(b, "other\n")
	fmt.Fprint(a, "o\nend")
	endA()
	if diff := cmp.Diff("a | one\nb | other\na | two\na | end\n", shown.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
