package work

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/oddtree"
)

const pulled = api.ScratchPrefix + "data"

// move does the leader's part for the volume "data".
type move struct {
	t        *testing.T
	from, to *servingNode
	since    time.Time
}

func newMove(t *testing.T) *move {
	nodes := startNodes(t)
	return &move{t: t, from: nodes[0], to: nodes[1]}
}

func (m *move) grant(final bool) (*api.PullVolumeRequest, error) {
	g := api.VolumeGrant{Volume: "data", To: m.to.id, Token: rand.Text(), Final: final}
	if final {
		g.Since = m.since
	}
	granted, err := rpc.Do(m.t.Context(), m.from.leader, api.CallGrantVolume, &g)
	if err != nil {
		return nil, err
	}
	m.since = granted.At
	return &api.PullVolumeRequest{Scratch: pulled, From: m.from.id, Grant: g, Bytes: granted.Bytes}, nil
}

func (n *servingNode) pull(ctx context.Context, req *api.PullVolumeRequest) (last api.Progress, err error) {
	err = rpc.Follow(ctx, n.leader, api.CallPullVolume, req, func(p *api.Progress) error { last = *p; return nil })
	return last, err
}

func (m *move) pass(final bool) api.Progress {
	m.t.Helper()
	req, err := m.grant(final)
	succeed(m.t, err)
	last, err := m.to.pull(m.t.Context(), req)
	succeed(m.t, err)
	return last
}

func (m *move) finish() {
	m.t.Helper()
	m.pass(true)
	wantEqualTrees(m.t, m.from.dir("data"), m.to.dir(pulled))
}

func wantRefusal(t *testing.T, err error, code api.Code, text string) {
	t.Helper()
	if err == nil || api.CodeOf(err) != code || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v (%s), want a %s error with %q", err, api.CodeOf(err), code, text)
	}
}

func TestMoveKeepsEverything(t *testing.T) {
	m := newMove(t)
	dir := m.from.fill(t, "data")
	succeed(t, oddtree.Make(dir))
	if last := m.pass(false); last.Total == 0 || last.Done != last.Total {
		t.Errorf("the last progress is %+v", last)
	}
	wantEqualTrees(t, dir, m.to.dir(pulled))

	succeed(t,
		os.Remove(dir+"/shared/hard link"), os.WriteFile(dir+"/shared/hard link", []byte("now a file of its own"), 0o600),
		os.Link(dir+"/acl", dir+"/new link"),
		os.RemoveAll(dir+"/shared/deep"), os.Symlink("/usr", dir+"/shared/deep"),
		os.Remove(dir+"/absolute link"), os.MkdirAll(dir+"/absolute link/now a directory", 0o700),
		os.Remove(dir+"/line\nbreak"), os.Truncate(dir+"/"+oddtree.Sparse, 32<<20),
		unix.Removexattr(dir+"/attributes", "user.long"), unix.Removexattr(dir+"/shared", "system.posix_acl_default"),
		os.WriteFile(dir+"/capable", []byte("new"), 0), os.Chown(dir, 5, 6), os.Chmod(dir, 0o700))
	m.finish()
	m.finish() // a new leader repeats it

	install := &api.InstallRequest{Volumes: []api.Install{{Volume: "data", Staged: pulled, Kept: "data_before"}}}
	_, err := rpc.Do(t.Context(), m.to.leader, api.CallInstallVolumes, install)
	succeed(t, err)
	wantEqualTrees(t, dir, m.to.dir("data"))
}

// SELinux labels every new file, and lets nobody remove a label. Without SELinux, root can set and remove one.
func TestMoveLeavesLabels(t *testing.T) {
	const name, label = "security.selinux", "system_u:object_r:container_file_t:s0\x00"
	m := newMove(t)
	from, to := m.from.fill(t, "data", "here", "1", "there", "2"), m.to.dir(pulled)
	succeed(t, unix.Setxattr(from+"/here", name, []byte(label), 0))
	m.pass(false)
	succeed(t, unix.Setxattr(to+"/there", name, []byte(label), 0), unix.Setxattr(from+"/there", "user.new", nil, 0))
	m.pass(true)
	_, sent := unix.Getxattr(to+"/here", name, nil)
	_, kept := unix.Getxattr(to+"/there", name, nil)
	_, other := unix.Getxattr(to+"/there", "user.new", nil)
	if sent == nil || kept != nil || other != nil {
		t.Errorf("the sender's label: %v; the receiver's label: %v; another attribute: %v", sent, kept, other)
	}
}

func TestFinalCopySendsOnlyTheChangedPagesOfLargeFiles(t *testing.T) {
	m := newMove(t)
	large := make([]byte, 3<<20+5)
	rand.Read(large)
	dir := m.from.fill(t, "data", "grows", string(large), "shrinks", string(large), "same size", string(large), "linked", string(large))
	succeed(t, os.Link(dir+"/linked", dir+"/link"), unix.Chmod(dir+"/same size", 0o4755))
	m.pass(false)
	write := func(name string, offset int, data string) {
		f, err := os.OpenFile(dir+"/"+name, os.O_WRONLY, 0)
		succeed(t, err)
		info, statErr := f.Stat()
		_, err = f.WriteAt([]byte(data), int64(offset))
		succeed(t, statErr, err, f.Close(), os.Chtimes(f.Name(), time.Time{}, info.ModTime()))
	}
	write("grows", 5<<20, "after a hole")
	write("same size", 8190, "two pages")
	write("same size", 1<<20, string(make([]byte, 20000)))
	write("same size", len(large)-3, "end")
	succeed(t, os.Truncate(dir+"/shrinks", 2<<20+1))
	if sent := m.pass(true).Done; sent > 100<<10 {
		t.Errorf("%d bytes were sent", sent)
	}
	wantEqualTrees(t, dir, m.to.dir(pulled))

	succeed(t, os.Remove(dir+"/link"))
	m.from.fill(t, "data", "link", string(large[1:]), "new", string(large))
	m.finish()
}

func TestMoveOfAnEmptyVolume(t *testing.T) {
	m := newMove(t)
	m.from.fill(t, "data")
	m.to.fill(t, pulled, "left/over", "of an earlier attempt")
	m.finish()
}

func TestFinalCopyFindsChangesThatKeepSizeAndMtime(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			m := newMove(t)
			// The target syncs its file system, which must not clean the pages of the source.
			succeed(t, unix.Mount("target", m.to.root, "tmpfs", 0, ""))
			defer unix.Unmount(m.to.root, unix.MNT_DETACH)
			dir := m.from.fill(t, "data", "mapped", "old", "odd \xff\n", "old", "blue/in/file", "one", "green/in/file", "two")
			sameTime := func(names ...string) {
				for _, name := range names {
					succeed(t, os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Unix(1e9, 0)))
				}
			}
			f, err := os.OpenFile(dir+"/mapped", os.O_RDWR, 0)
			succeed(t, err)
			defer f.Close()
			mapped, err := unix.Mmap(int(f.Fd()), 0, 3, unix.PROT_WRITE, unix.MAP_SHARED)
			succeed(t, err)
			defer unix.Munmap(mapped)
			copy(mapped, "1st")
			sameTime("odd \xff\n", "blue/in/file", "green/in/file")
			req, err := m.grant(false)
			succeed(t, err)
			copy(mapped, "2nd")
			_, err = m.to.pull(t.Context(), req)
			succeed(t, err)

			copy(mapped, "3rd") // the page is dirty, so no timestamp changes
			succeed(t, os.WriteFile(dir+"/odd \xff\n", []byte("new"), 0), tree.Swap(dir+"/blue", dir+"/green"))
			sameTime("odd \xff\n")
			if restart {
				m.from.grants.mu.Lock()
				clear(m.from.grants.baselines)
				m.from.grants.mu.Unlock()
			}
			m.finish()
		})
	}
}

func TestFinalCopyDoesNotReadUnchangedFiles(t *testing.T) {
	m := newMove(t)
	dir := m.from.fill(t, "data", "uploads/old", "picture")
	m.pass(false)
	if changed, _ := tree.Changed(t.Context(), dir, m.since); changed {
		t.Skip("the ctimes of this file system are not trusted")
	}
	// A comparison would repair this damage.
	damaged := m.to.dir(pulled) + "/uploads/old"
	info, err := os.Stat(damaged)
	succeed(t, err, os.WriteFile(damaged, []byte("damaged"), 0), os.Chtimes(damaged, time.Time{}, info.ModTime()))
	m.from.fill(t, "data", "uploads/new", "picture", "new", "file")
	m.pass(true)
	if got, _ := os.ReadFile(damaged); string(got) != "damaged" {
		t.Errorf("the unchanged file was compared: %q", got)
	}
}

func TestFirstCopyToleratesAWriter(t *testing.T) {
	m := newMove(t)
	dir := m.from.fill(t, "data")
	m.from.setUsers(api.VolumeUser{Volume: "data", Container: "db.1", Writes: true})
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	defer func() { stop(); <-stopped }()
	go func() {
		defer close(stopped)
		for i := 0; ctx.Err() == nil; i++ {
			os.MkdirAll(fmt.Sprint(dir, "/", i%20), 0o755)
			os.WriteFile(fmt.Sprint(dir, "/", i%20, "/", i), make([]byte, i%9*1000), 0o644)
			os.WriteFile(dir+"/shrinks", make([]byte, i%7*10000), 0o644)
			os.RemoveAll(fmt.Sprint(dir, "/", (i+1)%20))
		}
	}()
	for range 3 {
		m.pass(false)
	}
	_, err := m.grant(true)
	wantRefusal(t, err, api.CodeConflict, "container db.1 on node n1 can still write")
	stop()
	<-stopped
	m.from.setUsers(api.VolumeUser{Volume: "data", Container: "reader"})
	m.finish()

	req, err := m.grant(true)
	succeed(t, err)
	m.from.setUsers(api.VolumeUser{Volume: "data", Container: "late", Writes: true})
	req.Grant.Final = false // the manager's grant counts
	_, err = m.to.pull(t.Context(), req)
	wantRefusal(t, err, api.CodeConflict, "container late")
}

func TestAGrantIsForOneNodeOneVolumeAndOneCopy(t *testing.T) {
	nodes := startNodes(t)
	m := &move{t: t, from: nodes[0], to: nodes[1]}
	m.from.fill(t, "data", "file", "content")
	m.from.fill(t, "other", "file", "private")
	req, err := m.grant(false)
	succeed(t, err)
	denied := func(n *servingNode, req api.PullVolumeRequest) {
		t.Helper()
		_, err := n.pull(t.Context(), &req)
		wantRefusal(t, err, api.CodeDenied, "permission to read")
	}
	otherVolume, otherToken := *req, *req
	otherVolume.Grant.Volume, otherToken.Grant.Token = "other", "unknown"
	denied(nodes[2], *req)
	denied(m.to, otherVolume)
	denied(m.to, otherToken)
	_, err = m.from.grants.take(&req.Grant, m.to.id, time.Now().Add(grantLife+time.Second))
	wantRefusal(t, err, api.CodeDenied, "expired")
	_, err = m.to.pull(t.Context(), req)
	succeed(t, err)
	denied(m.to, *req)
}

func TestPullRefusals(t *testing.T) {
	m := newMove(t)
	_, err := m.grant(false)
	wantRefusal(t, err, api.CodeNotFound, "data")
	m.from.fill(t, "data", "file", "content")
	req, err := m.grant(false)
	succeed(t, err)

	ordinary, huge := *req, *req
	ordinary.Scratch, huge.Bytes = "data", 1<<60
	_, err = m.to.pull(t.Context(), &ordinary)
	wantRefusal(t, err, api.CodeInvalid, "not a scratch volume")
	_, err = m.to.pull(t.Context(), &huge)
	wantRefusal(t, err, api.CodeConflict, "node n2: not enough space")
	t.Run("without rsync", func(t *testing.T) {
		t.Setenv("PATH", t.TempDir())
		_, err = m.to.pull(t.Context(), req)
		wantRefusal(t, err, api.CodeConflict, "node n2: rsync is not installed")
		_, err = m.grant(false)
		wantRefusal(t, err, api.CodeConflict, "node n1: rsync is not installed")
	})
	if left, _ := os.ReadDir(m.to.root); len(left) > 0 {
		t.Errorf("the refusals left %v", left)
	}
	m.from.stop()
	_, err = m.to.pull(t.Context(), req)
	wantRefusal(t, err, api.CodeUnavailable, "from node n1 to node n2")
}

func TestPullOntoADiskThatFillsUp(t *testing.T) {
	m := newMove(t)
	m.from.fill(t, "data", "big", strings.Repeat("x", 8<<20))
	succeed(t, unix.Mount("small", m.to.root, "tmpfs", 0, "size=1m"))
	defer unix.Unmount(m.to.root, unix.MNT_DETACH)
	req, err := m.grant(false)
	succeed(t, err)
	req.Bytes = 0
	_, err = m.to.pull(t.Context(), req)
	wantRefusal(t, err, api.CodeInternal, "No space left on device")
}

// processesIn counts the processes whose jail has dir.
func processesIn(dir string) (count int) {
	want, _ := os.Stat(dir)
	jails, _ := filepath.Glob("/proc/[0-9]*/root/volume")
	for _, jail := range jails {
		if got, err := os.Stat(jail); err == nil && os.SameFile(want, got) {
			count++
		}
	}
	return count
}

func TestRsyncEndsWithTheCallOrThePeer(t *testing.T) {
	for _, end := range []string{"call", "peer"} {
		t.Run(end, func(t *testing.T) {
			m := newMove(t)
			dir := m.from.fill(t, "data", "endless", "")
			succeed(t, os.Truncate(dir+"/endless", 1<<40))
			req, err := m.grant(false)
			succeed(t, err)
			running := func() (int, int) { return processesIn(dir), processesIn(m.to.dir(pulled)) }
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			ended := false
			err = rpc.Follow(ctx, m.to.leader, api.CallPullVolume, req, func(*api.Progress) error {
				if senders, receivers := running(); senders > 0 && receivers > 0 && !ended {
					ended = true
					map[string]func(){"call": cancel, "peer": m.from.stop}[end]()
				}
				return nil
			})
			if err == nil || !ended || end == "peer" && ctx.Err() != nil {
				t.Fatalf("got %v; rsync was seen: %v", err, ended)
			}
			if end == "peer" {
				wantRefusal(t, err, api.CodeUnavailable, "from node n1")
			}
			for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
				if senders, receivers := running(); senders+receivers == 0 {
					break
				} else if time.Now().After(deadline) {
					t.Fatalf("%d and %d processes are left", senders, receivers)
				}
			}
		})
	}
}
