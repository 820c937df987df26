package tree

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/oddtree"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// mounted returns the top directory of a new file system.
func mounted(t *testing.T, kind string) string {
	need.Root(t)
	image, dir := t.TempDir()+"/image", t.TempDir()
	if kind == "tmpfs" {
		must(t, unix.Mount("test", dir, kind, 0, "size=40m"))
	} else {
		need.Program(t, "mkfs."+kind)
		must(t, os.WriteFile(image, nil, 0o600), os.Truncate(image, 320<<20), exec.Command("mkfs."+kind, "-q", image).Run())
		if out, err := exec.Command("mount", "-o", "loop", image, dir).CombinedOutput(); strings.Contains(string(out), "unknown filesystem type") {
			t.Skipf("the kernel has no %s", kind)
		} else if err != nil {
			t.Fatalf("cannot mount %s: %s", kind, out)
		}
	}
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}

func describe(t *testing.T, dir string) map[string]string {
	t.Helper()
	lines, err := oddtree.Describe(dir)
	must(t, err)
	return lines
}

func ctime(t *testing.T, path string) unix.Timespec {
	var stat unix.Stat_t
	must(t, unix.Lstat(path, &stat))
	return stat.Ctim
}

func TestFileSystems(t *testing.T) {
	for kind, clones := range map[string]bool{"ext4": false, "xfs": true, "btrfs": true} {
		t.Run(kind, func(t *testing.T) {
			top := mounted(t, kind)
			dir := top + "/data"
			must(t, os.Mkdir(dir, 0o755), oddtree.Make(dir))
			checkChanges(t, dir)
			err := Clone(t.Context(), dir, top+"/clone")
			if CanClone(dir) != clones || (err == nil) != clones {
				t.Fatalf("CanClone is %v, and Clone returns %v", CanClone(dir), err)
			}
			if diff := cmp.Diff(describe(t, dir), describe(t, top+"/clone")); clones && diff != "" {
				t.Errorf("the clone differs:\n%s", diff)
			}
			must(t, CheckSwap(dir, top+"/clone"), Swap(dir, top+"/clone"))
		})
	}
}

func checkChanges(t *testing.T, dir string) {
	f, err := os.OpenFile(dir+"/shared/deep/file", os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	mapped, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(mapped)
	mapped[0]++

	since, err := Flush(dir)
	must(t, err)
	CanClone(dir)
	if changed, err := Changed(t.Context(), dir, since); changed || err != nil {
		t.Errorf("without a write: %v, %v", changed, err)
	}
	mapped[0]++
	if changed, err := Changed(t.Context(), dir, since); !changed || err != nil {
		t.Errorf("after a write through mmap: %v, %v", changed, err)
	}

	must(t, unix.Chmod(dir+"/setuid", 0o4755), unix.Chmod(dir+"/capable", 0o755))
	before := describe(t, dir)
	wantMarked := map[string]bool{"shared/deep/file": true, "setuid": true, "capable": true}
	ctimes := map[string]unix.Timespec{}
	for name := range before {
		ctimes[name] = ctime(t, dir+"/"+name)
	}
	if trusted, err := MarkChanged(t.Context(), dir, since); !trusted || err != nil {
		t.Errorf("MarkChanged: %v, %v", trusted, err)
	}
	for name, old := range ctimes {
		if marked := ctime(t, dir+"/"+name) != old; marked != wantMarked[name] {
			t.Errorf("%q is marked: %v", name, marked)
		}
	}
	if diff := cmp.Diff(before, describe(t, dir)); diff != "" {
		t.Errorf("MarkChanged changed more than ctimes:\n%s", diff)
	}
}

func TestOtherFileSystemsAreNotTrusted(t *testing.T) {
	dir := mounted(t, "tmpfs")
	since, err := Flush(dir)
	changed, changedErr := Changed(t.Context(), dir, since)
	trusted, markErr := MarkChanged(t.Context(), dir, since)
	must(t, err, changedErr, markErr)
	if !changed || trusted {
		t.Errorf("changed: %v, trusted: %v", changed, trusted)
	}
}

func TestUsageAndRoom(t *testing.T) {
	dir, outside := mounted(t, "tmpfs"), t.TempDir()
	must(t, os.WriteFile(dir+"/file", make([]byte, 1<<20), 0o600), os.Link(dir+"/file", dir+"/b"), os.Link(dir+"/file", dir+"/c"),
		os.WriteFile(dir+"/hole", nil, 0o600), os.Truncate(dir+"/hole", 1<<30), unix.Mkfifo(dir+"/fifo", 0o600),
		os.WriteFile(outside+"/file", make([]byte, 1<<20), 0o600), os.Symlink(outside, dir+"/link"))
	used, usageErr := Usage(t.Context(), dir)
	free, freeErr := Free(dir)
	must(t, usageErr, freeErr, CheckRoom(dir, 37<<20))
	if used != 1<<20 || free != 39<<20 {
		t.Errorf("%d bytes used, %d free", used, free)
	}
	err := CheckRoom(dir, 38<<20)
	if api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), "needs 38MiB, 39MiB are free, and 2MiB must stay free") {
		t.Errorf("got %v", err)
	}
}

func TestWalkSkipsADirectoryThatIsReplaced(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	replace := map[string]func(string) error{
		"link": func(path string) error { return os.Symlink(outside, path) },
		"fifo": func(path string) error { return unix.Mkfifo(path, 0o600) },
		"gone": func(string) error { return nil },
	}
	for name := range replace {
		must(t, os.Mkdir(dir+"/"+name, 0o755))
	}
	must(t, os.WriteFile(outside+"/private", nil, 0o600))
	must(t, walk(t.Context(), dir, func(e *entry) error {
		if e.name == "private" {
			t.Errorf("the walk reached %s", e.path())
		} else if e.parent != nil && e.is(unix.S_IFDIR) {
			must(t, os.Remove(dir+"/"+e.name), replace[e.name](dir+"/"+e.name))
		}
		return nil
	}))
}

func TestJailShowsOnlyTheTree(t *testing.T) {
	need.Root(t)
	dir, outside := t.TempDir(), t.TempDir()
	must(t, os.WriteFile(outside+"/private", nil, 0o600), os.Symlink(outside, dir+"/link"), os.WriteFile(dir+"/file", nil, 0o600),
		unix.Mknod(dir+"/null", unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))))
	for _, test := range []struct {
		script          string
		writable, works bool
	}{
		{"cat /volume/file", false, true},
		{"touch /volume/file", false, false},
		{"touch /volume/file", true, true},
		{"cat /volume/link/private", true, false},
		{"touch /volume/link/new", true, false},
		{"cat /volume/null", true, false},
		{"touch /volume/../new", true, false},
		{"test -w /usr", true, false},
	} {
		if err := runJailed(command(t.Context(), "sh", "-c", test.script), dir, test.writable, levelOf(false)); (err == nil) != test.works {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

// A mirror changes its node only after its last mount has gone, also during a move of another volume.
func TestJailHoldsNoOtherMount(t *testing.T) {
	for name, propagation := range map[string]uintptr{"shared": unix.MS_SHARED, "private": unix.MS_PRIVATE} {
		t.Run(name, func(t *testing.T) {
			parent := mounted(t, "tmpfs")
			other := parent + "/other"
			must(t, unix.Mount("", parent, "", propagation, ""), os.Mkdir(other, 0o755), unix.Mount("test", other, "tmpfs", 0, "size=1m"))
			watch, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
			must(t, err)
			unmounts := os.NewFile(uintptr(watch), "inotify")
			defer unmounts.Close()
			_, err = unix.InotifyAddWatch(watch, other, unix.IN_UNMOUNT)
			must(t, err)

			output, input, err := os.Pipe()
			must(t, err, output.SetReadDeadline(time.Now().Add(time.Minute)))
			defer output.Close()
			defer input.Close()
			cmd, dir, ended := command(t.Context(), "sh", "-c", "echo started; sleep 600"), t.TempDir(), make(chan error)
			cmd.Stdout = input
			go func() { ended <- runJailed(cmd, dir, false, levelOf(false)) }()
			t.Cleanup(func() { <-ended })
			_, err = output.Read(make([]byte, 1))
			must(t, err, unix.Unmount(other, unix.MNT_DETACH), unmounts.SetReadDeadline(time.Now().Add(20*time.Second)))
			if _, err := unmounts.Read(make([]byte, 1024)); err != nil {
				t.Errorf("the file system is still mounted: %v", err)
			}
		})
	}
}

func TestSuspectsOutsideTheTreeAreIgnored(t *testing.T) {
	top := t.TempDir()
	must(t, os.Mkdir(top+"/dir", 0o755), os.WriteFile(top+"/file", nil, 0o600), os.Symlink(top, top+"/dir/link"), os.Chtimes(top+"/file", time.Time{}, time.Unix(1, 0)))
	before := describe(t, top)
	must(t, eachPath(top+"/dir", bufio.NewReader(bytes.NewBufferString("../file\x00link/file\x00"+top+"/file\x00\x00")), distrust))
	if diff := cmp.Diff(before, describe(t, top)); diff != "" {
		t.Error(diff)
	}
}

func TestJailedProgramsEndWithTheDaemon(t *testing.T) {
	need.Root(t)
	if dir := os.Getenv("TREE_TEST_DAEMON"); dir != "" {
		cmd := command(context.Background(), "sh", "-c", "sleep 600 & echo started; wait")
		cmd.Stdout = os.Stdout
		fmt.Println(runJailed(cmd, dir, false, levelOf(false)))
		return
	}
	output, input, err := os.Pipe()
	must(t, err, output.SetReadDeadline(time.Now().Add(time.Minute)))
	defer output.Close()
	daemon := exec.CommandContext(t.Context(), os.Args[0], "-test.run", t.Name())
	daemon.Env, daemon.Stdout = append(os.Environ(), "TREE_TEST_DAEMON="+t.TempDir()), input
	must(t, daemon.Start(), input.Close())
	defer daemon.Wait()
	lines := bufio.NewScanner(output)
	lines.Scan()
	must(t, daemon.Process.Kill())
	// The pipe ends when no process has it any more.
	if first := lines.Text(); first != "started" || lines.Scan() || lines.Err() != nil {
		t.Errorf("read %q, then %q, %v", first, lines.Text(), lines.Err())
	}
}
