package change_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

func TestCanaryChecks(t *testing.T) {
	const web = "services: {web: {image: i, x-orch: {canary: 10%}"
	c := newCluster(t, 1, 1)
	refused := func(edit change.Edit, want string) {
		t.Helper()
		if _, err := c.plan(edit); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error that says %q", err, want)
		}
	}
	refused(c.file(web+", volumes: ['data:/data']}}\nvolumes: {data: {}}"), "two tasks must not write to the volume")
	refused(c.file(web+"}, agent: {image: a, network_mode: 'service:web'}}"), "shares its network")

	release := func(n int) change.Edit {
		return c.file(fmt.Sprintf("%s, environment: {N: %d}, volumes: ['data:/data']}}\nvolumes: {data: {x-orch: {writers: many}}}", web, n))
	}
	c.do(release(1))
	c.settle()
	name := api.Sorted(c.snap().Services)[0].Spec.Name
	steer := func(action api.Steer) change.Edit {
		return change.Steer{SteerRequest: &api.SteerRequest{Service: name, Action: action}}
	}
	planned := func(edit change.Edit, want ...api.StepVerb) {
		t.Helper()
		var got []api.StepVerb
		for _, step := range c.do(edit).Steps {
			got = append(got, step.Verb)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("steps (-want +got):\n%s", diff)
		}
		c.settle()
	}
	refused(steer(api.SteerPromote), "has no canary that waits")
	planned(release(2), api.StepStart)
	planned(steer(api.SteerPause))
	refused(steer(api.SteerPromote), "first run `orch service resume")
	planned(steer(api.SteerResume))
	planned(steer(api.SteerPromote), api.StepStop)
	planned(steer(api.SteerRollback), api.StepStop, api.StepStart)
}
