package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/lab"
)

// journalStep is a command that notes its begin and its end, and ends only once the test has created the file go-$V.
const journalStep = `[sh, -c, 'echo begin $V >>/j/log; until [ -e /j/go-$V ]; do sleep 0.2; done; echo end $V >>/j/log']`

var migrationFiles = map[string]string{
	"depends": `services:
  migrate: {image: "$SHELL_IMAGE", volumes: ["$JOURNAL:/j"], stop_grace_period: 1s, command: ` + journalStep + `}
  web: {image: "$IMAGE", environment: [V=$V], depends_on: {migrate: {condition: service_completed_successfully}}, deploy: {update_config: {monitor: 0s}}}`,
	"prestart": `services:
  web: {image: "$IMAGE", environment: [V=$V], volumes: ["$JOURNAL:/j"], stop_grace_period: 1s, deploy: {update_config: {monitor: 0s}},
    pre_start: [{image: "$SHELL_IMAGE", command: ` + journalStep + `}]}`,
}

// A deploy that was cancelled leaves its migration running. The next deploy and a drain wait for it, and the command
// that they name stops it.
func TestCancelledDeploy(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Nodes: 2, Managers: 1, Datapath: lab.DatapathTC})
	for stack, file := range migrationFiles {
		t.Run(stack, func(t *testing.T) { testCancelledDeploy(t, c, stack, file) })
	}
}

func testCancelledDeploy(t *testing.T, c *cluster, stack, file string) {
	const waits = "waits for the end of the migration "
	d := &desk{cluster: c, dir: t.TempDir()}
	d.env = []string{"IMAGE=" + probeImage("v1"), "SHELL_IMAGE=" + d.shellImage(t, "migration"), "JOURNAL=" + d.dir}
	mustDo(t, os.WriteFile(filepath.Join(d.dir, "compose.yaml"), []byte(file), 0o644))
	deploy := func(version int, words []string, flags ...string) string {
		t.Helper()
		d.env = append(d.env, fmt.Sprint("V=", version))
		return d.do(t, words, append([]string{"deploy", stack}, flags...)...)
	}
	release := func(version int) {
		mustDo(t, os.WriteFile(filepath.Join(d.dir, fmt.Sprint("go-", version)), nil, 0o644))
	}
	awaitJournal := func(want string) {
		t.Helper()
		await(t, patience, "the journal", func() error {
			log, _ := os.ReadFile(filepath.Join(d.dir, "log")) // the first migration creates it
			if got := strings.ReplaceAll(strings.TrimSpace(string(log)), "\n", ", "); got != want {
				return fmt.Errorf("it has %q, want %q", got, want)
			}
			return nil
		})
	}

	deploy(1, nil, "--detach")
	awaitJournal("begin 1")
	if plan := deploy(2, []string{waits}, "--plan"); regexp.MustCompile(`stop +\S+(migrate|pre-start)`).MatchString(plan) {
		t.Errorf("the plan stops the migration:\n%s", plan)
	}
	deploy(2, []string{waits}, "--detach")
	d.do(t, nil, "node", "drain", "--detach", "n1", "n2")
	c.awaitOutput(t, "n1", []string{waits}, "stack", "ps", "--format", "json", stack)
	d.do(t, nil, "node", "activate", "n1")
	d.do(t, nil, "node", "activate", "n2")
	release(1)
	awaitJournal("begin 1, end 1, begin 2")

	advice := regexp.MustCompile("`orch (restart .*)`").FindStringSubmatch(deploy(3, []string{waits}, "--detach"))
	d.do(t, nil, strings.Fields(advice[1])...)
	release(3)
	deploy(3, nil)
	awaitJournal("begin 1, end 1, begin 2, begin 3, end 3")
	d.do(t, nil, "stack", "rm", stack)
}
