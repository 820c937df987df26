package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/need"
)

// TestStackRestore copies production into staging: a dump of PostgreSQL on n2, files on n1, and files into a mirror.
// n3 then becomes another cluster with the same store.
func TestStackRestore(t *testing.T) {
	t.Parallel()
	needMirrors(t)
	need.FromApt(t, "PostgreSQL", images.PostgreSQL.Unpacked())
	image, location := probeImage("loader-postgres"), t.TempDir()
	mustDo(t, importOnce(images.PostgreSQL, image))
	a := newArchive(t, oneManager)
	a.env = append(a.env, "POSTGRES_IMAGE="+image)
	a.run(t, "n3", "leave")
	key := a.run(t, "n1", "volume", "store", "create", "-q", "offsite", location)
	for stack, password := range map[string]string{"shop": "live", "staging": "test"} {
		d := &desk{cluster: a.cluster, dir: a.dir, env: append(slices.Clone(a.env), "DB_PASSWORD="+password)}
		d.do(t, nil, "deploy", "--timeout", "5m", "-c", "stacks.yaml", "-c", "stacks-"+stack+".yaml", stack)
	}
	a.fillShop(t, "yesterday")
	yesterday := time.Now().Format(time.RFC3339Nano)
	a.fillShop(t, "today")
	a.do(t, nil, "exec", "staging_web", "sh", "-c", "echo staging > /notes/a")
	before := a.tasksOfShop(t)

	a.fail(t, []string{"staging_data has no backup"}, "volume", "restore", "--stack", "shop", "--from-stack", "staging")
	out := a.do(t, []string{"shop_data -> staging_data on n2", "shop_notes -> staging_notes on n1", "shop_files -> staging_files", "everything runs"},
		"volume", "restore", "--stack", "staging", "--from-stack", "shop", "--at", yesterday)
	t.Log(out)
	a.do(t, []string{"yesterday"}, "exec", "staging_web", "cat", "/notes/a")
	a.do(t, []string{"yesterday"}, "exec", "staging_files", "cat", "/files/a")
	a.awaitOutput(t, "web of test", "exec", "staging_web", "psql", "-Atc", "TABLE log")
	if got, want := a.do(t, nil, "exec", "staging_web", "psql", "-Atc", "TABLE log"), "step of live\nweb of live\nyesterday\nstep of test\nweb of test\n"; got != want {
		t.Errorf("staging's table has %q, want %q", got, want)
	}
	if failed := a.do(t, nil, "stack", "ps", "staging"); strings.Contains(failed, "failed") {
		t.Errorf("a task has started too early:\n%s", failed)
	}
	a.awaitMirrors(t, "n1", "staging_files")
	a.do(t, []string{"today"}, "exec", "shop_web", "psql", "-Atc", "TABLE log")
	if diff := cmp.Diff(before, a.tasksOfShop(t)); diff != "" {
		t.Errorf("production's tasks (-before +after):\n%s", diff)
	}

	kept := a.replaced(t)
	a.do(t, nil, "volume", "use", "staging_notes", "--content", kept[len(kept)-1])
	a.do(t, []string{"staging"}, "exec", "staging_web", "cat", "/notes/a")
	a.do(t, nil, "volume", "backup", "staging_notes")
	a.fail(t, []string{"may be production", "--accept overwrite:shop"}, "volume", "restore", "--yes", "--stack", "shop", "--from-stack", "staging", "--except", "data,files")
	a.awaitNoScratch(t)

	a.restoreInOtherCluster(t, image, location, key)
}

// fillShop writes a text to each of production's volumes, and backs them up.
func (a *archive) fillShop(t *testing.T, text string) {
	t.Helper()
	a.awaitOutput(t, "web of live", "exec", "shop_web", "psql", "-Atc", "TABLE log")
	a.do(t, nil, "exec", "shop_web", "sh", "-c", "echo "+text+" > /notes/a && psql -c \"INSERT INTO log VALUES ('"+text+"')\"")
	a.do(t, nil, "exec", "shop_files", "sh", "-c", "echo "+text+" > /files/a")
	for _, name := range []string{"shop_data", "shop_notes", "shop_files"} {
		a.do(t, nil, "volume", "backup", name)
	}
}

func (a *archive) tasksOfShop(t *testing.T) (ids []api.TaskID) {
	t.Helper()
	for _, service := range []string{"shop_db", "shop_web", "shop_files"} {
		ids = append(ids, a.serverOf(t, service).ID)
	}
	return ids
}

// restoreInOtherCluster gives a stack on n3 the data of its namesake, from a backup that is newer than n3's store.
func (a *archive) restoreInOtherCluster(t *testing.T, image, location, key string) {
	dir := t.TempDir()
	keyFile, stack := filepath.Join(dir, "key"), filepath.Join(dir, "compose.yaml")
	mustDo(t, os.WriteFile(keyFile, []byte(key), 0o600))
	mustDo(t, os.WriteFile(stack, []byte("services: {web: {image: '"+image+"', init: true, command: [sleep, infinity], volumes: ['notes:/notes']}}\nvolumes: {notes: {}}"), 0o600))
	a.run(t, "n3", "init")
	a.run(t, "n3", "volume", "store", "create", "offsite", location, "--key-file", keyFile)
	a.run(t, "n3", "deploy", "-c", stack, "shop")
	a.do(t, nil, "exec", "shop_web", "sh", "-c", "echo later > /notes/a")
	a.do(t, nil, "volume", "backup", "shop_notes")
	says(t, a.run(t, "n3", "volume", "restore", "--stack", "shop", "--from-stack", "shop", "--except", "data", "--except", "files"), []string{"of another cluster"})
	says(t, a.run(t, "n3", "exec", "shop_web", "cat", "/notes/a"), []string{"later"})
}
