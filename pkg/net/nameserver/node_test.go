package nameserver

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	mdns "github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/tests/need"
)

const (
	long  = time.Minute           // never expires in a test that passes
	short = 10 * time.Millisecond // for a process that never responds

)

// With the arguments "serve DIR PATIENCE", the test program is the name server's process.
func TestMain(m *testing.M) {
	if len(os.Args) != 4 || os.Args[1] != "serve" {
		m.Run()
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() { io.Copy(io.Discard, os.Stdin); stop() }()
	patience, _ := time.ParseDuration(os.Args[3])
	firstRenewal = time.Millisecond
	p, err := Start(Config{Dir: os.Args[2], Patience: patience, Log: slog.Default(), Level: new(slog.LevelVar)})
	if err != nil {
		panic(err)
	}
	fmt.Println()
	if p.Run(ctx) {
		p.Drain(ctx)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), long)
	defer cancel()
	if !wait.Poll(ctx, time.Millisecond, done) {
		t.Fatal("still waiting for " + what)
	}
}

// node has a daemon, a name server, and the task "web", for which db is 10.128.0.1.
type node struct {
	t             *testing.T
	dir, netns    string
	daemon        *Client
	process, task *exec.Cmd
}

func newNode(t *testing.T) *node {
	need.Root(t)
	need.Program(t, "ip")
	dir, err := os.MkdirTemp("", "names") // short enough for a socket
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	n := &node{t: t, dir: dir, task: exec.Command("cat")}
	n.task.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	n.spawn(n.task)
	n.netns = fmt.Sprintf("/proc/%d/ns/net", n.task.Process.Pid)
	must(t, netdev.Do(n.netns, exec.Command("ip", "link", "set", "lo", "up").Run))
	n.startProcess(long)
	n.startDaemon(long)
	must(t, n.daemon.Join("web", n.netns))
	n.daemon.Set(zoneWith("10.128.0.1"))
	return n
}

func zoneWith(db string) api.Zone {
	web := netip.MustParseAddr("10.128.0.11")
	return api.Zone{
		Tasks:   map[api.TaskID]netip.Addr{"web": web},
		Clients: map[netip.Addr]api.NameClient{web: {Networks: []uint32{1}}},
		Names:   map[uint32]map[string][]*api.Named{1: {"db": {{Addrs: []netip.Addr{netip.MustParseAddr(db)}}}}},
	}
}

// spawn starts a command that ends with its input, so also if this program is killed.
func (n *node) spawn(cmd *exec.Cmd) {
	_, err := cmd.StdinPipe()
	must(n.t, err)
	must(n.t, cmd.Start())
	n.t.Cleanup(func() { kill(cmd) })
}

func kill(cmd *exec.Cmd) {
	cmd.Process.Kill()
	cmd.Wait()
}

func (n *node) startDaemon(patience time.Duration) {
	n.daemon = NewClient(n.t.Context(), n.dir, patience, slog.New(slog.DiscardHandler))
	n.daemon.Configure(Settings{ResolvConf: os.DevNull})
}

// startProcess waits until a new process is ready, and returns the previous one.
func (n *node) startProcess(patience time.Duration) (old *exec.Cmd) {
	old, n.process = n.process, exec.Command("/proc/self/exe", "serve", n.dir, patience.String())
	n.process.Stderr = os.Stderr
	ready, err := n.process.StdoutPipe()
	must(n.t, err)
	n.spawn(n.process)
	_, err = ready.Read([]byte{0})
	must(n.t, err)
	return old
}

func (n *node) freezeProcess() {
	must(n.t, n.process.Process.Signal(unix.SIGSTOP))
	must(n.t, unix.Waitid(unix.P_PID, n.process.Process.Pid, new(unix.Siginfo), unix.WSTOPPED, nil))
}

// ends waits for the end of a process.
func (n *node) ends(cmd *exec.Cmd, how string) {
	n.t.Helper()
	limit := time.AfterFunc(long, func() { cmd.Process.Kill() })
	cmd.Wait()
	if inTime := limit.Stop(); !inTime || cmd.ProcessState.String() != how {
		n.t.Fatalf("the process has ended with %v, want %s; in time: %t", cmd.ProcessState, how, inTime)
	}
}

// dial connects the task to its name server.
func (n *node) dial(network string) (*mdns.Conn, error) {
	conn := new(mdns.Conn)
	return conn, netdev.Do(n.netns, func() (err error) {
		conn.Conn, err = net.DialTimeout(network, "127.0.0.11:53", long)
		return err
	})
}

// lookUp sends one query for db, without a retry.
func (n *node) lookUp(network, want string) error {
	conn, err := n.dial(network)
	if err != nil {
		return err
	}
	defer conn.Close()
	reply, _, err := (&mdns.Client{Timeout: long}).ExchangeWithConn(new(mdns.Msg).SetQuestion("db.", mdns.TypeA), conn)
	if err != nil || len(reply.Answer) != 1 || reply.Answer[0].(*mdns.A).A.String() != want {
		return fmt.Errorf("db by %s, want %s: %v\n%v", network, want, err, reply)
	}
	return nil
}

func (n *node) resolves(want string) {
	n.t.Helper()
	must(n.t, n.lookUp("udp", want))
	must(n.t, n.lookUp("tcp", want))
}

// sockets lists the servers in the task's namespace.
func (n *node) sockets() string {
	need.Program(n.t, "ss")
	var out []byte
	must(n.t, netdev.Do(n.netns, func() (err error) {
		out, err = exec.Command("ss", "-Hlntu").Output()
		return err
	}))
	return string(out)
}
