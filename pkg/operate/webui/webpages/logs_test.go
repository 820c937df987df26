package webpages

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A request with only a tail leaves out the tasks that the state has forgotten.
func TestSearchReachesEndedTasks(t *testing.T) {
	for filter, want := range map[logFilter]api.LogOptions{
		{}:                               {Follow: true, Tail: tailLines},
		{search: " a.b "}:                {Follow: true, Tail: searchLines, Grep: `(?i)a\.b`},
		{search: "/a", show: showErrors}: {Follow: true, Tail: searchLines},
	} {
		if got := filter.options(); got != want {
			t.Errorf("%+v asks for %+v", filter, got)
		}
	}
}
