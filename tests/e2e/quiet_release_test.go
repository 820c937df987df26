package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/lab"
)

// maxReleaseLines is how much a release of quietFile may print outside a terminal.
const maxReleaseLines = 25

// quietFile has the shape of a shop. The profile tools adds a build that differs.
const quietFile = `
x-app: &app
  build: .
  restart: always
  depends_on: {migrate: {condition: service_completed_successfully}, db: {condition: service_healthy}, redis: {condition: service_started}}
x-check: &check {test: [CMD, /probe, check], interval: 2s}
services:
  web:
    <<: *app
    ports: ["8086:8080"]
    healthcheck: *check
    deploy: {replicas: 2, update_config: {order: start-first}}
  worker: *app
  migrate:
    build: .
    command: ${MIGRATION:-job}
    environment: {START_TIME: 7s, NEEDS: "127.0.0.1:1"}
    depends_on: {db: {condition: service_healthy}}
  db: {image: "${IMAGE}", restart: always, healthcheck: *check}
  redis: {image: "${IMAGE}", restart: always}
  tools: {build: {context: ., labels: {kind: tools}}, restart: always, profiles: [tools]}
jobs:
  nightly:
    build: .
    command: job
    triggers: {schedule: [{cron: "0 3 1 1 *"}]}
`

// A deployer's releases print few lines, leave no refusal, and leave no image that a node cannot remove.
func TestQuietRelease(t *testing.T) {
	t.Parallel()
	runner, ofNode := startEngine(t), startEngine(t)
	c := newCluster(t, lab.Options{Nodes: 1, Managers: 1, Datapath: lab.DatapathTC, Engines: map[string]string{"n1": ofNode.socket}})
	admin := &desk{cluster: c, dir: sourceTree(t), env: []string{"IMAGE=quiet-data"}}
	write := func(name, content string) {
		mustDo(t, os.WriteFile(filepath.Join(admin.dir, name), []byte(content), 0o600))
	}
	write("greeting", "data")
	write("compose.yaml", "services: {data: {build: ., image: quiet-data}}")
	admin.env = append(admin.env, "DOCKER_HOST="+ofNode.socket)
	admin.do(t, nil, "deploy", "-d", "seed")
	write("compose.yaml", quietFile)

	access := filepath.Join(t.TempDir(), "ci.orch")
	admin.do(t, nil, "user", "add", "ci", "--role", "deployer", "--stack", "quiet", "--grant", "image=quiet-data", "--output", access)
	env := *c
	env.orch = "env" // takes the node's socket away from orch
	ci := &desk{cluster: &env, dir: admin.dir, env: append(slices.Clip(admin.env), "ORCH_ACCESS="+access)}
	orch := func(settings, command string) []string {
		return slices.Concat([]string{"-u", "ORCH_HOST"}, strings.Fields(settings), []string{c.orch}, strings.Fields(command))
	}
	elsewhere := "DOCKER_HOST=" + runner.socket
	const builtOnce = "quiet-migrate, quiet-nightly, quiet-web, quiet-worker: built"
	for n, settings := range []string{elsewhere, elsewhere, elsewhere + " DOCKER_BUILDKIT=0", "DOCKER_BUILDKIT=0", ""} {
		write("greeting", fmt.Sprint("version ", n))
		out := ci.do(t, []string{builtOnce, "quiet: everything runs"}, orch(settings, "deploy quiet")...)
		t.Logf("with %q:\n%s", settings, out)
		if strings.Count(out, "\n") > maxReleaseLines || strings.Contains(out, "...") {
			t.Errorf("release %d prints too much, or cuts a line", n)
		}
		if _, err := ofNode.ImageInspect(t.Context(), "quiet-nightly"); err != nil {
			t.Errorf("a service has not got its image name: %v", err)
		}
	}
	ci.do(t, nil, orch("", "deploy --plan quiet")...)
	ci.do(t, nil, orch("", "run -c compose.yaml --stack quiet nightly")...)
	ci.do(t, nil, orch("", "run quiet_nightly")...)
	ci.do(t, nil, orch("", "stack rollback --plan quiet")...)
	ci.do(t, nil, orch("", "stack rollback quiet")...)

	out := ci.fail(t, []string{"quiet_migrate"}, orch("MIGRATION=serve", "deploy quiet")...)
	t.Logf("with a migration that fails:\n%s", out)
	for line := range strings.Lines(out) {
		if strings.Contains(line, "quiet_migrate: ") && (strings.HasSuffix(line, "done\n") || strings.HasSuffix(line, "ready\n")) {
			t.Errorf("a migration that fails is called done: %s", line)
		}
	}
	if refused := admin.do(t, nil, "events", "--since", "1h", "--until", "0s", "--filter", "type=audit", "--filter", "event=refused"); strings.Contains(refused, " refused") {
		t.Errorf("the deployer has left refusals:\n%s", refused)
	}

	for _, builder := range []string{"DOCKER_BUILDKIT=0", "DOCKER_BUILDKIT=1"} {
		write("greeting", builder)
		onNode := &desk{cluster: c, dir: admin.dir, env: append(slices.Clip(admin.env), builder, "COMPOSE_PROFILES=tools")}
		out := onNode.do(t, []string{builtOnce + " on node n1", "quiet-tools: built on node n1"}, "deploy", "--build-on", "n1", "quiet")
		t.Logf("on the node, with %s:\n%s", builder, out)
	}

	admin.do(t, nil, "stack", "rm", "quiet")
	await(t, patience, "the built images are removed", func() error {
		admin.do(t, nil, "image", "prune")
		list, err := ofNode.ImageList(t.Context(), client.ImageListOptions{})
		if err == nil && len(list.Items) != 2 { // the sandbox, and the image of the stack seed
			err = fmt.Errorf("the node has %+v", list.Items)
		}
		return err
	})
}
