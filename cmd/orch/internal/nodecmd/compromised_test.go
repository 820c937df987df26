package nodecmd

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A manager of version 0.5 answers its socket and a remote admin differently. Both need the steps.
func TestCompromisedOnOlderManagers(t *testing.T) {
	const steps = "orch node rm --force --await-volumes n2"
	for _, c := range []struct {
		answer    error
		wantSteps bool
	}{
		{rpc.ErrUnknownProcedure, true},
		{api.Errorf(api.CodeDenied, "users may not call /orch.cluster/BreakIn"), true},
		{api.Errorf(api.CodeDenied, "user vera is a viewer"), false},
	} {
		if got := explainNoPlan(c.answer, []string{"n2"}); strings.Contains(got.Error(), steps) != c.wantSteps {
			t.Errorf("the answer %q becomes %q", c.answer, got)
		}
	}
}
