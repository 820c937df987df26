package e2e

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/need"
)

// TestSecretVariables follows a password through deploys, commands and failures, and looks for it in all that orch says.
func TestSecretVariables(t *testing.T) {
	t.Parallel()
	const first, second = "first-planted-5b1e", "second-planted-77c0"
	d := &desk{cluster: newCluster(t, lab.Options{Nodes: 1, Managers: 1})}
	d.set("SHELL_IMAGE="+d.shellImage(t, "secret-variables"), "PASSWORD="+first+"\n", "COMPOSE_FILE="+composeFile("secret-variables"))
	has := func(service, variable, value string) {
		t.Helper()
		d.do(t, []string{"<" + value + ">"}, "exec", service, "sh", "-c", `echo "<$`+variable+`>"`)
	}
	said := d.do(t, nil, "deploy")
	has("sv_web", "DB_PASSWORD", first)
	has("sv_sidecar", "TOKEN", first)
	before := d.mustServe(t, "sv_web")

	d.set("PASSWORD=" + second)
	said += d.do(t, []string{"secrets[$DB_PASSWORD].content: changed"}, "deploy", "--plan")
	said += d.do(t, nil, "deploy")
	after := d.mustServe(t, "sv_web")
	if slices.Equal(taskIDs(before), taskIDs(after)) {
		t.Error("a new value has not replaced the tasks")
	}
	has("sv_web", "DB_PASSWORD", second)
	inspected, err := d.engine.ContainerInspect(t.Context(), after[0].Status.ContainerID, client.ContainerInspectOptions{})
	if err != nil || !slices.Contains(inspected.Container.Config.Env, "DB_PASSWORD="+second) {
		t.Errorf("the engine does not show the variable: %v", err)
	}
	said += d.do(t, nil, "job", "run", "sv_report")
	d.do(t, []string{"<" + second + ">"}, "run", "sv_web", "sh", "-c", `echo "<$DB_PASSWORD>"`)
	d.do(t, []string{"<own>"}, "run", "-e", "DB_PASSWORD=own", "sv_web", "sh", "-c", `echo "<$DB_PASSWORD>"`)

	said += d.fail(t, []string{"comes from the secret sv_password"}, "service", "update", "--env-add", "DB_PASSWORD=x", "sv_web")
	said += d.fail(t, []string{"cannot log in with (hidden)"}, "service", "update", "--env-add", "CRASH=1", "sv_web")
	said += d.fail(t, []string{"no cache for (hidden)"}, "service", "update", "--env-add", "COLD=1", "sv_web")
	said += d.do(t, []string{"secret sv_password at $DB_PASSWORD"}, "service", "inspect", "--pretty", "sv_web")
	for _, command := range []string{
		"service inspect sv_web sv_sidecar sv_report", "service ls --format json", "stack ps sv --format json", "stack history sv --format json",
		"stack config", "secret ls --format json", "secret inspect sv_password", "why sv_web", "events --since 1h --until 0s --format json",
	} {
		said += d.do(t, nil, strings.Fields(command)...)
	}
	log, err := os.ReadFile(d.find("n1").Log())
	mustDo(t, err)
	for line := range strings.Lines(said + string(log)) {
		if strings.Contains(line, "planted") || strings.Contains(line, base64.StdEncoding.EncodeToString([]byte(second[:18]))) {
			t.Errorf("orch shows the password: %s", line)
		}
	}
}

// TestSecretDatabase dumps and restores a database that has its login from secrets.
func TestSecretDatabase(t *testing.T) {
	t.Parallel()
	need.FromApt(t, "PostgreSQL", images.PostgreSQL.Unpacked())
	image := probeImage("secret-postgres")
	mustDo(t, importOnce(images.PostgreSQL, image))
	a := newArchive(t, lab.Options{Nodes: 1, Managers: 1})
	a.addS3(t)
	a.set("POSTGRES_IMAGE="+image, "PASSWORD=planted-5b1e", "OWNER=keeper")
	sql := func(statement string, want ...string) {
		t.Helper()
		a.awaitDatabase(t)
		a.do(t, want, "exec", "up_db", "psql", "-U", "keeper", "-Atc", statement)
	}
	file, err := filepath.Abs(composeFile("secret-database"))
	mustDo(t, err)
	a.do(t, nil, "deploy", "-c", file, "up")
	sql("CREATE TABLE t AS SELECT 4711 AS n")
	a.do(t, nil, "volume", "backup", "up_data")
	sql("DROP TABLE t")
	a.do(t, nil, "volume", "restore", "up_data", "-y")
	sql("TABLE t", "4711")
	a.fail(t, []string{"cannot log in with (hidden)"}, "volume", "backup", "up_notes")
}
