package doctor

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestMirrors(t *testing.T) {
	for _, c := range []struct {
		facts *api.MirrorFacts
		want  []string
	}{
		{nil, nil},
		{&api.MirrorFacts{}, nil},
		{&api.MirrorFacts{QEMU: [2]int{7, 2}}, nil},
		{&api.MirrorFacts{QEMU: [2]int{10, 0}}, nil},
		{&api.MirrorFacts{QEMU: [2]int{6, 2}, FileSystem: api.ZFS, Unreserved: []string{"db"}}, []string{
			"warn: mirrored volumes have not been tested with this node's QEMU 6.2, only with 7.2 and newer",
			"warn: ZFS reserves no space for this node's copy of db, so writes fail if the disk is full",
		}},
		{&api.MirrorFacts{FileSystem: api.Btrfs, Unreserved: []string{"db", "files"}}, []string{
			"warn: btrfs reserves no space for this node's copy of db and files, so writes fail if the disk is full",
		}},
	} {
		facts := healthy()
		facts.Mirrors = c.facts
		findings := Evaluate(&api.Answers[api.NodeFacts]{Nodes: []api.Answer[api.NodeFacts]{{Hostname: "n1", Answer: facts}}})
		var got []string
		for _, f := range findings {
			if f.Check == "mirrors" {
				got = append(got, string(f.Level)+": "+f.Found)
			}
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		faults(t, findings)
	}
}
