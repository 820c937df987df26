package blockdev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/detached"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// The files in a process's run directory. The daemon of a later version must understand them, and the messages
// below: fields may be added, but none may change.
const (
	configFile    = "process.json"
	controlSocket = "control"
	pidLock       = "pid"   // the process has a POSIX lock on it, which tells its ID
	groupLock     = "lock"  // locked until the process and all its programs have ended
	faultFile     = "fault" // says why the copy cannot be used
	deviceFile    = "disk"  // nbdfuse's file
	openDir       = "open"  // see Volume.Open
)

// Config says what a process does.
type Config struct {
	Epoch uint64
	// MountPoint is empty for the second copy. The primary begins alone.
	MountPoint string
	SelfFlush  bool
	// SyncDirectories: with SelfFlush, the creation, renaming and removal of a file still wait for both disks.
	SyncDirectories bool  `json:",omitempty"`
	Check           Check `json:",omitempty"` // see Volume.Check
	Patience
}

// Check says how much a check of a copy reads.
type Check string

const (
	CheckMount  Check = "mount"
	CheckMarked Check = "marked" // also the marked regions, which the next join will need
)

// State is the state of a process.
type State string

const (
	Starting State = "starting" // or growing
	Alone    State = "alone"    // writes go to the local copy only; also the state of the second copy's process
	Filling  State = "filling"  // the same, while a join copies the image
	Mirrored State = "mirrored" // the second copy is filled, and flushes wait for it
	Broken   State = "broken"   // the link has ended; writes may wait for GoAlone
)

// Status is the response to each request.
type Status struct {
	State State
	Epoch uint64
	JoinStatus
	Stopping    bool
	Used, Total int64 // bytes of the file system
	Refusal     string

	// Marks is false only in a process of version 0.4, which may have outlived its daemon. That process knows Status,
	// GoAlone and Stop, but it cannot serve a join, and sets none of the following fields.
	Marks     bool  `json:",omitempty"`
	Size      int64 `json:",omitempty"` // of the image, as far as the process knows
	Hangs     bool  `json:",omitempty"` // its own disk finishes no request
	Comparing bool  `json:",omitempty"`
	Findings  Findings

	// Held is set if another process kept the file system open, so that the unmount had to wait. Holders lists the
	// processes that the search has found. A mirror process of version 0.5 sets neither field.
	Held    bool     `json:",omitempty"`
	Holders []Holder `json:",omitempty"`
}

// JoinStatus is the part of a Status that ends with its epoch.
type JoinStatus struct {
	Why       string // the link has broken
	WasFilled bool   // before it broke
	Filled    int    // percent

	Probed     bool  `json:",omitempty"` // see Volume.Probe
	OwnFailure bool  `json:",omitempty"` // it has broken because the primary could not read its copy
	Sent       int64 `json:",omitempty"` // bytes of the image
	// ComparesItself is set with the state Mirrored, unless a process of version 0.4 is at either end of the link.
	ComparesItself bool `json:",omitempty"`
}

// Purpose tells the two connections of a join apart.
type Purpose string

const (
	Resync Purpose = "resync" // carries what has changed
	Leg    Purpose = "leg"    // carries the writes
)

// request has at most one of Alone, Link, Stop, Grow, Probe and Compare. A link's socket comes with it.
type request struct {
	Epoch   uint64
	Alone   bool
	Link    Purpose
	Key     []byte
	Stop    bool
	Grow    bool `json:",omitempty"`
	Probe   bool `json:",omitempty"`
	Compare bool `json:",omitempty"`
}

func (r *request) onlyAsks() bool {
	return r.Link == "" && !slices.Contains([]bool{r.Alone, r.Stop, r.Grow, r.Probe, r.Compare}, true)
}

// ErrNoProcess means that the volume has no process, or one that has not answered for a minute.
var ErrNoProcess = errors.New("the mirror's process has ended")

// Status asks the process.
func (v *Volume) Status() (Status, error) { return v.call(request{}, nil) }

// GoAlone ends the primary's link, and releases the writes that wait for it.
func (v *Volume) GoAlone(epoch uint64) error {
	_, err := v.call(request{Epoch: epoch, Alone: true}, nil)
	return err
}

// Link gives the process one of the two connections of a join. Both ends need the same secret key. A process takes
// each purpose once in an epoch: a link never connects again.
func (v *Volume) Link(epoch uint64, purpose Purpose, socket *os.File, key []byte) error {
	_, err := v.call(request{Epoch: epoch, Link: purpose, Key: key}, socket)
	return err
}

// Stop has the primary unmount the volume. The process ends when all data is flushed, however long that takes.
// Processes that still have the volume open 5 s after the flush get I/O errors.
func (v *Volume) Stop() error {
	_, err := v.call(request{Stop: true}, nil)
	return err
}

// Grow has a primary that is alone follow its image to a larger size. It is Starting until then.
func (v *Volume) Grow() error {
	_, err := v.call(request{Grow: true}, nil)
	return err
}

// Probe has the primary read its marked regions, once in an epoch. It is Probed as soon as a join could read them all.
func (v *Volume) Probe() error {
	_, err := v.call(request{Probe: true}, nil)
	return err
}

// BeginComparison has the primary trim the volume, and then compare and repair the copies. Status has the findings.
func (v *Volume) BeginComparison() error {
	_, err := v.call(request{Compare: true}, nil)
	return err
}

func (v *Volume) call(req request, socket *os.File) (status Status, _ error) {
	conn, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: filepath.Join(v.run, controlSocket)})
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ECONNREFUSED) {
		return status, ErrNoProcess
	}
	if err != nil {
		return status, err
	}
	defer conn.Close()
	response, err := exchange(conn, req, socket)
	if err != nil {
		return status, fmt.Errorf("%w: %w", ErrNoProcess, err)
	}
	if err := json.Unmarshal(response, &status); err != nil {
		return status, err
	}
	if status.Refusal != "" {
		return status, errors.New(status.Refusal)
	}
	return status, nil
}

// exchange sends a request with a socket, which may be nil, and returns the response.
func exchange(conn *net.UnixConn, req request, socket *os.File) ([]byte, error) {
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	data, err := json.Marshal(req)
	if err != nil {
		return nil, err
	}
	var fds []int
	if socket != nil {
		fds = append(fds, int(socket.Fd()))
	}
	if err := detached.Send(conn, data, fds...); err != nil {
		return nil, err
	}
	return readResponse(conn)
}

// readResponse believes only a second end of file. Linux first looks for a packet, and then whether the other end has
// closed. If the process answers and closes in between, the read reports the end although the response has arrived.
func readResponse(conn io.Reader) ([]byte, error) {
	response := make([]byte, maxMessage)
	n, err := conn.Read(response)
	if errors.Is(err, io.EOF) {
		n, err = conn.Read(response)
	}
	if err != nil {
		return nil, err
	}
	return response[:n], nil
}

// Fault says why the last process could not use the copy; "" if it has ended for another reason. Clear forgets it.
func (v *Volume) Fault() string {
	why, _ := os.ReadFile(filepath.Join(v.run, faultFile))
	return string(why)
}

// Start starts the process after a Clear, and returns when it answers.
func (v *Volume) Start(ctx context.Context, cfg Config) error {
	cfg.Patience = v.host.Patience
	if err := v.prepareRunDir(cfg); err != nil {
		return err
	}
	cmd := v.command(cfg.Epoch)
	if err := cmd.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	go func() {
		failed := cmd.Wait() != nil
		if failed || v.host.UnitProgram == "" { // systemd-run ends as soon as the unit has started
			cancel()
		}
	}()
	var err error
	settled := wait.Poll(ctx, quickly, func() bool {
		_, err = v.Status()
		return err == nil || v.Fault() != ""
	})
	if !settled && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("start the process of mirror %s: it does not answer", v.Name)
	}
	if !settled || err != nil {
		return fmt.Errorf("start the process of mirror %s: %w %s", v.Name, err, v.Fault())
	}
	return nil
}

// Check fails unless the copy can be mounted. It needs a Clear before. A mount writes, so the check runs in a process
// that marks its writes. That process takes no requests, and ends with ctx.
func (v *Volume) Check(ctx context.Context, depth Check) error {
	if err := v.dropUntrustedMarks(); err != nil {
		return err
	}
	cfg := Config{MountPoint: filepath.Join(v.run, openDir), SelfFlush: true, Check: depth, Patience: v.host.Patience}
	if err := v.prepareRunDir(cfg); err != nil {
		return err
	}
	if err := os.MkdirAll(cfg.MountPoint, 0o700); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, v.host.Command[0], append(slices.Clone(v.host.Command[1:]), v.run)...)
	cmd.Dir, cmd.Stderr = "/", os.Stderr
	err := cmd.Run()
	if why := v.Fault(); why != "" {
		err = errors.New(why)
	} else if err != nil {
		err = fmt.Errorf("check the copy of mirror %s: %w", v.Name, err)
	}
	return errors.Join(err, v.Clear(ctx))
}

// prepareRunDir gives the process its configuration and a link to the image.
func (v *Volume) prepareRunDir(cfg Config) error {
	data, err := json.Marshal(cfg)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(v.run, 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(v.run, configFile), data, 0o600); err != nil {
		return err
	}
	return os.Symlink(v.image(), filepath.Join(v.run, imageName))
}

// command returns the command that starts the process, in a session or a unit of its own.
func (v *Volume) command(epoch uint64) *exec.Cmd {
	args := append(slices.Clone(v.host.Command), v.run)
	if v.host.UnitProgram != "" {
		args[0] = v.host.UnitProgram
		args = append([]string{"systemd-run", "--quiet", "--collect", "--unit", fmt.Sprintf("orch-mirror-%s-%d", filepath.Base(v.run), epoch),
			"--description", "orch: mirrored volume " + v.Name, "--setenv", "PATH=" + os.Getenv("PATH"), "--property", "KillMode=mixed",
			"--property", "After=network-online.target orch-vpn.target", "--property", "Before=docker.service orch.service", "--property", "RequiresMountsFor=" + v.dir,
			"--property", "MemorySwapMax=0", "--property", "CPUWeight=1000", "--property", "TasksMax=infinity",
			"--property", "RefuseManualStop=yes", // needrestart honours it, and a shutdown ignores it
		}, args...)
	}
	return detached.Command(args[0], args[1:]...)
}

// Clear kills the volume's process, and removes its mounts. When Clear has succeeded, nothing writes to the copy.
// Programs that still have the volume open get errors.
func (v *Volume) Clear(ctx context.Context) error {
	v.kill()
	if err := awaitUnlocked(ctx, filepath.Join(v.run, groupLock)); err != nil {
		return err
	}
	mounts := []string{filepath.Join(v.run, deviceFile), filepath.Join(v.run, openDir)}
	if cfg, err := readConfig(v.run); err == nil && cfg.MountPoint != "" {
		mounts = append(mounts, cfg.MountPoint)
	}
	for _, dir := range mounts {
		err := detach(dir)
		wasNotMounted := errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT)
		if err != nil && !wasNotMounted {
			return fmt.Errorf("unmount %s: %w", dir, err)
		}
	}
	if err := awaitUnlocked(ctx, v.image()); err != nil {
		return err // the run directory stays, so the copy does not count as idle
	}
	return os.RemoveAll(v.run)
}

// ClearAll calls Clear for each run directory, also if its copy has left the state directory.
func (h *Host) ClearAll(ctx context.Context) error {
	entries, _ := os.ReadDir(h.RunDir) // missing until the first mirror
	var errs []error
	for _, e := range entries {
		if e.IsDir() {
			run := filepath.Join(h.RunDir, e.Name())
			nameless := &Volume{host: h, dir: run, run: run} // the run directory has a link to the image
			errs = append(errs, nameless.Clear(ctx))
		}
	}
	return errors.Join(errs...)
}

// kill kills the volume's process, if there is one. Its programs end with it.
func (v *Volume) kill() {
	f, err := os.Open(filepath.Join(v.run, pidLock))
	if err != nil {
		return
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock); err != nil {
		return
	}
	if lock.Type != unix.F_UNLCK && lock.Pid > 0 {
		_ = unix.Kill(int(lock.Pid), unix.SIGKILL)
	}
}

// Idle reports whether Clear has nothing to do.
func (v *Volume) Idle() bool {
	_, err := os.Stat(v.run)
	return err != nil
}

func readConfig(dir string) (cfg Config, _ error) {
	data, err := os.ReadFile(filepath.Join(dir, configFile))
	if err != nil {
		return cfg, err
	}
	err = json.Unmarshal(data, &cfg)
	return cfg, err
}
