package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/detached"
	"github.com/orch-dev/orch/pkg/base/priority"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// envLab has the lab's name in the environment of every process of a lab.
const envLab = "ORCH_LAB"

// process refers to a process by a descriptor, so that no signal reaches a later process with the same PID.
type process struct {
	pid   int
	pidfd int
	args  []string
	env   []string
}

func openProcess(proc procfs.Proc) (*process, error) {
	pidfd, err := unix.PidfdOpen(proc.PID, 0)
	if err != nil {
		return nil, err
	}
	// The files below belong to this process if it still exists after they were read.
	p := &process{pid: proc.PID, pidfd: pidfd}
	if p.args, err = proc.CmdLine(); err == nil {
		p.env, err = proc.Environ()
	}
	if err == nil {
		err = unix.PidfdSendSignal(pidfd, 0, nil, 0)
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *process) close() { unix.Close(p.pidfd) }

// end sends a signal that ends the process, and waits for its end.
func (p *process) end(ctx context.Context, sig unix.Signal) error {
	if err := unix.PidfdSendSignal(p.pidfd, sig, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("send %v to process %d: %w", sig, p.pid, err)
	}
	for {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(p.pidfd), Events: unix.POLLIN}}, 20)
		if ready > 0 {
			return nil
		}
		if err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("wait for process %d to end: %w", p.pid, err)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("wait for process %d to end: %w", p.pid, ctx.Err())
		}
	}
}

// processes returns all matching processes except this one. The caller has to close them.
func processes(match func(*process) bool) []*process {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil
	}
	var found []*process
	for _, proc := range all {
		if proc.PID == os.Getpid() {
			continue
		}
		p, err := openProcess(proc)
		if err != nil {
			continue // it has ended
		}
		if match(p) {
			found = append(found, p)
		} else {
			p.close()
		}
	}
	return found
}

// runDirOf returns the run directory of an orch daemon, or "".
func runDirOf(p *process) string {
	if len(p.args) < 2 || !slices.Contains(p.args[1:], "daemon") {
		return ""
	}
	return flagOf(p, "--run-dir")
}

// outlivesDaemon reports whether a process is a mirror or the socket holder of the daemon with a run directory.
func outlivesDaemon(p *process, runDir string) bool {
	return len(p.args) == 3 && (p.args[1] == "run-mirror" || p.args[1] == "hold-socket") && strings.HasPrefix(p.args[2], runDir+"/")
}

// flagOf returns the value of a flag on a process's command line, or "".
func flagOf(p *process, flag string) string {
	for i, arg := range p.args {
		if value, ok := strings.CutPrefix(arg, flag+"="); ok {
			return value
		}
		if arg == flag && i+1 < len(p.args) {
			return p.args[i+1]
		}
	}
	return ""
}

// daemon returns the node's running daemon, or nil.
func (n *Node) daemon() *process {
	found := processes(func(p *process) bool { return runDirOf(p) == n.RunDir })
	if len(found) == 0 {
		return nil
	}
	for _, p := range found[1:] {
		p.close()
	}
	return found[0]
}

// processesOf returns a lab's daemons, the orch commands that call them, and all processes that were
// started in its namespaces.
func processesOf(lab string) []*process {
	runDir := filepath.Join(runRoot, lab) + "/"
	return processes(func(p *process) bool {
		if strings.HasPrefix(runDirOf(p), runDir) || strings.HasPrefix(flagOf(p, "--host"), "unix://"+runDir) {
			return true
		}
		// The variable may also be set outside the lab, in the machine's own namespace.
		ns := "/proc/" + strconv.Itoa(p.pid) + "/ns/net"
		return slices.Contains(p.env, envLab+"="+lab) && !sameNamespace(ns, "/proc/thread-self/ns/net")
	})
}

// daemonArgs returns the command line of a node's daemon.
func (l *Lab) daemonArgs(n *Node) []string {
	args := []string{
		"daemon",
		"--hostname", n.Name,
		"--state-dir", n.StateDir,
		"--run-dir", n.RunDir,
		"--pin-dir", n.PinDir,
		"--advertise-addr", n.Addr.String(),
		"--metrics-addr", netip.AddrPortFrom(n.Addr, api.MetricsPort).String(),
		"--datapath", string(l.options.Datapath),
		"--resolv-conf", n.resolvFile,
	}
	if !l.options.RealNames || l.options.Engines[n.Name] == "" {
		args = slices.Insert(args, 1, "--lab", l.options.Name)
	}
	if l.options.Lease > 0 {
		args = append(args, "--lease", l.options.Lease.String())
	}
	if l.options.ImageMaxAge > 0 {
		args = append(args, "--image-max-age", l.options.ImageMaxAge.String())
	}
	if l.options.MaxFlows > 0 {
		args = append(args, "--max-flows", strconv.Itoa(l.options.MaxFlows))
	}
	if socket := l.options.Engines[n.Name]; socket != "" {
		args = append(args, "--docker-host", socket)
	}
	return args
}

// SetMaxFlows changes Options.MaxFlows for the daemons that this process starts from now on.
func (l *Lab) SetMaxFlows(n int) { l.options.MaxFlows = n }

// startDaemon starts a node's daemon and returns when its socket accepts connections. The daemon
// outlives this process.
func (l *Lab) startDaemon(ctx context.Context, n *Node) error {
	for _, dir := range []string{n.StateDir, n.RunDir, filepath.Dir(n.PinDir)} {
		if err := makeDir(dir); err != nil {
			return fmt.Errorf("make directory: %w", err)
		}
	}
	// The client is the name server for names outside the cluster. Without a server there, a query
	// fails at once instead of timing out.
	resolv := "nameserver " + ClientAddr.String() + "\n"
	if err := os.WriteFile(n.resolvFile, []byte(resolv), 0o644); err != nil {
		return fmt.Errorf("write resolv.conf: %w", err)
	}
	log, err := os.OpenFile(n.logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	defer log.Close()

	cmd := detached.Command(l.binary(n), l.daemonArgs(n)...)
	cmd.Env = l.environ(nil)
	cmd.Stdout, cmd.Stderr = log, log
	var awaitEnd func() error
	// `ip netns exec` would hide the cgroup mounts behind a new /sys.
	err = netdev.Do(n.NetNS, func() (err error) {
		awaitEnd, err = priority.Start(cmd, priority.LabDaemon)
		return err
	})
	if err != nil {
		return fmt.Errorf("start daemon: %w", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- awaitEnd() }()
	return n.awaitSocket(ctx, ended)
}

func (n *Node) awaitSocket(ctx context.Context, ended <-chan error) error {
	for {
		if conn, err := new(net.Dialer).DialContext(ctx, "unix", n.Socket); err == nil {
			return conn.Close()
		}
		select {
		case err := <-ended:
			return fmt.Errorf("daemon of %s ended at start (%w)%s", n.Name, cmp.Or(err, errors.New("exit status 0")), n.logTail())
		case <-ctx.Done():
			return fmt.Errorf("daemon of %s does not answer on %s: %w%s", n.Name, n.Socket, ctx.Err(), n.logTail())
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// logTail returns the end of the daemon's log, indented, for an error message.
func (n *Node) logTail() string {
	data, err := os.ReadFile(n.logFile)
	if err != nil || len(data) == 0 {
		return ""
	}
	lines := strings.Split(strings.TrimRight(string(data), "\n"), "\n")
	lines = lines[max(0, len(lines)-15):]
	return "; the end of its log:\n  " + strings.Join(lines, "\n  ")
}
