package volumes

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// directories is an engine whose volumes are in a directory of the test.
type directories struct {
	root  string
	users []api.VolumeUser
}

func (d *directories) content() string { return filepath.Join(d.root, "volume", "_data") }

func (d *directories) SourcePath(_ context.Context, s api.ImportSource) (string, error) {
	return filepath.Join(d.root, s.Path), nil
}

func (d *directories) CreateVolume(context.Context, string, string, map[string]string) (string, error) {
	return d.content(), os.MkdirAll(d.content(), 0o755)
}

func (d *directories) VolumeUsers(context.Context, []string) ([]api.VolumeUser, error) {
	return d.users, nil
}

func (d *directories) KeepStamp(context.Context, string) error { return nil }

func (d *directories) write(t *testing.T, name, text string) {
	t.Helper()
	name = filepath.Join(d.root, name)
	mustWork(t, os.MkdirAll(filepath.Dir(name), 0o750))
	mustWork(t, os.WriteFile(name, []byte(text), 0o640))
}

func (d *directories) fill(t *testing.T, sources ...api.ImportSource) error {
	im := importer{Config{Imports: d, Changed: func() {}}, make(chan struct{}, 1)}
	_, err := im.fill(t.Context(), &ImportRequest{Import: api.VolumeImport{ID: "first", Volume: "volume", Sources: sources}})
	return err
}

func mustWork(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// listing describes each entry of a tree.
func listing(t *testing.T, dir string) (lines []string) {
	t.Helper()
	mustWork(t, filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		text, _ := os.ReadFile(name) // a directory has none
		stat := info.Sys().(*syscall.Stat_t)
		lines = append(lines, fmt.Sprintf("%s %v %d:%d %s", strings.TrimPrefix(name, dir), info.Mode(), stat.Uid, stat.Gid, text))
		return nil
	}))
	return lines
}

func TestImportCopiesOnce(t *testing.T) {
	d := &directories{root: t.TempDir()}
	source := filepath.Join(d.root, "data")
	d.write(t, "data/base/rows", "4711")
	mustWork(t, os.Symlink("base/rows", filepath.Join(source, "link")))
	mustWork(t, os.Chmod(source, 0o700))
	if os.Getuid() == 0 {
		mustWork(t, os.Chown(source, 999, 998))
		mustWork(t, os.Chown(filepath.Join(source, "base/rows"), 70, 71))
	}
	want := listing(t, source)
	d.write(t, "volume/"+stagingName+"/base/half", "what a power cut has left")
	d.write(t, "volume/"+receiptName, "first 1\n")

	mustWork(t, d.fill(t, api.ImportSource{Path: "data"}))
	for _, dir := range []string{source, d.content()} {
		if diff := cmp.Diff(want, listing(t, dir)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", dir, diff)
		}
	}

	d.write(t, "data/later", "not for the volume")
	mustWork(t, d.fill(t, api.ImportSource{Path: "data"})) // as the next leader does
	if diff := cmp.Diff(want, listing(t, d.content())); diff != "" {
		t.Errorf("after a second call (-want +got):\n%s", diff)
	}
}

func TestImportJoinsSources(t *testing.T) {
	d := &directories{root: t.TempDir()}
	d.write(t, "a/file", "a")
	mustWork(t, os.Mkdir(filepath.Join(d.root, "a/mountpoint"), 0o755))
	d.write(t, "b/file", "b")
	d.write(t, "app.db", "c")
	mustWork(t, d.fill(t, api.ImportSource{Path: "a"}, api.ImportSource{Path: "b", Subpath: "mountpoint"}, api.ImportSource{Path: "app.db", Subpath: "new/app.db"}))
	for name, want := range map[string]string{"file": "a", "mountpoint/file": "b", "new/app.db": "c"} {
		if got, err := os.ReadFile(filepath.Join(d.content(), name)); string(got) != want {
			t.Errorf("%s has %q: %v", name, got, err)
		}
	}
}

// A failure leaves the volume as it was.
func TestImportFails(t *testing.T) {
	for want, prepare := range map[string]func(*directories) []api.ImportSource{
		"has files already": func(d *directories) []api.ImportSource {
			d.write(t, "volume/_data/mine", "keep it")
			return nil
		},
		"container outsider uses": func(d *directories) []api.ImportSource {
			d.users = []api.VolumeUser{{Container: "outsider"}}
			return nil
		},
		"no such file": func(*directories) []api.ImportSource { return []api.ImportSource{{Path: "gone", Subpath: "gone"}} },
		"link is no directory": func(d *directories) []api.ImportSource {
			mustWork(t, os.Symlink(d.root, filepath.Join(d.root, "data/link")))
			return []api.ImportSource{{Path: "data", Subpath: "link/outside"}}
		},
	} {
		d := &directories{root: t.TempDir()}
		d.write(t, "data/rows", "4711")
		mustWork(t, os.MkdirAll(d.content(), 0o755))
		sources := append([]api.ImportSource{{Path: "data"}}, prepare(d)...)
		before := listing(t, d.root)
		if err := d.fill(t, sources...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if diff := cmp.Diff(before, listing(t, d.root)); diff != "" {
			t.Errorf("%s (-before +after):\n%s", want, diff)
		}
	}
}
