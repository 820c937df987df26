package e2e

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/released"
	"github.com/orch-dev/orch/tests/stores"
)

func TestStoreOf03(t *testing.T)     { testReleasedStore(t, released.Version03) }
func TestStoreOf04(t *testing.T)     { testReleasedStore(t, released.Version04) }
func TestStoreOf05(t *testing.T)     { testReleasedStore(t, released.Version05) }
func TestReleasedStore(t *testing.T) { testReleasedStore(t, released.Last) }

// testReleasedStore restores a cluster, the files of a volume and a dump of PostgreSQL from a store that a release
// has written.
func testReleasedStore(t *testing.T, commit string) {
	t.Parallel()
	stores.Restic(t)
	dir := released.Unpack(t, "store-"+commit)
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC, Nodes: 1})
	c.useShopImages(t)
	c.run(t, "n1", "leave", "--force")
	if out, err := c.given(t, "n1", released.Key(t, "store-"+commit), "cluster", "restore", "--store", dir); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c.deployStored(t, "shop", "--detach") // with the images of this run
	c.run(t, "n1", "volume", "restore", "--lost", "-y")

	const files = `./docs d 750 0:0
./docs/note f 640 1000:1001 2 links
./hard f 640 1000:1001 2 links
./soft l 777 0:0 docs/note
hello
`
	got := shell(t, inside(t, c, c.mustServe(t, "shop_files")[0], "/data"),
		`find . -mindepth 1 -printf '%p %y %m %U:%G' \( -type f -printf ' %n links' -o -type l -printf ' %l' -o -true \) -printf '\n' | LC_ALL=C sort; cat soft`)
	if diff := cmp.Diff(files, got); diff != "" {
		t.Errorf("the files (-saved +restored):\n%s", diff)
	}
	const rows = "tea|250|clerk\ncrème|410|clerk\n"
	if diff := cmp.Diff(rows, c.sql(t, "SELECT prices.*, rolname FROM prices, pg_roles WHERE rolname = 'clerk' ORDER BY cents")); diff != "" {
		t.Errorf("the database (-saved +restored):\n%s", diff)
	}
}

// useShopImages provides the images of testdata/stored.
func (c *cluster) useShopImages(t *testing.T) {
	t.Helper()
	need.Installed(t, "the packages of PostgreSQL, which `make deps` unpacks on a system with apt", images.PostgreSQL.Unpacked())
	postgres := probeImage("stored-postgres")
	if err := importOnce(images.PostgreSQL, postgres); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Setenv("POSTGRES_IMAGE", postgres))
	t.Cleanup(c.Setenv("PROBE_IMAGE", probeImage("v1")))
}

func (c *cluster) deployStored(t *testing.T, stack string, flags ...string) {
	t.Helper()
	c.run(t, "n1", append([]string{"deploy", "-c", filepath.Join("testdata", "stored", stack+".yaml"), stack}, flags...)...)
}

// sql runs statements in the database of the stack shop, and returns the rows.
func (c *cluster) sql(t *testing.T, statements string) string {
	t.Helper()
	return c.run(t, "n1", "exec", "shop_db", "psql", "-U", "postgres", "-Atc", statements)
}

// shell runs a script in a directory, and returns its output.
func shell(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}
