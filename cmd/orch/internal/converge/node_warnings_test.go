package converge

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestNodeWarningsNameEachNodeOnce(t *testing.T) {
	w := new(stackWatch)
	status := &api.StackStatus{Unawaited: []string{"n1", "n2"}, NetworkErrors: map[string]string{"n2": "no memory"}}
	want := []string{
		"node n2 cannot apply its network plan, and starts no task (no memory): `orch doctor` says what to do",
		"node n1 does not confirm changes; if it still runs, it may send clients to tasks that have stopped: `orch doctor` says what to do",
	}
	if diff := cmp.Diff(want, append(w.nodeWarnings(status), w.nodeWarnings(status)...)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
