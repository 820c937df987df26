package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/need"
)

// TestDumpRestores upgrades a database with a second volume by the restore of its dump.
func TestDumpRestores(t *testing.T) {
	t.Parallel()
	need.FromApt(t, "PostgreSQL", images.PostgreSQL.Unpacked())
	image := probeImage("loader-postgres")
	mustDo(t, importOnce(images.PostgreSQL, image))
	a := newArchive(t, lab.Options{Nodes: 1, Managers: 1})
	a.addS3(t)
	with := func(env ...string) *desk {
		return &desk{cluster: a.cluster, dir: a.dir, env: slices.Concat(a.env, env, []string{"POSTGRES_IMAGE=" + image})}
	}
	sql := func(statement string, want ...string) {
		t.Helper()
		a.awaitDatabase(t)
		a.do(t, want, "exec", "up_db", "psql", "-U", "postgres", "-d", "shop", "-Atc", statement)
	}
	with("VERSION=1").do(t, nil, "deploy", "-c", "loader.yaml", "up")
	sql("CREATE TABLE t AS SELECT 4711 AS n")
	a.do(t, nil, "exec", "up_db", "sh", "-c", "echo untouched > /notes/a")
	a.do(t, nil, "volume", "backup", "up_data")
	a.do(t, []string{"starting the loaded database"}, "volume", "verify", "up_data")

	with("VERSION=2", "DATABASE=staging").fail(t, []string{"another version"}, "deploy", "-c", "loader.yaml", "up")
	out := a.do(t, []string{"up_wal is restored", `expects the database "staging"`, "postgres, shop", "everything runs"}, "volume", "restore", "up_data", "-y")
	sql("TABLE t", "4711")
	a.do(t, []string{"untouched"}, "exec", "up_db", "cat", "/notes/a")
	a.fail(t, []string{"no paused update"}, "service", "resume", "up_db")
	out += a.do(t, nil, "service", "ls") + a.do(t, nil, "stack", "history", "up")
	if strings.Contains(out, "rollback") || strings.Contains(out, "failed") || strings.Contains(out, "another version") {
		t.Errorf("the restore has not ended the update's failure:\n%s", out)
	}

	// A log outside the volumes is lost with the loader.
	with("VERSION=2", "WAL=/lost").do(t, nil, "deploy", "-c", "loader.yaml", "up")
	a.fail(t, []string{"started on the loaded dump has ended", "pg_wal"}, "volume", "verify", "up_data")
	a.awaitNoScratch(t)
}

// awaitDatabase waits for the server of loader.yaml. Without a health check, a slow task counts as ready after 10 s.
// The temporary server of the first start does not listen on TCP.
func (d *desk) awaitDatabase(t *testing.T) {
	t.Helper()
	await(t, patience, "the database answers", func() error {
		if out, err := d.try(t, "exec", "up_db", "pg_isready", "--host", "127.0.0.1"); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}
