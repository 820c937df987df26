package faults

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

const port = 7000

// machine is a node. Only the test's goroutine starts and stops its parts.
type machine struct {
	w      *world
	id     api.NodeID
	addr   netip.Addr
	dir    string
	disk   *disk
	host   *blockdev.Host
	engine *engine

	hasDaemon, unheard atomic.Bool
	isHome             atomic.Bool // the tasks run here while the volume has no mirror
	oldProcess         oldProcess
	endDaemon          context.CancelFunc
	daemon             sync.WaitGroup
}

func (m *machine) reachesLeader() bool { return m.hasDaemon.Load() && !m.unheard.Load() }

func (m *machine) volume() *blockdev.Volume { return m.host.Volume(volumeName) }

func (m *machine) image() string { return m.copyFile("disk.img") }

func (m *machine) copyFile(name string) string {
	return filepath.Join(m.host.StateDir, volumeName, name)
}

// file returns the path of a file of the volume, while the machine has it mounted.
func (m *machine) file(name string) string { return filepath.Join(m.engine.content(volumeName), name) }

func (m *machine) boot() {
	m.w.logf("%s boots", m.id)
	m.w.must(m.disk.mount())
	m.w.filter(m, "")
	m.startDaemon()
}

// cutPower turns machines off at the same moment. A block in a disk's cache survives with the given chance.
func cutPower(chance float64, machines ...*machine) {
	for _, m := range machines {
		m.hasDaemon.Store(false)
		m.w.filter(m, "drop")
	}
	for _, m := range machines {
		m.disk.cutPower(chance)
		m.w.logf("%s loses power", m.id)
	}
	for _, m := range machines {
		if m.endDaemon != nil {
			m.endDaemon()
		}
		m.kill("")
		m.daemon.Wait()
		eventually(func() bool { return m.kill("") == 0 })
		if err := m.volume().Clear(context.Background()); err != nil { // the disk has failed
			os.RemoveAll(m.host.RunDir)
		}
		m.engine.endTasks()
		m.disk.unmount()
	}
}

func (m *machine) kill(word string) (killed int) { return m.signal(word, unix.SIGKILL) }

// signal signals the processes of the machine's copy that have a word in their command lines, and counts them.
// /proc shows only the tests' own processes.
func (m *machine) signal(word string, signal unix.Signal) (reached int) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		dir, _ := os.Readlink(filepath.Join("/proc", e.Name(), "cwd"))
		if dir != "/" && !strings.HasPrefix(dir, m.host.RunDir) {
			continue
		}
		line, _ := os.ReadFile(filepath.Join("/proc", e.Name(), "cmdline"))
		if strings.Contains(dir+string(line), m.host.RunDir) && strings.Contains(string(line), word) && unix.Kill(pid, signal) == nil {
			reached++
		}
	}
	return reached
}

// startDaemon starts a keeper that knows nothing, with its server and an agent.
func (m *machine) startDaemon() {
	var view atomic.Pointer[api.Snapshot]
	var changed wait.Signal
	keeper := mirrors.NewKeeper(mirrors.Config{
		Node: m.id, Host: m.host, Engine: m.engine, View: view.Load, ViewChanged: changed.Changed, Dial: m.dial, CompareEvery: m.w.compareEvery,
		Log: slog.New(slog.NewTextHandler(m.w.log, nil)).With("node", m.id),
		Propose: func(ctx context.Context, p *volume.Proposal) (*volume.Verdict, error) {
			return m.w.leader.propose(ctx, m, p)
		},
	})
	keeper.Machine.Volume = func(name string) mirrors.Copy { return disguisedCopy{m.host.Volume(name), &m.oldProcess} }
	listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(m.addr, port)))
	m.w.must(err)
	ctx, end := context.WithCancel(context.Background())
	m.endDaemon = func() { end(); listener.Close() }
	m.hasDaemon.Store(true)
	m.daemon.Go(func() { keeper.Run(ctx) })
	m.daemon.Go(func() { m.w.leader.inform(ctx, m, &view, &changed) })
	m.daemon.Go(func() {
		for conn, err := listener.AcceptTCP(); err == nil; conn, err = listener.AcceptTCP() {
			m.daemon.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(ctx, func() { conn.Close() })()
				keeper.ServeMirror(ctx, m.w.machineAt(conn.RemoteAddr()).id, mirrorConn{conn})
			})
		}
	})
	for _, a := range m.w.apps {
		m.daemon.Go(func() { m.keepRunning(ctx, keeper, view.Load, a) })
	}
}

// stopDaemon leaves the tasks and the copy's processes running.
func (m *machine) stopDaemon() {
	m.hasDaemon.Store(false)
	m.endDaemon()
	m.daemon.Wait()
}

// keepRunning is the agent. It stops a task only for an order: on a previous primary, the keeper must do that.
func (m *machine) keepRunning(ctx context.Context, keeper *mirrors.Keeper, view func() *api.Snapshot, a *app) {
	task := &api.Task{ID: api.TaskID(a.name), Spec: taskSpec}
	wait.Poll(ctx, 50*time.Millisecond, func() bool {
		if view() == nil {
			return false
		}
		switch record, _ := api.Mirrors.Get(view(), volumeName); {
		case record == nil && !m.isHome.Load(), record != nil && record.Primary.Node != m.id:
		case record != nil && record.Order != "":
			m.engine.signal(task.ID)
		case !m.engine.runs(task.ID):
			attempt, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			keeper.Start(attempt, task, func(context.Context, *api.Task) error {
				m.engine.start(task.ID, func(ctx context.Context) { a.run(ctx, m) })
				return nil
			})
		}
		return false
	})
}

func (m *machine) dial(ctx context.Context, to *api.Node) (rpc.MirrorConn, error) {
	dialer := net.Dialer{Timeout: time.Second, LocalAddr: &net.TCPAddr{IP: m.addr.AsSlice()}}
	conn, err := dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(to.Addr, port).String())
	if err != nil {
		return nil, err
	}
	return mirrorConn{conn.(*net.TCPConn)}, nil
}

type mirrorConn struct{ *net.TCPConn }

func (c mirrorConn) Detach() (*os.File, []byte, error) {
	socket, err := c.File()
	return socket, make([]byte, 32), err
}

// engine has volumes as directories, and tasks as functions.
type engine struct {
	dir   string
	mu    sync.Mutex
	tasks map[api.TaskID]context.CancelFunc

	refuse atomic.Pointer[func() error] // if set, it answers CreateVolume
}

func (e *engine) content(name string) string { return filepath.Join(e.dir, name, "_data") }

func (e *engine) VolumePath(_ context.Context, name string) (string, error) {
	if _, err := os.Lstat(filepath.Join(e.dir, name)); errors.Is(err, os.ErrNotExist) {
		return "", api.Errorf(api.CodeNotFound, "no volume %s", name)
	}
	return e.content(name), nil
}

func (e *engine) CreateVolume(ctx context.Context, name, _ string, _ map[string]string) (string, error) {
	if refuse := e.refuse.Load(); refuse != nil {
		return "", (*refuse)()
	}
	if path, err := e.VolumePath(ctx, name); err == nil {
		return path, nil
	}
	return e.content(name), os.MkdirAll(e.content(name), 0o755)
}

func (e *engine) RemoveVolume(_ context.Context, name string) error {
	return os.Remove(filepath.Join(e.dir, name))
}

func (e *engine) VolumeUsers(context.Context, []string) (users []api.VolumeUser, _ error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for id := range e.tasks {
		users = append(users, api.VolumeUser{Volume: volumeName, Container: string(id), Task: id, Writes: true})
	}
	return users, nil
}

func (e *engine) EndTask(ctx context.Context, id api.TaskID) error {
	e.signal(id)
	if !wait.Poll(ctx, 5*time.Millisecond, func() bool { return !e.runs(id) }) {
		return fmt.Errorf("end task %s: %w", id, ctx.Err())
	}
	return nil
}

func (e *engine) endTasks() {
	users, _ := e.VolumeUsers(context.Background(), nil)
	for _, u := range users {
		e.EndTask(context.Background(), u.Task)
	}
}

func (e *engine) signal(id api.TaskID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if kill := e.tasks[id]; kill != nil {
		kill()
	}
}

func (e *engine) runs(id api.TaskID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.tasks[id] != nil
}

func (e *engine) start(id api.TaskID, task func(context.Context)) {
	ctx, kill := context.WithCancel(context.Background())
	e.mu.Lock()
	defer e.mu.Unlock()
	e.tasks[id] = kill
	go func() {
		task(ctx)
		kill()
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.tasks, id)
	}()
}
