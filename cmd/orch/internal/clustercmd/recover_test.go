package clustercmd

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestSurveyCountsOnlyWhatItKnows(t *testing.T) {
	for committed, wantCount := range map[api.Index]bool{0: false, 2589: true, 2591: false} {
		var out strings.Builder
		printSurvey(&out, &api.Survey{Last: 2591, Committed: committed})
		if strings.Contains(out.String(), "may never have been committed") != wantCount {
			t.Errorf("with %d committed entries:\n%s", committed, &out)
		}
	}
}
