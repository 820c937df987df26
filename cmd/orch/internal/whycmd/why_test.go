package whycmd

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestWhyGivesNoReasonTwice(t *testing.T) {
	history := func(events ...string) (list []api.Event) {
		for _, what := range events {
			list = append(list, api.Event{At: time.Date(2026, 1, 1, 12, 0, 0, 0, time.Local), What: what})
		}
		return list
	}
	task := func(why api.Why) api.Why {
		why.Kind, why.Name, why.ID, why.State = api.KindTask, "web.1", "t", "state"
		return why
	}
	service := func(reason string, of api.Why) api.Why {
		return api.Why{Kind: api.KindService, Name: "web", ID: "s", State: "state", Reasons: []string{reason}, Tasks: []api.Why{task(of)}}
	}
	const placed, noNode = "placed on n2: 3 of 3 nodes suited", "no suitable node: 2 down"
	for name, tt := range map[string]struct {
		why  api.Why
		want string
	}{
		"the history has the reasons": {
			service("its last update: completed", api.Why{
				Reasons: []string{"it is the canary", "the service was updated", placed},
				History: history("created: the service was updated", placed, "running"),
			}), `service web (s): state
  its last update: completed

  web.1 (t): state
    it is the canary
      12:00:00.000  created: the service was updated
      12:00:00.000  placed on n2: 3 of 3 nodes suited
      12:00:00.000  running
`},
		"the history has only the beginning": {
			task(api.Why{
				Reasons: []string{"exited with code 1: first\nsecond", "a long reason"},
				History: history("created: a long...", "failed: exited with code 1: first"),
			}), `task web.1 (t): state
  exited with code 1: first
    second
  a long reason
    12:00:00.000  created
    12:00:00.000  failed
`},
		"no node suits": {
			service("web.1 "+noNode, api.Why{
				Reasons: []string{noNode},
				Filters: []api.FilterCount{{Filter: "ready", Nodes: 2, Reason: "is down"}},
				Nodes:   []api.NodeOpinion{{Node: "n1", Reason: "is down"}, {Node: "n2"}, {Node: "n3", Reason: "is down"}},
			}), `service web (s): state
  web.1 no suitable node: 2 down

  web.1 (t): state
    ready            2 refused: is down (n1, n3)
      node n2 is suitable
`},
		"no history": {task(api.Why{Reasons: []string{placed}}), "task web.1 (t): state\n  " + placed + "\n"},
	} {
		var out strings.Builder
		printWhy(&out, &tt.why)
		if diff := cmp.Diff(tt.want, out.String()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
