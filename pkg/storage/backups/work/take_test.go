package work

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/stores"
)

// oddFiles fills a directory with everything that a backup promises to keep.
func oddFiles(dir string) error {
	netBind := []byte{1, 0, 0, 2, 0, 4, 19: 0} // a file capability
	return errors.Join(
		os.MkdirAll(dir+"/sub/empty", 0o1777),
		os.WriteFile(dir+"/-\xff\n\"\\x *é", []byte("name"), 0o000),
		os.WriteFile(dir+"/program", []byte("program"), 0o755), os.Chown(dir+"/program", 999, 70000), unix.Chmod(dir+"/program", 0o6750),
		unix.Setxattr(dir+"/program", "security.capability", netBind, 0), unix.Setxattr(dir+"/program", "user.bytes", []byte{0xff, 0}, 0),
		os.Link(dir+"/program", dir+"/sub/link"), os.Symlink("/nowhere", dir+"/symlink"), os.Lchown(dir+"/symlink", 7, 8),
		os.WriteFile(dir+"/holes", []byte("start"), 0o600), os.Truncate(dir+"/holes", 16<<20),
		unix.Mkfifo(dir+"/fifo", 0o640),
		os.Chown(dir, 999, 998), unix.Chmod(dir, 0o2750), unix.Setxattr(dir, "user.top", []byte("top"), 0),
	)
}

// describeFiles returns a line for each file of a directory.
func describeFiles(t *testing.T, dir string) (lines []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var s unix.Stat_t
		if err := errors.Join(err, unix.Lstat(path, &s)); err != nil {
			return err
		}
		target, _ := os.Readlink(path)
		line := fmt.Sprintf("%q %o %d:%d %d %q", strings.TrimPrefix(path, dir), s.Mode, s.Uid, s.Gid, s.Mtim.Nano(), target)
		if entry.Type().IsRegular() {
			content, _ := os.ReadFile(path)
			line += fmt.Sprintf(" %d %x", s.Nlink, sha256.Sum256(content))
		}
		for _, name := range []string{"security.capability", "user.bytes", "user.top"} {
			value := make([]byte, 100)
			if n, err := unix.Lgetxattr(path, name, value); err == nil {
				line += fmt.Sprintf(" %s=%x", name, value[:n])
			}
		}
		lines = append(lines, line)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

func TestBackupKeepsFiles(t *testing.T) {
	stores.EachRestic(t, func(t *testing.T, program string) {
		t.Setenv("PATH", filepath.Dir(program)+":"+os.Getenv("PATH"))
		n := newBackupNode(t, stores.Mount(t, "ext4", 128<<20))
		dir := n.volume("odd", 100)
		n.must(errors.Join(oddFiles(dir), os.MkdirAll(n.path("empty"), 0o700)))
		n.must(errors.Join(os.WriteFile(n.volume("lossy", 1)+"/file", nil, 0o600), unix.Setxattr(n.path("lossy")+"/file", "user.\xff", nil, 0)))
		before := time.Now()
		last, err := n.tryTake(api.TakeVolume{Name: "odd", Slot: 2}, api.TakeVolume{Name: "empty"}, api.TakeVolume{Name: "lossy"})
		n.must(err)
		if len(last.Warnings) != 1 || !strings.Contains(last.Warnings[0], "volume lossy: ") {
			t.Errorf("warnings: %q", last.Warnings)
		}
		repo, err := restic.Open(n.store, restic.Options{})
		n.must(err)
		defer repo.Close()
		snapshots, err := repo.Snapshots(t.Context())
		n.must(err)
		for _, b := range last.Backups {
			at := slices.IndexFunc(snapshots, func(sn restic.Snapshot) bool { return sn.ID == b.ID })
			if want := b.Volume != "odd"; b.VolumeEmpty != want || snapshots[at].Tags.Empty != want {
				t.Errorf("got %+v with the tags %+v", b, snapshots[at].Tags)
			}
		}
		b := last.Backups[0]
		want := api.VolumeBackup{ID: b.ID, Volume: "odd", Store: "test", Node: "n1", Slot: 2, Set: "s", At: last.Backups[1].At, Bytes: b.Bytes, DiskBytes: b.DiskBytes, Added: b.Added}
		if b != want || len(b.ID) != 64 || b.At.Before(before) || b.Bytes < 16<<20 || b.DiskBytes == 0 || b.DiskBytes > 1<<20 || n.pauses > 0 {
			t.Errorf("got %+v after %d pauses", b, n.pauses)
		}
		for _, b := range []api.VolumeBackup{last.Backups[1], b} {
			if diff := cmp.Diff(describeFiles(t, n.path(b.Volume)), describeFiles(t, n.staged(b))); diff != "" {
				t.Error(diff)
			}
		}
		version, err := restic.Installed(t.Context(), "")
		var holes unix.Stat_t
		n.must(errors.Join(err, unix.Stat(n.path(testScratch)+"/holes", &holes)))
		if sparse := holes.Blocks*512 < holes.Size/2; sparse != version.RestoresHoles() {
			t.Errorf("restic %s restored %d blocks", version, holes.Blocks)
		}
	})
}

func TestBackupOfQuietVolume(t *testing.T) {
	t.Parallel()
	n := newBackupNode(t, stores.Mount(t, "ext4", 256<<20))
	n.hasWriter = true
	dir := n.volume("v", 1<<20)
	for i := range 19 {
		n.must(os.Rename(dir+"/file", fmt.Sprint(dir, "/", i)))
		n.volume("v", 1<<20)
	}
	first := n.take(api.TakeVolume{Name: "v"})[0]
	more, err := os.ReadFile(n.volume("more", 200<<10) + "/file")
	n.must(err)
	file, err := os.OpenFile(dir+"/file", os.O_WRONLY|os.O_APPEND, 0)
	n.must(err)
	_, err = file.Write(more)
	n.must(errors.Join(err, file.Close()))
	second := n.take(api.TakeVolume{Name: "v", Parent: first.ID})[0]
	if first.Added < 20<<20 || second.Added < 200<<10 || second.Added > first.Added/10 || n.pauses > 0 {
		t.Errorf("added %d and %d bytes, with %d pauses", first.Added, second.Added, n.pauses)
	}
	if diff := cmp.Diff([]string{first.ID, second.ID}, n.tagged()); diff != "" {
		t.Error(diff)
	}
}

// mapped maps the start of a volume's file.
func (n *backupNode) mapped(volume string) []byte {
	file, err := os.OpenFile(n.volume(volume, 1<<20)+"/file", os.O_RDWR, 0)
	n.must(err)
	defer file.Close()
	page, err := unix.Mmap(int(file.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	n.must(err)
	n.t.Cleanup(func() { unix.Munmap(page) })
	return page
}

// counterIn returns the number at the start of a backup's file.
func (n *backupNode) counterIn(b api.VolumeBackup) uint64 {
	content, err := os.ReadFile(n.staged(b) + "/file")
	n.must(err)
	return binary.BigEndian.Uint64(content)
}

// A write through mmap to a dirty page changes no time of the file.
func TestBackupOfMappedFiles(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		system string
		size   int64
		clones bool
	}{{"ext4", 64 << 20, false}, {"xfs", 320 << 20, true}, {"btrfs", 256 << 20, true}} {
		t.Run(c.system, func(t *testing.T) {
			t.Parallel()
			n := newBackupNode(t, stores.Mount(t, c.system, c.size))
			a, b := n.mapped("a"), n.mapped("b")
			n.must(os.MkdirAll(filepath.Join(n.root, "a/orch-clone/_data/left"), 0o755))
			var counter, atPause uint64
			var cloning bool
			n.write(func() {
				counter++
				binary.BigEndian.PutUint64(a, counter)
				binary.BigEndian.PutUint64(b, counter)
			})
			n.onPause = func() {
				_, err := os.Stat(filepath.Join(n.root, "a/orch-clone"))
				atPause, cloning = counter, err == nil
			}
			for _, backup := range n.take(api.TakeVolume{Name: "a"}, api.TakeVolume{Name: "b"}) {
				if got := n.counterIn(backup); got != atPause || backup.Pause == 0 {
					t.Errorf("%s has %d, but had %d in the pause of %v", backup.Volume, got, atPause, backup.Pause)
				}
				n.onlyData(backup.Volume)
			}
			if n.pauses != 1 || cloning != c.clones || len(n.tagged()) != 2 {
				t.Errorf("%d pauses, cloning %v, snapshots %v", n.pauses, cloning, n.tagged())
			}
		})
	}
}

// The last write before a backup goes to a page that has been dirty since the previous backup read it.
func TestBackupDoesNotTrustParent(t *testing.T) {
	t.Parallel()
	n := newBackupNode(t, stores.Mount(t, "ext4", 64<<20))
	page, writes := n.mapped("v"), true
	n.write(func() {
		if writes {
			page[7]++
		}
	})
	n.onPause = func() { writes = false }
	first := n.take(api.TakeVolume{Name: "v"})[0]
	binary.BigEndian.PutUint64(page, 4711)
	if got := n.counterIn(n.take(api.TakeVolume{Name: "v", Parent: first.ID})[0]); got != 4711 {
		t.Errorf("the second backup has %d", got)
	}
}

// btrfs cannot clone a file without copy on write into an ordinary directory.
func TestBackupAfterFailedClone(t *testing.T) {
	t.Parallel()
	n := newBackupNode(t, stores.Mount(t, "btrfs", 256<<20))
	n.must(os.MkdirAll(n.path("v"), 0o755))
	dir, err := os.Open(n.path("v"))
	n.must(err)
	const noCopyOnWrite = 0x00800000
	n.must(errors.Join(unix.IoctlSetPointerInt(int(dir.Fd()), unix.FS_IOC_SETFLAGS, noCopyOnWrite), dir.Close()))
	page := n.mapped("v")
	var atPause uint64
	n.write(func() { page[7]++ })
	n.onPause = func() { atPause = binary.BigEndian.Uint64(page) }
	if got := n.counterIn(n.take(api.TakeVolume{Name: "v"})[0]); got != atPause || n.pauses != 2 {
		t.Errorf("got %d, want %d, after %d pauses", got, atPause, n.pauses)
	}
	n.onlyData("v")
}

func TestBackupWhenWriterStarts(t *testing.T) {
	t.Parallel()
	n := newBackupNode(t, stores.Mount(t, "ext4", 64<<20))
	file := n.volume("v", 100) + "/file"
	once := sync.OnceFunc(func() { os.WriteFile(file, make([]byte, 8), 0o644) })
	taking := &taking{Worker: n.worker, request: &api.TakeRequest{Volumes: []api.TakeVolume{{Name: "v", Store: n.store}}}, report: func(api.Progress) { once() }}
	backups, err := taking.all(t.Context())
	n.must(err)
	if tagged := n.tagged(); n.pauses != 1 || n.counterIn(backups[0]) != 0 || !slices.Equal(tagged, []string{backups[0].ID}) {
		t.Errorf("%d pauses, snapshots %v", n.pauses, tagged)
	}
}

func TestBackupAfterBrokenPause(t *testing.T) {
	t.Parallel()
	n := newBackupNode(t, stores.Mount(t, "ext4", 64<<20))
	page := n.mapped("v")
	n.write(func() { page[0]++ })
	n.resumeErr = errors.New("a task has started")
	last, err := n.tryTake(api.TakeVolume{Name: "v"})
	n.fails(err, "a task has started")
	if tagged := n.tagged(); len(last.Backups)+len(tagged) > 0 {
		t.Errorf("backups %v, snapshots %v", last.Backups, tagged)
	}
}

func TestBackupWithALoginThatCannotDelete(t *testing.T) {
	t.Parallel()
	n, servers := newBackupNode(t, stores.Mount(t, "ext4", 64<<20)), stores.StartREST(t, stores.Place{})
	stores.Fill(t, filepath.Join(servers.Dir, "one"))
	n.store.StoreLocation, n.store.AppendOnly = servers.AppendOnly.Location("one"), true
	page := n.mapped("v")
	n.write(func() { page[0]++ })
	n.resumeErr = errors.New("a task has started")
	last, err := n.tryTake(api.TakeVolume{Name: "v"})
	n.fails(err, "a task has started")
	if tagged := n.tagged(); len(last.Torn) != 1 || len(tagged) != 1 || !strings.HasPrefix(tagged[0], last.Torn[0]) {
		t.Errorf("torn %v, snapshots %v", last.Torn, tagged)
	}
	n.resumeErr = nil
	n.staged(n.take(api.TakeVolume{Name: "v"})[0])

	dump := n.take(api.TakeVolume{Name: "v", Dump: shellDump("echo rows", "")})[0]
	load := &api.LoadDumpRequest{Store: n.store, Backup: dump, Dump: *shellDump("", "grep -q rows")}
	n.must(n.worker.loadDump(t.Context(), load, func(*api.Progress) error { return nil }))

	// Version 0.5 ignores the mark, and tries to delete the snapshot of a disturbed pause.
	n.store.AppendOnly, n.pauses = false, 0
	n.onPause = func() {
		if n.resumeErr = nil; n.pauses == 1 {
			n.resumeErr = api.Errorf(api.CodeConflict, "a job has started")
		}
	}
	n.staged(n.take(api.TakeVolume{Name: "v"})[0])
}

func TestBackupRepeatsADisturbedPause(t *testing.T) {
	t.Parallel()
	n := newBackupNode(t, stores.Mount(t, "ext4", 64<<20))
	page := n.mapped("v")
	n.write(func() { page[0]++ })
	n.onPause = func() {
		if n.resumeErr = nil; n.pauses == 1 {
			n.resumeErr = api.Errorf(api.CodeConflict, "a job has started")
		}
	}
	last, err := n.tryTake(api.TakeVolume{Name: "v"})
	n.must(err)
	if tagged := n.tagged(); n.pauses != 2 || !slices.Equal(tagged, []string{last.Backups[0].ID}) {
		t.Errorf("%d pauses, snapshots %v", n.pauses, tagged)
	}
}

func TestBackupWhenStoreHangsInPause(t *testing.T) {
	need.Quiet(t)
	n, server := newBackupNode(t, stores.Mount(t, "ext4", 64<<20)), stores.StartS3(t, stores.Place{})
	n.store, n.worker.patience = server.Repository("a"), 9*time.Second
	page := n.mapped("v")
	n.write(func() { page[0]++ })
	n.onPause = server.Hang
	_, err := n.tryTake(api.TakeVolume{Name: "v"})
	n.fails(err, "no response for 3s", "A dump needs no pause")
	n.running.Lock() // the pause has ended
	defer n.running.Unlock()
}

func TestStageRefusals(t *testing.T) {
	t.Parallel()
	n := newBackupNode(t, stores.Mount(t, "ext4", 64<<20))
	n.volume("v", 100)
	files := n.take(api.TakeVolume{Name: "v"})[0]
	dump := n.take(api.TakeVolume{Name: "v", Dump: shellDump("echo dump", "")})[0]
	if left, err := os.ReadDir(n.staged(dump)); err != nil || len(left) > 0 {
		t.Errorf("the scratch volume of a dump has %v, %v", left, err)
	}
	gone, large := files, files
	gone.ID, large.DiskBytes, dump.Dump = strings.Repeat("a", 64), 1<<30, ""
	for part, b := range map[string]api.VolumeBackup{"does not have the snapshot": gone, "not enough space": large, "has no directory /_data": dump} {
		n.fails(n.tryStage(b), part)
		if _, err := os.Stat(filepath.Join(n.root, testScratch)); err == nil {
			t.Errorf("%s: the scratch volume remains", part)
		}
	}
	n.fails(n.worker.stageBackup(t.Context(), &api.StageRequest{Scratch: "v", Store: n.store, Backup: files}, nil), "no scratch volume")
	n.onlyData("v")

	_, err := n.worker.checkStore(t.Context(), &n.store)
	n.must(err)
	n.store.Password = "wrong"
	_, err = n.worker.checkStore(t.Context(), &n.store)
	n.fails(err, "the key does not open")
}

func shellDump(dump, load string) *api.Dump {
	return &api.Dump{Kind: api.DumpCustom, Command: []string{"sh", "-c", dump}, Load: []string{"sh", "-c", load}}
}

func TestFailedDumpsAreNoBackups(t *testing.T) {
	t.Parallel()
	n := newBackupNode(t, t.TempDir())
	n.volume("v", 1<<20)
	for script, want := range map[string][]string{
		"cat v/_data/file; seq 9999 >&2; echo no table >&2; exit 2": {"exit code 2", `9999\nno table`},
		"cat v/_data/file; exit 99":                                 {"did not finish", "the connection broke"},
		"true":                                                      {"is empty"},
	} {
		_, err := n.tryTake(api.TakeVolume{Name: "v", Dump: shellDump(script, "")})
		n.fails(err, want...)
	}
	if tagged := n.tagged(); len(tagged) > 0 {
		t.Errorf("snapshots %v", tagged)
	}
}

func TestLoadDump(t *testing.T) {
	t.Parallel()
	n := newBackupNode(t, t.TempDir())
	content, err := os.ReadFile(n.volume("v", 2<<20) + "/file")
	n.must(err)
	b := n.take(api.TakeVolume{Name: "v", Dump: shellDump("cat v/_data/file", "")})[0]
	if b.Dump != api.DumpCustom || b.Bytes != 2<<20 || b.Digest != fmt.Sprintf("%x", sha256.Sum256(content)) || n.pauses > 0 {
		t.Errorf("got %+v", b)
	}
	load := func(b api.VolumeBackup, script string) error {
		return n.worker.loadDump(t.Context(), &api.LoadDumpRequest{Store: n.store, Backup: b, Dump: *shellDump("", script)}, func(*api.Progress) error { return nil })
	}
	n.must(load(b, "cmp - v/_data/file"))
	n.fails(load(b, "echo syntax >&2; exit 1"), "exit code 1", "syntax")
	n.fails(load(b, "true"), "before it had read the whole dump")

	// The command must not see the end of a bad dump.
	other, gone := b, b
	other.Digest, gone.ID = "00", strings.Repeat("a", 64)
	n.fails(load(other, "cat >/dev/null && : >ended"), "differs")
	n.fails(load(gone, "cat >/dev/null && : >ended"), "does not have the snapshot")
	if _, err := os.Stat(n.root + "/ended"); err == nil {
		t.Error("the command has seen the end of its input")
	}
}
