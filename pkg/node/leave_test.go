package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/tests/need"
)

// A manager that is killed while it removes its state is a new node after the next start, also if
// its identity was encrypted with keys that are gone already.
func TestKilledWhileLeaving(t *testing.T) {
	need.Root(t)
	dir := t.TempDir()
	n, _ := founded(t, dir)
	if _, err := n.id.Unlock(nil); err != nil {
		t.Fatal(err)
	}
	if _, err := n.id.LockWith(seal.NewUnlockKey(rand.Reader)); err != nil {
		t.Fatal(err)
	}
	// A mount point cannot be removed: what comes after it is left as by a crash.
	if err := os.Mkdir(n.imageDir(), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", n.imageDir(), "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(n.imageDir(), unix.MNT_DETACH) }) // an error: it is not mounted any more
	if err := n.becomeNew(); err == nil {
		t.Error("a mount point was removed")
	}
	fresh := n.id.Get()
	again := testNode(t, dir)
	if id := again.id.Get(); id.Member() || id.Node != fresh.Node || !id.HasOldFiles {
		t.Errorf("after a restart it is %s, want %s: a member: %t, forgets: %t", id.Node, fresh.Node, id.Member(), id.HasOldFiles)
	}

	// The directory still cannot be removed. If the node joins a cluster now, the next start must
	// not remove the files of that one.
	again.finishLeaving()
	if next, _ := again.unenrolled("127.0.0.1"); next.HasOldFiles || !again.id.Get().HasOldFiles { // the address does not matter
		t.Error("the next cluster's files would be removed")
	}
	if err := unix.Unmount(n.imageDir(), 0); err != nil {
		t.Fatal(err)
	}
	again = testNode(t, dir)
	again.finishLeaving()
	if id := testNode(t, dir).id.Get(); id.Node != fresh.Node || id.HasOldFiles {
		t.Error("in the end it is another node, or still forgets")
	}
	for _, gone := range []string{n.id.RaftDir(), n.imageDir()} {
		if _, err := os.Stat(gone); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is still there: %v", gone, err)
		}
	}
}

// inNamespace runs a function in a new network namespace.
func inNamespace(t *testing.T, run func() error) {
	t.Helper()
	need.Root(t)
	ended := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		err := unix.Unshare(unix.CLONE_NEWNET)
		if err == nil {
			err = run()
		}
		ended <- err
	}()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// addTaskLink adds the interface of a task, orctask.
func addTaskLink(self identity.Self) error {
	for _, command := range [][]string{{"link", "add", "orctask", "type", "veth"}, {"link", "set", "orctask", "alias", "orch:" + ownerTag(self.ClusterID) + ":task"}} {
		if out, err := exec.Command("ip", command...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
	return nil
}

// A node whose address has changed can leave its cluster.
func TestLeaveWithoutTheAddress(t *testing.T) {
	need.Program(t, "ip")
	n := testNode(t, t.TempDir())
	self := identity.Self{Node: "n", ClusterID: api.NewID(rand.Reader), Pool: api.DefaultPool, Addr: netip.MustParseAddr("192.0.2.1")}
	inNamespace(t, func() error {
		if err := addTaskLink(self); err != nil {
			return err
		}
		if err := n.removeNetwork(t.Context(), self, false); err != nil {
			return err
		}
		if exec.Command("ip", "link", "show", "orctask").Run() == nil {
			return errors.New("a task's interface is left")
		}
		return nil
	})
}

// A daemon that is killed while it joins a cluster removes the cluster's interfaces at its next start.
func TestKilledWhileJoining(t *testing.T) {
	need.Program(t, "ip")
	dir := t.TempDir()
	self := identity.Self{Node: "n", ClusterID: api.NewID(rand.Reader), Pool: api.DefaultPool, Addr: netip.MustParseAddr("192.0.2.1")}
	if err := testNode(t, dir).id.Update(func(id *identity.Identity) { id.Attempt = &self }); err != nil {
		t.Fatal(err)
	}
	inNamespace(t, func() error {
		if err := addTaskLink(self); err != nil {
			return err
		}
		n := testNode(t, dir)
		n.undoJoin()
		if exec.Command("ip", "link", "show", "orctask").Run() == nil || n.id.Get().Attempt != nil {
			return fmt.Errorf("the interface is left, or the attempt: %+v", n.id.Get().Attempt)
		}
		return nil
	})
}
