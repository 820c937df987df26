package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/images"
)

func init() {
	cases = append(cases, userCase{"hooks", testHooks}, userCase{"run-before-deploy", testRunBeforeDeploy})
}

// shellImage imports an image with a shell, and returns its name.
func (d *desk) shellImage(t *testing.T, tag string) string {
	t.Helper()
	image := images.Image{Programs: []string{"/bin/sh"}, Settings: []string{"ENV PATH=/bin:/usr/bin"}}
	for _, program := range []string{"cat", "sleep"} {
		path, err := exec.LookPath(program)
		if err != nil {
			t.Fatal(err)
		}
		image.Programs = append(image.Programs, path)
	}
	if err := image.Import(t.Context(), d.engine.Client, probeImage(tag)); err != nil {
		t.Fatal(err)
	}
	return probeImage(tag)
}

// testHooks has each hook write a line to a volume, through a failed migration and an update.
func testHooks(t *testing.T, d *desk) {
	d.env = append(d.env, "SHELL_IMAGE="+d.shellImage(t, "hooks"), "TOOL_IMAGE="+d.shellImage(t, "hooks-tool"), "KEY=k", "V=1")
	var want []string
	logged := func(more ...string) {
		t.Helper()
		want = append(want, more...)
		log, err := os.ReadFile(inside(t, d.cluster, d.mustServe(t, "hooks_web")[0], "/data/log"))
		if diff := cmp.Diff(want, strings.Split(strings.TrimSpace(string(log)), "\n")); diff != "" || err != nil {
			t.Fatalf("the log (-want +got): %v\n%s", err, diff)
		}
	}
	d.do(t, nil, "deploy", "hooks")
	logged("migrate 1 k", "start 1", "post_start 1")
	d.fail(t, []string{"hooks_web-pre-start-1 failed", "no such column", "keeps its old version"}, "service", "update", "--env-add", "V=bad", "hooks_web")
	logged()
	d.env = append(d.env, "V=2")
	d.do(t, nil, "deploy", "hooks")
	logged("migrate 2 k", "pre_stop 1", "signal 1", "start 2", "post_start 2")
	d.fail(t, []string{"post_start[0] exited with code 5: not registered"}, "service", "update", "--env-add", "V=late", "hooks_web")
	d.fail(t, []string{"per_replica: exited with code 4: no cache"}, "service", "update", "--env-add", "V=cold", "hooks_web")
	d.do(t, nil, "stack", "rm", "hooks")
}

// testRunBeforeDeploy runs the file's version of a service whose profile is not enabled.
func testRunBeforeDeploy(t *testing.T, d *desk) {
	d.env = append(d.env, "SHELL_IMAGE="+d.shellImage(t, "run"), "KEY=old")
	d.do(t, []string{"migrating to 1 with old"}, "run", "-c", "compose.yaml", "rb_migrate")
	d.do(t, nil, "deploy", "rb")
	before := d.mustServe(t, "rb_web")
	d.env = append(d.env, "RELEASE=2", "KEY=new")
	d.do(t, []string{"migrating to 2 with new"}, "run", "-c", "compose.yaml", "--stack", "rb", "migrate")
	d.fail(t, []string{`no service "migrat": it has migrate, web`}, "run", "-c", "compose.yaml", "migrat")
	if diff := cmp.Diff(containerIDs(before), containerIDs(d.mustServe(t, "rb_web"))); diff != "" {
		t.Errorf("a run replaced containers (-before +after):\n%s", diff)
	}
}
