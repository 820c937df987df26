package services

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A deploy after changes by hand reports them, and ends their record. A deploy alone leaves none.
func TestDeployAfterChangesByHand(t *testing.T) {
	now := time.Unix(1000, 0)
	snap := state()
	file := spec("blog_web", 8080)
	deploy := func() ([]api.Change, api.ServiceChange) {
		t.Helper()
		changes, done, err := planDeploy(snap, &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{file}}, ids(), now)
		if err != nil {
			t.Fatal(err)
		}
		return changes, done[0]
	}
	if changes, done := deploy(); len(changes) > 0 || done.Deployed != nil {
		t.Errorf("an unchanged service: %v, %+v", changes, done)
	}
	for replicas, action := range map[int]string{2: "updated", 5: "unchanged"} { // the file has the change too
		web := state().Services["web"]
		scaled := web.Spec
		scaled.Replicas = 5
		web = web.ByHand(scaled, now)
		forced := web.Spec
		forced.Task.Forced++
		snap.Services["web"] = web.ByHand(forced, now)
		file.Replicas = replicas
		changes, done := deploy()
		if done.Action != action || done.Deployed.Replicas != 2 || done.Was.Replicas != 5 {
			t.Errorf("%+v", done)
		}
		if len(changes) != 1 || changes[0].Service.Deployed != nil {
			t.Errorf("the record stays: %+v", changes)
		}
	}
	only := state().Services["web"]
	forced := only.Spec
	forced.Task.Forced++
	if only.ByHand(forced, now).Deployed != nil {
		t.Error("a restart counts as a change of the file's settings")
	}
}
