package e2e

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/released"
)

// newUpgradable starts a lab. install gives a node another program, which runs from the node's next start.
func newUpgradable(t *testing.T, options lab.Options) (c *cluster, install func(node, program string)) {
	t.Helper()
	install = makeUpgradable(t, &options)
	return newCluster(t, options), install
}

// makeUpgradable gives each node a program file of its own, which install replaces.
func makeUpgradable(t *testing.T, options *lab.Options) (install func(node, program string)) {
	t.Helper()
	dir := t.TempDir()
	install = func(node, program string) {
		path := filepath.Join(dir, node, "orch")
		if err := os.Link(program, path+".new"); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
	}
	options.Binaries = map[string]string{}
	for i := range options.Nodes {
		node := "n" + strconv.Itoa(i+1)
		options.Binaries[node] = filepath.Join(dir, node, "orch")
		if err := os.Mkdir(filepath.Join(dir, node), 0o700); err != nil {
			t.Fatal(err)
		}
		install(node, options.Binary)
	}
	return install
}

// buildReleased builds the released program from the repository's history.
func buildReleased(t *testing.T, commit, output string) {
	t.Helper()
	need.Installed(t, "the released commit "+commit+", which `git fetch --unshallow` gets", released.InHistory(t.Context(), commit))
	if err := released.Build(t.Context(), commit, "./cmd/orch", output); err != nil {
		t.Fatal(err)
	}
}

// restart restarts a node's daemon gracefully.
func (c *cluster) restart(t *testing.T, node string) {
	t.Helper()
	if err := c.StopDaemon(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context(), node); err != nil {
		t.Fatal(err)
	}
}
