package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// One command deploys from source to a cluster without a registry: the local engine builds
// the image, and orch copies it to a node with another engine.
func TestTwoEngines(t *testing.T) {
	t.Parallel()
	second := startEngine(t)
	var images []string // built and pulled images
	t.Cleanup(func() {
		for _, id := range images {
			removeImage(t, docker, id)
		}
	})
	c := newCluster(t, lab.Options{Nodes: 2, Managers: 1, Datapath: lab.DatapathTC, Engines: map[string]string{"n2": second.socket}})
	dir := sourceTree(t)

	deploy := func(greeting string) string {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, "greeting"), []byte(greeting), 0o600); err != nil {
			t.Fatal(err)
		}
		return c.run(t, "n1", "deploy", "-c", filepath.Join(dir, "compose.yaml"), "built")
	}
	built := "built-" + strconv.Itoa(os.Getpid())
	for _, greeting := range []string{"one", "two"} {
		says(t, deploy(greeting), []string{"built_web"})
		tasks := c.mustServe(t, "built_web")
		if on := nodesOf(tasks); len(on) != 2 {
			t.Fatalf("the tasks are on %v", on)
		}
		here, err := docker.ImageInspect(t.Context(), built+":latest")
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains(images, here.ID) {
			t.Error("the changed source made no other image")
		}
		images = append(images, here.ID)
		there, err := second.ImageInspect(t.Context(), here.ID)
		if err != nil || there.ID != here.ID {
			t.Errorf("the second engine has not the image that was built: %v", err)
		}
		for _, task := range tasks {
			engine := docker
			if task.NodeName == "n2" {
				engine = second.engine
			}
			made, err := engine.ContainerInspect(t.Context(), task.Status.ContainerID, client.ContainerInspectOptions{})
			if err != nil {
				t.Errorf("%s is not in its node's engine: %v", task.Name(), err)
			} else if made.Container.Image != here.ID {
				t.Errorf("%s runs the image %s, want %s", task.Name(), made.Container.Image, here.ID)
			}
		}
		for _, node := range c.names() {
			if _, err := c.outside().tally(func() (identity, error) { return c.outside().whoami(c.addr(node, 8085)) }, 20); err != nil {
				t.Errorf("through %s: %v", node, err)
			}
		}
	}

	c.buildOnNodes(t, dir, func() { images = append(images, c.mustServe(t, "built_web")[0].Spec.Pin.ID) })

	registry := newProbeRegistry(t)
	images = append(images, registry.id)
	c.expiredToken(t, registry)

	// An engine's upgrade stops its containers, and most programs then exit with code 0.
	before := c.mustServe(t, "built_web")
	second.restart(t)
	await(t, patience, "another task runs on the engine that was restarted", func() error {
		after, err := c.serving(t.Context(), "n1", "built_web")
		if err == nil && (len(after) != 2 || cmp.Equal(taskIDs(before), taskIDs(after))) {
			err = fmt.Errorf("%v serve after %v", taskIDs(after), taskIDs(before))
		}
		return err
	})
	c.Setenv("MOST", "2")
	deploy("two")
	c.hungEngine(t, second)
	c.run(t, "n1", "stack", "rm", "built")
}

// hungEngine freezes the engine of n2, which runs one of two tasks. The task keeps serving
// until the node is drained. The node gets tasks again when its engine answers.
func (c *cluster) hungEngine(t *testing.T, second *ownEngine) {
	t.Helper()
	before := c.mustServe(t, "built_web")
	wake := second.hang(t)
	c.awaitFaults(t, "n1", "engine", "", finding{"n2", doctor.Fail, "the Docker Engine hangs", "`systemctl restart docker` on n2", "the-docker-engine-does-not-answer"})
	await(t, patience, "the node says that its engine does not answer", func() error {
		if out := c.run(t, "n1", "node", "ls"); !strings.Contains(out, "does not answer") {
			return errors.New(out)
		}
		return nil
	})
	says(t, c.run(t, "n1", "why", "n2"), []string{"ready, but takes no tasks"})
	if after := c.mustServe(t, "built_web"); !cmp.Equal(taskIDs(before), taskIDs(after)) {
		t.Errorf("%v serve, and before the engine hung %v did", taskIDs(after), taskIDs(before))
	}
	await(t, patience, "both tasks have figures", func() error {
		rows, err := c.top(t.Context(), "n1", "built_web")
		if err == nil && (rows["built_web.1"].Memory == 0 || rows["built_web.2"].Memory == 0) {
			err = fmt.Errorf("%+v", rows)
		}
		return err
	})
	c.run(t, "n1", "node", "drain", "n2")
	if on := nodesOf(c.mustServe(t, "built_web")); !slices.Equal(on, []string{"n1"}) {
		t.Errorf("the tasks are on %v after the drain", on)
	}

	wake()
	await(t, patience, "what ran on the drained node is removed", func() error {
		left, err := second.ContainerList(t.Context(), client.ContainerListOptions{All: true})
		if err == nil && len(left.Items) > 0 {
			err = fmt.Errorf("%d containers are left", len(left.Items))
		}
		return err
	})
	c.run(t, "n1", "node", "activate", "n2")
	await(t, patience, "the node takes tasks again", func() error {
		tasks, err := c.serving(t.Context(), "n1", "built_web")
		if on := nodesOf(tasks); err == nil && len(on) != 2 {
			err = fmt.Errorf("the tasks are on %v", on)
		}
		return err
	})
}

// sourceTree returns a directory with a compose file and the source of its service.
func sourceTree(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	program := filepath.Join(workDir(strconv.Itoa(os.Getpid())), "probe")
	if err := os.Link(program, filepath.Join(dir, "probe")); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{
		"Dockerfile": "FROM scratch\nCOPY probe /probe\nCOPY greeting /greeting\nENTRYPOINT [\"/probe\"]\n",
		"compose.yaml": fmt.Sprintf(`services:
  web:
    build: .
    image: built-%d
    ports: ["8085:8080"]
    stop_grace_period: 1s
    deploy: {replicas: 2, placement: {max_replicas_per_node: "${MOST:-1}"}, update_config: {parallelism: 0, monitor: 0s}, restart_policy: {condition: on-failure}}
`, os.Getpid()),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// removeImage removes an image and its intermediate images.
func removeImage(t *testing.T, e *engine, id string) {
	t.Helper()
	if _, err := e.ImageRemove(context.Background(), id, client.ImageRemoveOptions{Force: true, PruneChildren: true}); err != nil {
		t.Errorf("remove image %s: %v", id, err)
	}
}
