package docker

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

func TestGuardedVolumeKeepsItsFiles(t *testing.T) {
	t.Parallel()
	need.Root(t)
	e, ctx := newEngine(t), t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	name, content := newVolume(t, e)
	top, file := filepath.Dir(content), filepath.Join(content, "rows")
	must(unix.Mount("mirror", top, "tmpfs", 0, "size=1m")) // where a mirror is mounted
	t.Cleanup(func() { _ = unix.Unmount(top, unix.MNT_DETACH) })
	must(os.Mkdir(content, 0o755))
	must(os.WriteFile(file, []byte("rows"), 0o600))
	guard := e.cfg.guard(name, e.sandboxImage).Name
	cleanUp := func() {
		t.Helper()
		_, err := e.cli().ContainerPrune(ctx, client.ContainerPruneOptions{Filters: e.cfg.filter()})
		must(err)
		if _, err := e.cli().VolumeRemove(ctx, name, client.VolumeRemoveOptions{Force: true}); !cerrdefs.IsConflict(err) {
			t.Errorf("docker volume rm --force: got %v, want a refusal", err)
		}
		if _, err := os.Stat(file); err != nil {
			t.Fatal(err)
		}
	}

	must(e.GuardVolumes(ctx, []string{name, name + "-missing"}))
	cleanUp()
	unused, err := e.cli().VolumeList(ctx, client.VolumeListOptions{Filters: e.cfg.filter().Add("dangling", "true")})
	if err != nil || len(unused.Items) > 0 {
		t.Errorf("docker volume prune would remove %v: %v", unused.Items, err)
	}
	_, err = e.VolumePath(ctx, name+"-missing")
	wantError(t, err, api.CodeNotFound, name)
	if users, err := e.VolumeUsers(ctx, []string{name}); err != nil || len(users) > 0 {
		t.Errorf("the volume has the users %v: %v", users, err)
	}
	if tasks, err := e.Tasks(ctx); err != nil || len(tasks) > 0 {
		t.Errorf("the node has the tasks %v: %v", tasks, err)
	}

	_, err = e.cli().ContainerStop(ctx, guard, client.ContainerStopOptions{}) // as a restart of the engine does
	must(err)
	must(e.GuardVolumes(ctx, []string{name}))
	cleanUp()

	// The kernel tells the watchers of a file system when its last mount has gone.
	watch, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	must(err)
	events := os.NewFile(uintptr(watch), "inotify")
	defer events.Close()
	_, err = unix.InotifyAddWatch(watch, top, unix.IN_UNMOUNT)
	must(err)
	must(unix.Unmount(top, unix.MNT_DETACH))
	must(events.SetReadDeadline(time.Now().Add(patience)))
	if _, err := events.Read(make([]byte, 1024)); err != nil {
		t.Errorf("the guard keeps the file system mounted: %v", err)
	}

	must(e.GuardVolumes(ctx, nil))
	if left, err := e.list(ctx); err != nil || len(left) > 0 {
		t.Errorf("these containers are left: %v, %v", left, err)
	}
	must(e.GuardVolumes(ctx, []string{name}))
	must(e.RemoveVolume(ctx, name))
}
