package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/news"
)

// TestLapses takes a database through deploys that end its protection, as a pipeline and a webhook see them.
func TestLapses(t *testing.T) {
	t.Parallel()
	c, box := newCluster(t, lab.Options{}), &mailbox{}
	d := &desk{cluster: c, dir: t.TempDir()}
	write := func(name, text string) { mustDo(t, os.WriteFile(filepath.Join(d.dir, name), []byte(text), 0o644)) }
	mount := func(source string) {
		write("compose.yaml", fmt.Sprintf("services: {db: {image: %q, volumes: ['%s:/var/lib/mysql'], deploy: {placement: {constraints: [node.hostname==n1]}}}}\n"+
			"volumes: {rows: {}, other: {}}", probeImage("v1"), source))
	}
	write("safe.yaml", "volumes: {rows: {x-orch: {backup: {to: offsite, every: 1h}}}}")
	write("ibdata1", "rows")
	d.do(t, nil, "volume", "store", "create", "-q", "offsite", t.TempDir())
	d.do(t, nil, "notify", "add", "team", "http://"+c.serve(t, lab.OutsideAddr.String()+":0", box.ServeHTTP)+"/team/"+hookSecret)
	mount("rows")
	d.do(t, nil, "deploy", "--strict", "-c", "compose.yaml", "-c", "safe.yaml", "old")
	d.do(t, nil, "cp", "ibdata1", "old_db.1:/var/lib/mysql/")

	const ended, empty = "volume old_rows is no longer backed up", "The database starts empty there"
	d.fail(t, []string{"nothing was changed", ended, "--accept backups:old_rows"}, "deploy", "old")
	d.fail(t, []string{"--strict refuses"}, "deploy", "--strict", "--accept", "backups:old_rows", "old")
	d.do(t, nil, "deploy", "--plan", "--exit-code", "-c", "compose.yaml", "-c", "safe.yaml", "old")
	d.do(t, nil, "deploy", "--accept", "backups:old_rows", "old")
	d.do(t, []string{"old_db: unchanged"}, "deploy", "old")
	box.await(t, news.ProtectionEnded, "old_rows")

	mount("./data")
	d.fail(t, []string{filepath.Join(d.dir, "data") + " instead of old_rows. " + empty}, "deploy", "old")
	if _, err := os.Stat(filepath.Join(d.dir, "data")); err == nil {
		t.Error("the refused deploy has created its directory")
	}
	mustDo(t, os.Mkdir(filepath.Join(d.dir, "data"), 0o755))
	write("data/ibdata1", "rows")
	d.do(t, []string{"That directory has files"}, "deploy", "--strict", "--plan", "old")

	// The leader is lost before the webhook takes the message.
	box.do(func() { box.down = true })
	mount("other")
	d.fail(t, []string{"old_other instead of old_rows. " + empty}, "deploy", "old")
	d.do(t, nil, "deploy", "--accept", "empty:old_db", "old")
	leader := c.leader(t, "n1")
	mustDo(t, c.Kill(t.Context(), leader))
	box.do(func() { box.down = false })
	box.await(t, news.ProtectionEnded, "old_db")
	mustDo(t, c.Boot(t.Context(), leader))
	await(t, patience, "all nodes are ready", func() error { return c.allReady(t, "n1") })

	mount("rows")
	d.do(t, []string{"old_db: updated"}, "deploy", "--strict", "old")
	d.do(t, nil, "stack", "rm", "old")
	const hint = "old_rows of the removed stack old is unused on n1"
	if plan := d.planAsDeployer(t, "new"); strings.Contains(plan, "old_rows") {
		t.Errorf("a deployer learns of another stack:\n%s", plan)
	}
	d.do(t, []string{hint, "`name: old_rows`"}, "deploy", "--strict", "new")
	write("name.yaml", "volumes: {rows: {name: old_rows}}")
	d.do(t, []string{"new_db: updated"}, "deploy", "-c", "compose.yaml", "-c", "name.yaml", "new")
	d.do(t, nil, "cp", "new_db.1:/var/lib/mysql/ibdata1", "returned")

	d.do(t, nil, "notify", "test")
	if told := slices.Concat(box.about(news.ProtectionEnded, "old_db"), box.about(news.ProtectionEnded, "new_db")); len(told) != 1 {
		t.Errorf("the webhook has got %+v", told)
	}
}

// planAsDeployer returns the plan that a new deployer of a stack gets.
func (d *desk) planAsDeployer(t *testing.T, stack string) string {
	t.Helper()
	access := filepath.Join(d.dir, "ci.orch")
	d.do(t, nil, "user", "add", "ci", "--role", "deployer", "--stack", stack, "--grant", "image="+probeRepository, "--output", access)
	env := *d.cluster
	env.orch = "env" // takes the node's socket away from orch
	ci := &desk{cluster: &env, dir: d.dir, env: []string{"ORCH_ACCESS=" + access}}
	return ci.do(t, []string{"created"}, "-u", "ORCH_HOST", d.orch, "deploy", "--strict", "--plan", stack)
}
