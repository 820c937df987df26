package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// A failed atomic deploy returns the whole stack, with a command that waits, and without one under a new leader.
func TestAtomic(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC})
	data := t.TempDir()
	d := &desk{cluster: c, dir: "testdata", env: []string{"DATA=" + data}}
	d.env = append(d.env, "SHELL_IMAGE="+d.shellImage(t, "atomic"))
	deploy := func(version string, flags ...string) []string {
		d.env = append(d.env, "V="+version, "KEY=key-"+version)
		return append([]string{"deploy", "-c", "atomic.yaml", "--atomic", "shop"}, flags...)
	}
	const cause = "exited with code 1: Error: Cannot find module 'left-pad'"

	d.do(t, nil, deploy("good")...)
	t.Log(d.fail(t, []string{cause, "at load (loader.js:1)", "the effect of shop_migrate stays"}, deploy("bad-1")...))
	c.checkReturn(t, "n1", 2)
	d.do(t, []string{cause}, "events", "--since", "1h", "--until", "0s", "--filter", "stack=shop")
	t.Log(d.do(t, []string{cause, "automatic, because release 2 has failed"}, "stack", "history", "shop"))

	leader := c.leader(t, "n1")
	d.do(t, nil, deploy("bad-2", "--detach")...)
	mustDo(t, c.KillDaemon(t.Context(), leader))
	mustDo(t, c.Start(t.Context(), leader))
	c.checkReturn(t, c.names(leader)[0], 4)

	d.do(t, []string{"shop_migrate: unchanged"}, deploy("good")...)
	log, err := os.ReadFile(filepath.Join(data, "log"))
	mustDo(t, err)
	if diff := cmp.Diff("good\nbad-1\nbad-2\n", string(log)); diff != "" {
		t.Errorf("the runs of the migration (-want +got):\n%s", diff)
	}
}

// checkReturn waits until the stack of TestAtomic has returned from a release, and checks the worker's task.
func (c *cluster) checkReturn(t *testing.T, node string, from int) {
	t.Helper()
	await(t, patience, fmt.Sprint("the return from release ", from), func() error {
		res, err := query(t.Context(), c, node, api.CallReleases, &api.ReleasesRequest{Stack: "shop"})
		if err != nil {
			return err
		}
		if last := res.Releases[len(res.Releases)-1]; last.ReturnsFrom != from || last.Outcome != api.ReleaseSucceeded {
			return fmt.Errorf("the last release is %+v", last)
		}
		return nil
	})
	worker := c.mustServe(t, "shop_worker")[0]
	key, err := os.ReadFile(inside(t, c, worker, "/run/secrets/key"))
	mustDo(t, err)
	if diff := cmp.Diff([]string{"V=good", "key-good"}, append(worker.Spec.Env, string(key))); diff != "" {
		t.Errorf("the worker's variables and secret (-want +got):\n%s", diff)
	}
}
