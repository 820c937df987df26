package restic

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/stores"
)

// short is the patience in tests that expect a store to fail.
const short = 3 * time.Second

func TestMissingProgram(t *testing.T) {
	_, err := Open(stores.Directory(t), Options{Program: filepath.Join(t.TempDir(), "restic")})
	fails(t, err, ErrMissing, "install the package")
}

// Ubuntu 22.04's package has 0.12.1, so installing the package is no advice there.
func TestOldProgram(t *testing.T) {
	program := filepath.Join(t.TempDir(), "restic")
	must(t, os.WriteFile(program, []byte("#!/bin/sh\necho restic 0.12.1 compiled with go1.18.1\n"), 0o755))
	err := open(t, stores.Directory(t), Options{Program: program}).Init(t.Context())
	fails(t, err, ErrTooOld, "(found 0.12.1); run `restic self-update --output /usr/local/bin/restic`")
}

func TestBucketTakenForHost(t *testing.T) {
	r := &Repo{access: api.StoreAccess{StoreLocation: api.StoreLocation{Repository: "s3://my.bucket/path"}}}
	fails(t, r.explain([]string{"dial tcp: lookup my.bucket: no such host"}, ErrFailed, ""), ErrUnreachable, "give s3:s3.amazonaws.com/my.bucket/path")
}

func TestServerWithoutPathStyle(t *testing.T) {
	line := "Fatal: create repository at s3:https://objects.example.com/b failed: client.BucketExists: Please use virtual hosted style to access."
	fails(t, new(Repo).explain([]string{line}, ErrFailed, ""), ErrRefused, "use an endpoint that accepts path-style requests")
}

// restic retries while it cannot write to its cache, as it does while the store is unreachable.
func TestFullCacheIsNoFaultOfTheStore(t *testing.T) {
	r := &Repo{options: Options{CacheDir: "/var/lib/orch/restic-cache"}}
	line := "Load(<snapshot/90a56eb989>, 0, 0) returned error, retrying after 1s: mkdir /var/lib/orch/restic-cache/c2/snapshots/90: no space left on device"
	fails(t, r.explain([]string{line}, ErrUnreachable, "no response"), ErrFailed, "no space left on device; that is the node's disk")
}

// restic 0.17 and 0.18 exit with 0 if they cannot remove a snapshot. 0.19 exits with 3, as after an incomplete backup.
func TestForgetFails(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		r := open(t, stores.Directory(t), Options{Program: program, Patience: short})
		dir := stores.Mount(t, "ext4", 4<<20) + "/snapshots"
		must(t, errors.Join(os.Mkdir(dir, 0o700), os.RemoveAll(r.access.Repository+"/snapshots"), os.Symlink(dir, r.access.Repository+"/snapshots")))
		saved, err := r.BackupDir(t.Context(), dataDir(t, nil), Backup{})
		must(t, errors.Join(err, exec.Command("chattr", "+a", dir).Run()))
		err = r.Forget(t.Context(), saved.ID)
		if t.Log(err); err == nil || errors.Is(err, ErrIncomplete) {
			t.Errorf("got %v", err)
		}
	})
}

func TestFailingStores(t *testing.T) {
	type setup func(*testing.T) api.StoreAccess
	s3 := func(change func(*stores.S3, *api.StoreAccess)) setup {
		return func(t *testing.T) api.StoreAccess {
			server := stores.StartS3WithTLS(t)
			access := server.Repository("a")
			change(server, &access)
			return access
		}
	}
	sftp := func(change func(*testing.T, *stores.SFTP, *api.StoreAccess)) setup {
		return func(t *testing.T) api.StoreAccess {
			server := stores.StartSFTP(t, stores.Place{})
			access := server.Repository("a")
			change(t, server, &access)
			return access
		}
	}
	small := func(t *testing.T) api.StoreAccess {
		dir := stores.Mount(t, "ext4", 4<<20)
		stores.Fill(t, dir)
		return api.StoreAccess{StoreLocation: api.StoreLocation{Repository: dir}, Password: stores.Password}
	}
	cases := []struct {
		name  string
		setup setup
		kind  error
		part  string
	}{
		{"directory full", small, ErrFull, "no space left"},
		{"S3 stopped", s3(func(s *stores.S3, _ *api.StoreAccess) { s.Stop() }), ErrUnreachable, "connection refused"},
		{"S3 hangs", s3(func(s *stores.S3, _ *api.StoreAccess) { s.Hang() }), ErrUnreachable, ""},
		{"S3 full", s3(func(s *stores.S3, _ *api.StoreAccess) { s.SetFull(true) }), ErrFull, "quota"},
		{"S3 login", s3(func(_ *stores.S3, a *api.StoreAccess) { a.Env[s3KeyID] = "other" }), ErrDenied, "access"},
		{"S3 CA", s3(func(_ *stores.S3, a *api.StoreAccess) { a.CACert = "" }), ErrUntrusted, "x509"},
		{"SFTP stopped", sftp(func(_ *testing.T, s *stores.SFTP, _ *api.StoreAccess) { s.Stop() }), ErrUnreachable, "connection refused"},
		{"SFTP hangs", sftp(func(_ *testing.T, s *stores.SFTP, _ *api.StoreAccess) { s.Hang() }), ErrUnreachable, ""},
		{"SFTP login", sftp(func(t *testing.T, _ *stores.SFTP, a *api.StoreAccess) { a.SSHKey, _ = stores.NewSSHKey(t) }), ErrDenied, "publickey"},
		{"SFTP host", sftp(func(_ *testing.T, _ *stores.SFTP, a *api.StoreAccess) { a.KnownHosts = "# none" }), ErrUntrusted, "host key"},
		{"SFTP path", sftp(func(_ *testing.T, _ *stores.SFTP, a *api.StoreAccess) { a.Repository += "b" }), ErrNoRepository, "/ab"},
		{"SFTP full", sftp(func(t *testing.T, s *stores.SFTP, a *api.StoreAccess) {
			a.Repository = strings.Replace(a.Repository, s.Dir+"/a", small(t).Repository, 1)
		}), ErrFull, ""},
	}
	versions(t, func(t *testing.T, program string) {
		dir := dataDir(t, random(6<<20))
		// These tests mostly wait, so they all run at once.
		var all sync.WaitGroup
		defer all.Wait()
		for _, c := range cases {
			all.Go(func() {
				t.Run(c.name, func(t *testing.T) {
					options := Options{Program: program}
					if c.part == "" && c.kind == ErrUnreachable {
						options.Patience = short
					}
					_, err := open(t, c.setup(t), options).BackupDir(t.Context(), dir, Backup{})
					fails(t, err, c.kind, c.part)
				})
			})
		}
	})
}

// An empty mount point must stay empty.
func TestUnmountedDirectory(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		access := api.StoreAccess{StoreLocation: api.StoreLocation{Repository: t.TempDir()}, Password: stores.Password}
		_, err := open(t, access, Options{Program: program}).BackupDir(t.Context(), dataDir(t, nil), Backup{})
		fails(t, err, ErrNoRepository, "mounted")
		if left, _ := os.ReadDir(access.Repository); len(left) > 0 {
			t.Errorf("created %v", left)
		}
	})
}

func TestRESTLogin(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		const password = "p@ss/word 1"
		files := http.FileServer(http.Dir(stores.Directory(t).Repository))
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if user, given, _ := r.BasicAuth(); user != "me" || given != password {
				w.WriteHeader(http.StatusUnauthorized)
			} else if r.URL.Path == "/keys/" {
				io.WriteString(w, "[]")
			} else {
				files.ServeHTTP(w, r)
			}
		}))
		defer server.Close()
		// The server lists no keys, so the right login gets as far as ErrWrongKey.
		for given, want := range map[string]error{password: ErrWrongKey, "wrong password": ErrDenied} {
			location := api.StoreLocation{Repository: "rest:" + server.URL, Env: map[string]string{restUser: "me", restPassword: given}}
			_, err := open(t, api.StoreAccess{StoreLocation: location, Password: stores.Password}, Options{Program: program}).ID(t.Context())
			fails(t, err, want, "")
		}
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// doing is an empty reader that calls f.
func doing(f func()) io.Reader {
	return readerFunc(func([]byte) (int, error) { f(); return 0, io.EOF })
}

func TestStoreFailsHalfWay(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		for _, fail := range []func(*stores.Server){(*stores.Server).Stop, (*stores.Server).Hang} {
			server := stores.StartS3(t, stores.Place{})
			r := open(t, server.Repository("a"), Options{Program: program, Patience: short})
			content := io.MultiReader(bytes.NewReader(random(1<<20)), doing(func() { fail(server.Server) }))
			_, err := r.BackupStream(t.Context(), DumpFile, content, Backup{})
			fails(t, err, ErrUnreachable, "")
		}
	})
}

// Neither a slow store nor a slow dump is a hang.
func TestSlowIsNoFailure(t *testing.T) {
	need.Quiet(t)
	const patience, rate = 5 * time.Second, 256 << 10
	server := stores.StartS3(t, stores.Place{})
	r := open(t, server.Repository("a"), Options{Program: stores.Restic(t), Patience: patience})
	content := random(7 * rate)
	var both sync.WaitGroup
	defer both.Wait()
	idle := open(t, stores.Directory(t), r.options)
	both.Go(func() {
		slow := io.MultiReader(doing(func() { time.Sleep(patience * 7 / 5) }), bytes.NewReader(content))
		if _, err := idle.BackupStream(t.Context(), DumpFile, slow, Backup{}); err != nil {
			t.Error(err)
		}
	})
	server.Throttle(rate)
	_, err := r.BackupStream(t.Context(), DumpFile, bytes.NewReader(content), Backup{})
	must(t, err)
}

func TestLocks(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		ctx, access := t.Context(), stores.Directory(t)
		r := open(t, access, Options{Program: program, LockWait: time.Millisecond})
		// A backup holds a lock while it waits for its input.
		other := exec.Command(program, slices.Concat(r.flags, []string{"backup", "--stdin"})...)
		other.Env = r.env
		in, err := other.StdinPipe()
		must(t, errors.Join(err, other.Start()))
		kill := sync.OnceFunc(func() { other.Process.Kill(); other.Wait() })
		defer kill()
		r.noteRun(command{}, note{pid: other.Process.Pid})
		_, err = in.Write(random(1 << 20))
		must(t, err)
		fails(t, r.Prune(ctx), ErrLocked, "pid")
		kill()
		must(t, r.Prune(ctx))
	})
}

func TestIncomplete(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		ctx, r := t.Context(), open(t, stores.Directory(t), Options{Program: program})
		dir := dataDir(t, random(6<<20))
		saved, err := r.BackupDir(ctx, dir, Backup{})
		must(t, err)
		fails(t, r.Restore(ctx, saved.ID, stores.Mount(t, "ext4", 4<<20), Restore{}), ErrFailed, "no space left")

		// Even root cannot open a path that is longer than PATH_MAX.
		root, err := os.OpenRoot(dir)
		must(t, err)
		defer root.Close()
		must(t, root.MkdirAll(strings.Repeat(strings.Repeat("d", 250)+"/", 17), 0o755))
		_, err = r.BackupDir(ctx, dir, Backup{})
		fails(t, err, ErrIncomplete, "ddd")

		packs, _ := filepath.Glob(r.access.Repository + "/data/*/*")
		for _, pack := range packs {
			if content, _ := os.ReadFile(pack); len(content) > 100<<10 {
				content[100]++
				must(t, os.WriteFile(pack, content, 0o600))
			}
		}
		fails(t, r.Restore(ctx, saved.ID, t.TempDir(), Restore{}), ErrFailed, "")
	})
}
