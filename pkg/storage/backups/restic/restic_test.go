package restic

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/stores"
)

// versions runs a test with several versions of restic, side by side.
func versions(t *testing.T, test func(t *testing.T, program string)) {
	t.Parallel()
	stores.EachRestic(t, func(t *testing.T, program string) {
		t.Parallel()
		test(t, program)
	})
}

func open(t *testing.T, access api.StoreAccess, options Options) *Repo {
	t.Helper()
	options.RunDir, options.CacheDir = filepath.Join(t.TempDir(), "run, 100%"), t.TempDir()
	r, err := Open(access, options)
	must(t, err)
	t.Cleanup(func() { r.Close() })
	return r
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fails checks the kind of an error, a part of its text, and that it has no secret.
func fails(t *testing.T, err, kind error, part string) {
	t.Helper()
	t.Log(err)
	if !errors.Is(err, kind) || !strings.Contains(strings.ToLower(err.Error()), part) {
		t.Errorf("got %v, want %q with %q", err, kind, part)
	} else if strings.Contains(err.Error(), stores.Password) || strings.Contains(err.Error(), stores.SecretAccessKey) {
		t.Errorf("a secret is in %v", err)
	}
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

func dataDir(t *testing.T, content []byte) string {
	dir := filepath.Join(t.TempDir(), DataDir)
	must(t, errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "file"), content, 0o644)))
	return dir
}

func TestKeys(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		ctx, options := t.Context(), Options{Program: program}
		access := api.StoreAccess{StoreLocation: stores.StartS3(t, stores.Place{}).Location("new"), Password: "first"}
		first := open(t, access, options)
		_, err := first.ID(ctx)
		fails(t, err, ErrNoRepository, "/new")
		must(t, first.Init(ctx))
		fails(t, first.Init(ctx), ErrExists, "")

		access = stores.Directory(t)
		first = open(t, access, options)
		fails(t, first.Init(ctx), ErrExists, "")
		access.Password = "second"
		_, err = open(t, access, options).ID(ctx)
		fails(t, err, ErrWrongKey, "store test")
		must(t, first.AddKey(ctx, "second"))
		access.KeyHint, err = open(t, access, options).KeyID(ctx)
		must(t, err)
		if other, err := first.KeyID(ctx); err != nil || other == access.KeyHint {
			t.Errorf("keys %q and %q, %v", other, access.KeyHint, err)
		}
		a, errA := first.ID(ctx)
		b, errB := open(t, access, options).ID(ctx)
		if must(t, errors.Join(errA, errB)); a != b || len(a) != 64 {
			t.Errorf("repositories %q and %q", a, b)
		}
	})
}

func TestBackends(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		for name, store := range map[string]func(*testing.T) api.StoreAccess{
			"directory": func(t *testing.T) api.StoreAccess { return stores.Directory(t) },
			"S3":        func(t *testing.T) api.StoreAccess { return stores.StartS3WithTLS(t).Repository("a") },
			"SFTP":      func(t *testing.T) api.StoreAccess { return stores.StartSFTP(t, stores.Place{}).Repository("a") },
		} {
			t.Run(name, func(t *testing.T) { roundTrip(t, open(t, store(t), Options{Program: program})) })
		}
	})
}

func roundTrip(t *testing.T, r *Repo) {
	ctx, content, unknown := t.Context(), random(300<<10), strings.Repeat("a", 64)
	at := time.Date(2026, 3, 4, 5, 6, 7, 8, time.UTC)
	want := []Snapshot{
		{Time: at, Host: "n1", Tags: Tags{Orch: true, Cluster: "c", Volume: "v", Slot: 2, Set: "s"}},
		{Time: at.Add(time.Second), Host: "n2", Tags: Tags{Orch: true, Volume: "w", Dump: api.DumpMySQL}},
	}
	files, err := r.BackupDir(ctx, dataDir(t, content), Backup{Tags: want[0].Tags, Host: "n1", Time: at, Parent: unknown})
	must(t, err)
	if size := int64(len(content)); files.Bytes != size || files.Added < size {
		t.Errorf("saved %+v of %d bytes", files, size)
	}
	dump, err := r.BackupStream(ctx, DumpFile, bytes.NewReader(content), Backup{Tags: want[1].Tags, Host: "n2", Time: want[1].Time})
	must(t, err)
	want[0].ID, want[1].ID = files.ID, dump.ID
	expect := func(want []Snapshot) {
		t.Helper()
		got, err := r.Snapshots(ctx)
		must(t, err)
		for i := range got {
			got[i].Bytes = 0 // depends on the version
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
	expect(want)

	target := t.TempDir()
	must(t, r.Restore(ctx, files.ID, target, Restore{Verify: true}))
	if got, err := os.ReadFile(filepath.Join(target, DataDir, "file")); err != nil || !bytes.Equal(got, content) {
		t.Errorf("restored %d bytes, %v", len(got), err)
	}
	must(t, r.Forget(ctx, files.ID, unknown))
	must(t, r.Prune(ctx))
	expect(want[1:])
	var got bytes.Buffer
	if err := r.Dump(ctx, dump.ID, DumpFile, &got); err != nil || !bytes.Equal(got.Bytes(), content) {
		t.Errorf("dumped %d bytes, %v", got.Len(), err)
	}
	_, err = r.Snapshot(ctx, files.ID)
	fails(t, err, ErrNoSnapshot, "")
	fails(t, r.Restore(ctx, files.ID, target, Restore{}), ErrNoSnapshot, "")
	fails(t, r.Dump(ctx, files.ID, DumpFile, io.Discard), ErrNoSnapshot, "")
}

func TestCutStream(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		r, cut := open(t, stores.Directory(t), Options{Program: program}), errors.New("cut")
		_, err := r.BackupStream(t.Context(), DumpFile, io.MultiReader(bytes.NewReader(random(1<<20)), iotest.ErrReader(cut)), Backup{})
		fails(t, err, cut, "")
		if left, err := r.Snapshots(t.Context()); err != nil || len(left) > 0 {
			t.Errorf("snapshots %v, %v", left, err)
		}
	})
}

func TestCredentialsAreRemoved(t *testing.T) {
	options := Options{Program: stores.Restic(t), RunDir: t.TempDir()}
	access := stores.StartS3WithTLS(t).Repository("a")
	for _, remove := range []func(*Repo){func(r *Repo) { r.Close() }, func(*Repo) { Sweep(options.RunDir) }} {
		r, err := Open(access, options)
		must(t, err)
		if info, err := os.Stat(r.private); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("the private directory: %v, %v", info, err)
		}
		remove(r)
		if left, _ := os.ReadDir(options.RunDir); len(left) > 0 {
			t.Errorf("left %v", left)
		}
	}
}

func TestLosses(t *testing.T) {
	dir := t.TempDir()
	must(t, errors.Join(os.Symlink("\xff", dir+"/a"), os.Symlink("\xfe", dir+"/b"), os.Symlink("é", dir+"/\xff")))
	want := []string{`restic 0.14.0 changes targets of symbolic links that are not UTF-8, as of "a"; install restic 0.16 or newer on all nodes`}
	if diff := cmp.Diff(want, Losses(t.Context(), dir, Version{0, 14, 0})); diff != "" {
		t.Error(diff)
	}
	if got := Losses(t.Context(), dir, Version{0, 18, 0}); got != nil {
		t.Error(got)
	}
}

// SELinux labels every new file, and lets nobody remove a label. Without SELinux, root can set and remove one.
func TestRestoreLeavesLabels(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		const name, label = "security.selinux", "system_u:object_r:container_file_t:s0\x00"
		r := open(t, stores.Directory(t), Options{Program: program})
		if version, _ := r.Version(t.Context()); version.Minor == 17 {
			t.Skip("restic 0.17 always removes labels")
		}
		saved, err := r.BackupDir(t.Context(), dataDir(t, nil), Backup{})
		target := dataDir(t, nil)
		must(t, errors.Join(err, unix.Setxattr(target, name, []byte(label), 0)))
		must(t, r.Restore(t.Context(), saved.ID, filepath.Dir(target), Restore{}))
		if _, err := unix.Getxattr(target, name, nil); err != nil {
			t.Errorf("the label: %v", err)
		}
	})
}
