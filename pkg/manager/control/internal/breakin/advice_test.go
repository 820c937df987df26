package breakin

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A worker gets a registry's login for a spare copy of an image, also if no task has run there.
func TestLoginsOfServicesThatNeverRanThere(t *testing.T) {
	if steps := workerSecrets(&api.Snapshot{}, nil); !strings.Contains(strings.Join(steps, "\n"), "registry logins of each service whose constraints allowed") {
		t.Errorf("the steps are %q", steps)
	}
}
