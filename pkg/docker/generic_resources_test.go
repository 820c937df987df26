package docker

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockertest"
)

// Tasks read in their environment which generic resources they have, and share no named one.
func TestGenericResources(t *testing.T) {
	host := dockertest.Relay(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if !strings.HasSuffix(r.URL.Path, "/info") {
			engine.ServeHTTP(w, r)
			return
		}
		_, _ = io.WriteString(w, `{"GenericResources": [
			{"NamedResourceSpec": {"Kind": "gpu", "Value": "A"}}, {"NamedResourceSpec": {"Kind": "gpu", "Value": "B"}},
			{"NamedResourceSpec": {"Kind": "gpu", "Value": "C"}}, {"DiscreteResourceSpec": {"Kind": "ssd", "Value": 5}}]}`)
	})
	e := newEngine(t, func(c *Config) { c.Host = host })
	start := func(gpus int64, more ...string) (*api.Task, error) {
		task := newTask(append([]string{"env", "DOCKER_"}, more...)...)
		task.Spec.Reservations.Generic = map[string]int64{"gpu": gpus, "ssd": 2}
		if _, err := e.CreateSandbox(t.Context(), task, api.SandboxNet{}); err != nil {
			t.Fatal(err)
		}
		return task, e.StartTask(t.Context(), task)
	}
	// The labels of an image become labels of its containers, but reserve nothing.
	claimer := newTask("env", "DOCKER_", "stay")
	claimer.Spec.Image = strings.Replace(testImage, "docker-", "claims-", 1)
	loadImage(t, e, claimer.Spec.Image, map[string]any{"Labels": map[string]string{LabelResource + "gpu": "A,B,C"}})
	t.Cleanup(func() { _ = e.RemoveTask(context.Background(), claimer.ID) }) // before its image
	if _, err := e.CreateSandbox(t.Context(), claimer, api.SandboxNet{}); err != nil {
		t.Fatal(err)
	}
	if err := e.StartTask(t.Context(), claimer); err != nil {
		t.Fatal(err)
	}
	first, err := start(1, "stay")
	if err != nil {
		t.Fatal(err)
	}
	waitOutput(t, e, first.ID, "DOCKER_RESOURCE_GPU=A\nDOCKER_RESOURCE_SSD=2\n")
	for range 2 { // the second gets what the first had until its end
		task, err := start(2)
		if err != nil {
			t.Fatal(err)
		}
		if got := output(t, e, task.ID); got != "DOCKER_RESOURCE_GPU=B,C\nDOCKER_RESOURCE_SSD=2\n" {
			t.Errorf("the next task has %s", got)
		}
	}
	if _, err := start(3); err == nil || !strings.Contains(err.Error(), "reserves 3 gpu, but the node has only 2 free") {
		t.Errorf("more than there are: %v", err)
	}
}
