package doctor

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestSELinux(t *testing.T) {
	for want, facts := range map[string]*api.SELinuxFacts{
		"": nil,
		"ok: the engine confines tasks, and the files that orch mounts have their labels": {},
		"fail: the policy forbids the container blog_web.1 to use /etc/resolv.conf":       {Forbidden: []api.ForbiddenPath{{Container: "blog_web.1", Path: "/etc/resolv.conf"}}},
	} {
		f, got := healthy(), ""
		f.SELinux = facts
		for _, finding := range evaluate(f) {
			if finding.Check == "SELinux" {
				got += string(finding.Level) + ": " + finding.Found
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}
