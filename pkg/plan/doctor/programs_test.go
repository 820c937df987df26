package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestPrograms(t *testing.T) {
	for _, c := range []struct {
		programs  api.ProgramFacts
		hasStores bool
		want      string
	}{
		{api.ProgramFacts{Restic: "0.18.1", Rsync: true}, true, "ok: restic 0.18.1; rsync is installed"},
		{api.ProgramFacts{Restic: "0.14.0", FillsHoles: true, Rsync: true}, true, "ok: restic 0.14.0 restores sparse files at their full size (0.15 keeps the holes); rsync is installed"},
		{api.ProgramFacts{}, false, "ok: restic is not installed, and only backups of volumes need it; rsync is not installed, so volumes cannot move to or from this node"},
		{api.ProgramFacts{Rsync: true}, true, "warn: restic is not installed, so this node cannot back up or restore volumes; rsync is installed"},
		{api.ProgramFacts{ResticError: "restic 0.12.1 is older than 0.14", Rsync: true}, true, "warn: restic 0.12.1 is older than 0.14, so this node cannot back up or restore volumes; rsync is installed"},
	} {
		first, second := healthy(), healthy()
		first.HasStores, second.Programs = c.hasStores, &c.programs
		findings := Evaluate(&api.Answers[api.NodeFacts]{Nodes: []api.Answer[api.NodeFacts]{{Hostname: "n1", Answer: first}, {Hostname: "n2", Answer: second}}})
		findings = slices.DeleteFunc(findings, func(f Finding) bool { return f.Check != "backups" })
		if len(findings) != 1 || findings[0].Node != "n2" || string(findings[0].Level)+": "+findings[0].Found != c.want {
			t.Errorf("got %+v, want %s", findings, c.want)
		}
		if c.programs.ResticError != "" && !strings.Contains(findings[0].Do, "self-update") {
			t.Errorf("the advice for an old package is %q", findings[0].Do)
		}
		faults(t, findings)
	}
}

// A node without the engine of mirrors is at fault only in a cluster that has some.
func TestEngineOfMirrors(t *testing.T) {
	for _, c := range []struct {
		lacks   string
		mirrors bool
		want    []string
	}{
		{"", true, nil},
		{"nbdfuse", false, nil},
		{"Linux 6.1 or newer, nbdfuse", true, []string{"n1 warn: this node cannot keep mirrored volumes: it lacks Linux 6.1 or newer, nbdfuse"}},
	} {
		facts := healthy()
		facts.Programs = &api.ProgramFacts{Restic: "0.18.1", Rsync: true, MirrorLacks: c.lacks, Mirrors: c.mirrors}
		var got []string
		for _, f := range Evaluate(&api.Answers[api.NodeFacts]{Nodes: []api.Answer[api.NodeFacts]{{Hostname: "n1", Answer: facts}}}) {
			if strings.Contains(f.Found, "mirror") && strings.Contains(f.Do, "libnbd-bin") {
				got = append(got, f.Node+" "+string(f.Level)+": "+f.Found)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
