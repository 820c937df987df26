package imagegc

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestNeeded(t *testing.T) {
	digest := "sha256:" + strings.Repeat("a", 64)
	spec := func(image, id string) api.TaskSpec { return api.TaskSpec{Image: image, Pin: api.ImagePin{ID: id}} }
	snap := &api.Snapshot{
		Services: map[api.ServiceID]*api.Service{
			"web": {Spec: api.ServiceSpec{Task: spec("docker.io/library/web", "now")}, Previous: &api.ServiceSpec{Task: spec("web", "previous")}},
			"db":  {Spec: api.ServiceSpec{Task: spec("db:1@"+digest, "")}},
		},
		Tasks: map[api.TaskID]*api.Task{
			"1": {Spec: spec("web:0", "running"), Status: api.TaskStatus{State: api.TaskRunning}},
			"2": {Spec: spec("web:old", "ended"), Status: api.TaskStatus{State: api.TaskShutdown}},
		},
	}
	snap.Services["db"].Spec.Task.Hooks = &api.Hooks{PreStart: []api.InitContainer{{Image: "init:1"}}}
	if diff := cmp.Diff([]string{"init:1", "now", "previous", "running", digest, "web:0", "web:latest"}, needed(snap)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestRecentImages(t *testing.T) {
	var releases []api.Release
	for _, image := range []string{"a1", "a2", "a3", "a4", "a4", "b1"} {
		releases = append(releases, api.Release{Stack: image[:1], Images: []api.ReleaseImage{{Service: "web", Image: image}}})
	}
	if diff := cmp.Diff([]api.ReleaseImage{{Service: "web", Image: "a3"}, {Service: "web", Image: "a4"}, {Service: "web", Image: "b1"}}, recentImages(releases)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestHolds(t *testing.T) {
	var h holds
	var start time.Time
	check := func(after time.Duration, want ...string) {
		t.Helper()
		if diff := cmp.Diff(want, h.keys(start.Add(after))); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
	h.build("built", start)
	h.build("abandoned", start)
	first, second := h.deploy([]string{"built", "db"}, start), h.deploy([]string{"db"}, start)
	check(0, "built", "abandoned", "built", "db", "db")
	first()
	check(0, "abandoned", "db")
	second()
	check(holdLimit, "abandoned")
	check(holdLimit + time.Second)
}

// A migration fails in three deploys. The default target of a rollback stays, also after a fourth deploy succeeds.
func TestTargetOfARollbackKeepsItsImages(t *testing.T) {
	var releases []api.Release
	deploy := func(image string, outcome api.ReleaseOutcome, want ...string) {
		t.Helper()
		releases = append(releases, api.Release{Stack: image[:1], Outcome: outcome, Images: []api.ReleaseImage{{Image: image}}})
		var got []string
		for _, kept := range recentImages(releases) {
			got = append(got, kept.Image)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("after %s (-want +got):\n%s", image, diff)
		}
	}
	deploy("a1", api.ReleaseSucceeded, "a1")
	deploy("a2", api.ReleaseSucceeded, "a1", "a2")
	deploy("a3", api.ReleaseFailed, "a1", "a2", "a3")
	deploy("a4", api.ReleaseFailed, "a2", "a3", "a4")
	deploy("a5", api.ReleaseFailed, "a2", "a3", "a4", "a5")
	deploy("a6", api.ReleaseSucceeded, "a2", "a4", "a5", "a6")
	deploy("b1", api.ReleaseSucceeded, "a2", "a4", "a5", "a6", "b1")
}
