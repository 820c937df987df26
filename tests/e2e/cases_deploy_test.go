package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"
)

func init() {
	cases = append(cases,
		userCase{"rebuilt-same-tag", testRebuilt},
		userCase{"relative-bind", testRelativeBind},
		userCase{"secret-owner", testSecretOwner},
		userCase{"renamed-service", testRenamedService},
	)
}

// testRebuilt deploys an image that was built again under the same name.
func testRebuilt(t *testing.T, d *desk) {
	build := func(version string) {
		t.Helper()
		if err := d.engine.importProbe(t.Context(), "site", version); err != nil {
			t.Fatal(err)
		}
	}
	d.env = append(d.env, "SITE="+probeImage("site"))
	build("old")
	d.do(t, nil, "deploy", "rebuilt")
	before := d.mustServe(t, "rebuilt_web")
	d.do(t, []string{"rebuilt_web: unchanged"}, "deploy", "rebuilt")
	if diff := cmp.Diff(containerIDs(before), containerIDs(d.mustServe(t, "rebuilt_web"))); diff != "" {
		t.Errorf("a deploy that changes nothing replaced containers (-before +after):\n%s", diff)
	}
	old, err := d.engine.ImageInspect(t.Context(), probeImage("site"))
	mustDo(t, err)
	build("new")
	t.Cleanup(func() { // the sweep finds images by their names
		_, err := d.engine.ImageTag(context.Background(), client.ImageTagOptions{Source: old.ID, Target: probeImage("replaced")})
		mustDo(t, err)
	})
	d.do(t, []string{"rebuilt_web: updated"}, "deploy", "rebuilt")
	for _, task := range d.mustServe(t, "rebuilt_web") {
		if id, err := d.inside(t, task).whoami("127.0.0.1:8080"); err != nil || id.Version != "new" {
			t.Errorf("%s serves version %q: %v", task.Name(), id.Version, err)
		}
	}
}

// testRelativeBind mounts a directory that does not exist yet.
func testRelativeBind(t *testing.T, d *desk) {
	d.do(t, nil, "deploy", "relative")
	task := d.mustServe(t, "relative_app")[0]
	if err := os.WriteFile(inside(t, d.cluster, task, "/data/note"), []byte("hello"), 0o600); err != nil {
		t.Error(err)
	}
	if note, err := os.ReadFile(filepath.Join(d.dir, "data", "note")); string(note) != "hello" {
		t.Errorf("the directory beside the compose file has %q: %v", note, err)
	}
}

// testSecretOwner gives secrets and configs to the user of the container.
func testSecretOwner(t *testing.T, d *desk) {
	d.do(t, nil, "deploy", "owner")
	for service, want := range map[string]string{"number": "1234:1235", "name": "1000:1001", "nobody": "0:0", "given": "0:1001"} {
		task := d.mustServe(t, "owner_"+service)[0]
		var stat unix.Stat_t
		err := unix.Stat(inside(t, d.cluster, task, "/run/secrets/key"), &stat)
		if got := fmt.Sprintf("%d:%d", stat.Uid, stat.Gid); err != nil || got != want {
			t.Errorf("the secret of %s belongs to %s, want %s: %v", service, got, want, err)
		}
	}
}

// testRenamedService gives a service with a published port another name in the file.
func testRenamedService(t *testing.T, d *desk) {
	d.do(t, []string{"renamed_web: created"}, "deploy", "renamed")
	d.fail(t, []string{"18310/tcp", "renamed_web", "--prune"}, "deploy", "-c", "renamed.yaml", "renamed")
	d.do(t, []string{"renamed_web: removed", "renamed_site: created"}, "deploy", "-c", "renamed.yaml", "--prune", "renamed")
	d.mustServe(t, "renamed_site")
}
