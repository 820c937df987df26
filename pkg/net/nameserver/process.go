package nameserver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

const (
	// upkeepInterval is the longest pause between two looks at the files and at the tasks' namespaces.
	upkeepInterval = time.Second
	drainInterval  = 50 * time.Millisecond
)

// Config configures the name server's process.
type Config struct {
	Dir      string        // shared with the Client
	Patience time.Duration // with the daemon, the predecessor and the successor
	Log      *slog.Logger
	Level    *slog.LevelVar // of Log; follows Settings.Debug
}

// Process is the name server. One goroutine calls Start, Run, and then Drain or Discard. The program must exit
// afterwards, which closes the sockets.
type Process struct {
	Config
	state
	dns    *dns.Server
	calls  dataplane.CallLog
	resolv atomic.Pointer[dns.ResolvConf]

	namespaces atomic.Pointer[map[api.TaskID]string] // see shareNamespaces

	listeners map[place]listener
	draining  chan struct{} // closed by Drain

	control     *net.UnixListener
	controlFile fs.FileInfo
}

// Start begins to answer queries with the state in the directory. It takes over from a running process.
func Start(cfg Config) (*Process, error) {
	p := &Process{Config: cfg, state: newState(cfg.Dir), listeners: make(map[place]listener), draining: make(chan struct{})}
	p.resolv.Store(dns.NewResolvConf(os.DevNull))
	p.dns = dns.New(dns.Config{
		Do: netdev.Do, NoteLookup: p.calls.NoteLookup, Log: cfg.Log,
		Upstreams: func() ([]string, error) { return p.resolv.Load().Servers() },
		Search:    func() []string { return p.resolv.Load().Search() },
	})
	starting, err := lockDir(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", cfg.Dir, err)
	}
	defer starting.Close()
	if old, err := dial(cfg.Dir, cfg.Patience); err == nil {
		defer old.close()
		if err := p.takeOver(old); err != nil {
			p.Log.Warn("the previous name server does not hand over its sockets, and is killed", "err", err)
			_ = old.process.Kill()
		}
	}
	p.refresh() // may take long with many tasks, so the daemon must not be waiting for a response yet
	if err := p.openControl(); err != nil {
		return nil, fmt.Errorf("open the name server's control socket: %w", err)
	}
	return p, nil
}

// lockDir creates and locks the directory, so that one process starts at a time. Closing the result unlocks it.
func lockDir(path string) (*os.File, error) {
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

func (p *Process) openControl() (err error) {
	path := controlPath(p.Dir)
	os.Remove(path)
	if p.control, err = net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"}); err != nil {
		return err
	}
	p.control.SetUnlinkOnClose(false) // the path may be the successor's by then
	p.controlFile, err = os.Stat(path)
	return err
}

// Run follows the files and answers requests until ctx ends. It returns true if the process has handed over its
// sockets, or has lost its control socket.
func (p *Process) Run(ctx context.Context) (replaced bool) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go p.renew(ctx)
	defer p.control.Close()
	defer context.AfterFunc(ctx, func() { p.control.Close() })()
	for !replaced && ctx.Err() == nil {
		_ = p.control.SetDeadline(time.Now().Add(upkeepInterval))
		conn, err := p.control.AcceptUnix()
		switch {
		case !isAt(controlPath(p.Dir), p.controlFile):
			replaced = true
		case err == nil:
			replaced = p.respond(peer{conn, p.Patience})
		case errors.Is(err, os.ErrDeadlineExceeded):
			p.refresh()
		default: // closed, or out of descriptors
			wait.Sleep(ctx, upkeepInterval)
		}
		if err == nil {
			conn.Close()
		}
	}
	return replaced
}

// respond answers one request.
func (p *Process) respond(caller peer) (handedOver bool) {
	var req request
	err := caller.receive(&req)
	if err != nil {
		return false
	}
	res := p.refresh()
	switch req.Op {
	case opHandOver:
		return p.handOver(caller) == nil
	case opSync:
	case opStats:
		res.Stats = p.dns.Stats(req.Services)
	case opDrainCalls:
		err = p.calls.Drain()
	case opTakeCalls:
		seen, takeErr := p.calls.Take()
		res.Calls, err = dataplane.ListCalls(seen), takeErr
	default:
		err = fmt.Errorf("unknown operation %q", req.Op)
	}
	if err != nil {
		res.Error = err.Error()
	}
	_ = caller.send(res) // the caller retries
	return false
}

// refresh makes the process equal to the files, and returns the failures.
func (p *Process) refresh() (res response) {
	if err := p.load(); err != nil {
		res.Outdated = err.Error()
	}
	res.Unserved = p.syncListeners()
	p.shareNamespaces()
	return res
}

// load reads the changed files. The failure of one file does not hold up the others.
func (p *Process) load() error {
	// The daemon writes a task's reach before its zone. Reading in the opposite order, and applying the zone last,
	// ensures that no name resolves before it may be called.
	newZone, zoneErr := p.zone.load()
	_, reachesErr := p.reaches.load()
	_, tasksErr := p.tasks.load()
	newSettings, settingsErr := p.settings.load()
	if newSettings {
		p.configure(p.settings.value)
	}
	mapsErr := p.calls.Open(p.settings.value.Pins)
	if len(p.reaches.value) == 0 { // no lookup needs the maps, and they may not be pinned yet
		mapsErr = nil
	}
	grantErr := p.calls.SetReaches(p.reaches.value)
	if newZone {
		p.dns.Set(p.zone.value())
	}
	return errors.Join(zoneErr, reachesErr, tasksErr, settingsErr, mapsErr, grantErr)
}

func (p *Process) configure(s Settings) {
	resolv := dns.NewResolvConf(s.ResolvConf)
	_, _ = resolv.Servers() // remembered, in case the file is missing later
	p.resolv.Store(resolv)
	p.Level.Set(slog.LevelInfo)
	if s.Debug {
		p.Level.Set(slog.LevelDebug)
	}
}

// Drain leaves new queries to the successor. It returns when all earlier queries are answered and all TCP connections
// have ended, when the directory is removed, or when ctx ends.
func (p *Process) Drain(ctx context.Context) {
	close(p.draining)
	for _, l := range p.listeners {
		wait.Poll(ctx, drainInterval, func() bool {
			_ = p.load() // the successor reports the same errors
			_, err := os.Stat(p.Dir)
			return err != nil || l.hasEnded()
		})
	}
}

// Discard removes the state, because no daemon will keep it current.
func (p *Process) Discard() error { return os.RemoveAll(p.Dir) }
