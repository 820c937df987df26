package blockdev

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/tests/need"
)

// startWaiting starts a command whose last argument is a script for sh. The shell stays until the test ends.
func startWaiting(t *testing.T, args ...string) (pid int) {
	t.Helper()
	args[len(args)-1] += " && echo && read -r line"
	cmd := exec.Command(args[0], args[1:]...)
	_, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	if !bufio.NewScanner(out).Scan() {
		t.Fatalf("%q has failed", args)
	}
	return cmd.Process.Pid
}

// The tests' namespaces are slaves, so they keep no shared mounts of other tests. mount makes one mount private.
var inNamespace = []string{"unshare", "--mount", "--propagation", "slave", "sh", "-c"}

func TestDetachRemovesCopiesAndKeepsFiles(t *testing.T) {
	need.Root(t)
	need.Program(t, "unshare")
	dir := filepath.Join(t.TempDir(), "volume")
	err := errors.Join(os.Mkdir(dir, 0o701), os.Chown(dir, 7, 8), os.WriteFile(dir+"/stamp", []byte("kept"), 0o600), unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	pid := startWaiting(t, append(inNamespace, "mount --make-private "+dir)...)
	if err := detach(dir); err != nil {
		t.Fatal(err)
	}
	if mounts, err := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", pid)); err != nil || strings.Contains(string(mounts), filepath.Dir(dir)) {
		t.Errorf("the other namespace still has the mount: %v", err)
	}
	var stat unix.Stat_t
	stamp, err := os.ReadFile(dir + "/stamp")
	if err := errors.Join(err, unix.Stat(dir, &stat)); err != nil || string(stamp) != "kept" || stat.Mode&0o7777 != 0o701 || stat.Uid != 7 || stat.Gid != 8 {
		t.Errorf("the directory has the stamp %q, the mode %o and the owner %d:%d: %v", stamp, stat.Mode, stat.Uid, stat.Gid, err)
	}
	if beside, _ := os.ReadDir(filepath.Dir(dir)); len(beside) != 1 {
		t.Errorf("its parent has %v", beside)
	}
}

func TestFindHolders(t *testing.T) {
	need.Root(t)
	need.Program(t, "unshare")
	need.Program(t, "mkfs.xfs")
	image, dir, elsewhere := filepath.Join(t.TempDir(), "image"), t.TempDir(), t.TempDir()
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, 320<<20), exec.Command("mkfs.xfs", "-q", "-s", "size=4096", image).Run()); err != nil {
		t.Fatal(err)
	}
	device, err := attachLoop(image, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	if err := mountXFS(device.Name(), dir, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	file, err := os.Create(dir + "/mapped")
	if err != nil {
		t.Fatal(err)
	}
	page, err := unix.Mmap(int(file.Fd()), 0, blockSize, unix.PROT_READ, unix.MAP_SHARED)
	if err := errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(page) }()
	self, _ := os.ReadFile("/proc/self/comm")
	want := map[int]Holder{}
	for _, h := range []Holder{
		{PID: os.Getpid(), Program: strings.TrimSpace(string(self))},
		{PID: startWaiting(t, "sh", "-c", "cd "+dir), Program: "sh"},
		{PID: startWaiting(t, "sh", "-c", "exec 3>"+dir+"/open"), Program: "sh"},
		{PID: startWaiting(t, append(inNamespace, "mount --bind "+dir+" "+elsewhere)...), Program: "sh", ByMount: true},
	} {
		want[h.PID] = h
	}
	startWaiting(t, append(inNamespace, "mount --make-private "+dir)...) // only a copy
	if err := detach(dir); err != nil {
		t.Fatal(err)
	}
	got := map[int]Holder{}
	for _, h := range findHolders(t.Context(), device.Name()) {
		got[h.PID] = h
	}
	if diff := cmp.Diff(want, got); diff != "" || !hasFileSystem(device.Name()) {
		t.Errorf("want a file system with these holders:\n%s", diff)
	}
}
