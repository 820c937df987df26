package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/need"
)

// mirroredDatabase is the PostgreSQL of testdata/backups/loader.yaml, as the stack "up". A restore of its dump replaces the
// volumes with the data and the log, and not the one with the notes.
type mirroredDatabase struct {
	*mirrored
	mirrors []string
}

func newMirroredDatabase(t *testing.T, env string, mirrors ...string) *mirroredDatabase {
	t.Helper()
	d := &mirroredDatabase{newMirrorCase(t, lab.Options{Nodes: 3}), mirrors}
	need.FromApt(t, "PostgreSQL", images.PostgreSQL.Unpacked())
	image := probeImage("loader-postgres")
	mustDo(t, importOnce(images.PostgreSQL, image))
	d.env = append(d.env, env, "VERSION=1", "POSTGRES_IMAGE="+image)
	d.do(t, nil, "deploy", "--timeout", "5m", "-c", "loader.yaml", "-c", "mirror-loader.yaml", "up")
	d.awaitDatabase(t)
	d.do(t, nil, "exec", "up_db", "sh", "-c", "echo untouched > /notes/a")
	d.sql(t, "CREATE TABLE t AS SELECT 4711 AS n")
	d.do(t, nil, "volume", "backup", "up_data")
	return d
}

func (d *mirroredDatabase) sql(t *testing.T, statement string) string {
	t.Helper()
	return strings.TrimSpace(d.do(t, nil, "exec", "up_db", "psql", "-U", "postgres", "-d", "shop", "-Atc", statement))
}

// spoil adds a row that the dump lacks, and returns the nodes of the copies.
func (d *mirroredDatabase) spoil(t *testing.T) (primary, second string) {
	t.Helper()
	d.sql(t, "INSERT INTO t VALUES (13)")
	return d.awaitMirrors(t, "n1", d.mirrors...)
}

func (d *mirroredDatabase) restore(t *testing.T, flags ...string) {
	t.Helper()
	d.do(t, []string{"up_data is restored", "up_wal is restored"}, append([]string{"volume", "restore", "--yes", "up_data"}, flags...)...)
	d.isRestored(t)
}

func (d *mirroredDatabase) isRestored(t *testing.T) {
	t.Helper()
	d.awaitDatabase(t)
	if got := d.sql(t, "TABLE t"); got != "4711" {
		t.Errorf("the table has %q", got)
	}
	d.do(t, []string{"untouched"}, "exec", "up_db", "cat", "/notes/a")
}

// A dump is restored into mirrors: with both copies, without the second copy's node, and without any copy.
func TestMirrorDump(t *testing.T) {
	d := newMirroredDatabase(t, "DATA=2", "up_data", "up_wal", "up_notes")
	d.do(t, []string{"can be restored"}, "volume", "verify", "up_data")
	d.spoil(t)
	d.restore(t)
	primary, second := d.spoil(t)
	if kept, left := d.replaced(t), d.volumesWith(t, "_mirror-"); len(kept) != 2 || len(left) > 0 {
		t.Errorf("the previous content is in %v, and copies of the replaced mirrors in %v", kept, left)
	}

	d.kill(t, second)
	d.awaitDown(t, second)
	d.restore(t)
	d.start(t, second)
	d.awaitMirrors(t, "n1", d.mirrors...)
	d.isRestored(t)
	await(t, patience, "the copies that "+second+" has brought back are plain volumes", func() error {
		if left := d.volumesWith(t, "_mirror-"); len(left) != 2 || slices.ContainsFunc(left, func(name string) bool { return !strings.HasPrefix(name, second+"/") }) {
			return fmt.Errorf("there are %v", left)
		}
		return nil
	})

	d.spoil(t)
	for _, node := range []string{second, primary} {
		mustDo(t, os.RemoveAll(filepath.Join(d.images(node), "up_data")))
	}
	d.awaitOutput(t, "its copy is missing", "why", "up_db")
	d.restore(t)
	d.awaitMirrors(t, "n1", d.mirrors...)
	d.awaitNoScratch(t)
}

// The dump's volume is plain, and the service's other volumes are mirrored. They follow it to the node of their second copies.
func TestMirrorPlainDump(t *testing.T) {
	d := newMirroredDatabase(t, "DATA=1", "up_wal", "up_notes")
	d.spoil(t)
	d.restore(t)
	_, second := d.spoil(t)
	d.restore(t, "--node", second)
	primary, second := d.spoil(t)
	if task := d.serverOf(t, "up_db"); task.NodeName != primary {
		t.Errorf("the task is on %s, and its mirrors are on %s", task.NodeName, primary)
	}

	d.kill(t, primary)
	d.awaitDown(t, primary)
	d.restore(t)
	if task := d.serverOf(t, "up_db"); task.NodeName != second {
		t.Errorf("the task is on %s, want %s", task.NodeName, second)
	}
	d.start(t, primary)
	d.awaitMirrors(t, "n1", d.mirrors...)
	d.isRestored(t)
	d.awaitNoScratch(t)
}
