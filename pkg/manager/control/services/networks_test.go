package services

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A network that a service starts to use is written again, so that it cannot be removed at the
// same time.
func TestUsedNetworkIsTouched(t *testing.T) {
	snap := state()
	snap.Networks["far"] = &api.Network{ID: "far", Name: "shared", Stack: "gone", Removing: true, Number: 2}
	web := spec("blog_web", 8080)
	web.Networks = []string{"shared"}
	req := &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{web}, Networks: []api.NetworkSpec{{Name: "shared", External: true}}}
	for _, want := range [][]string{{"put service web", "put network far"}, nil} { // the second deploy changes nothing
		changes, _, err := planDeploy(snap, req, ids(), time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, describe(changes)); diff != "" {
			t.Errorf("changes (-want +got):\n%s", diff)
		}
		snap = snap.With(changes)
	}
}
