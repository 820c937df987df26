package remote

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"time"
)

// ErrNoConnection means that the login has worked, but the machine cannot connect to an address.
var ErrNoConnection = errors.New("no connection from the machine")

var errNoForwarding = errors.New("sshd forbids forwarding")

// dialTimeout limits a login and the handshake after it. A person may have to type a passphrase.
const dialTimeout = time.Minute

// relayMarker is the line after which a relay's output is the connection's.
const relayMarker = "orch-relay-begins"

// chooseCopy sets $copy to a program that passes each piece of its input on at once. The cat of Ubuntu 26.04 hangs
// between a socket and sshd's pipe. pkg/base/tree makes the same choice, and explains it.
const chooseCopy = `case $(dd --version 2>&1) in *" 0."[0-5].*) copy=cat ;; *) copy="dd bs=65536 status=none" ;; esac`

var tcpAddress = regexp.MustCompile(`^\[?([\w.:-]+?)\]?:(\d+)$`)

// Dial connects from the machine to a TCP address, as the user who logs in. It starts an ssh process of its own,
// which ends with the connection. If sshd forbids forwarding, bash relays the data.
//
// ssh does not report success. So Dial passes the connection to handshake, which must read from it, and must close
// it after an error.
func (h *Host) Dial(ctx context.Context, addr string, handshake func(context.Context, net.Conn) (net.Conn, error)) (net.Conn, error) {
	m := tcpAddress.FindStringSubmatch(addr)
	if m == nil {
		return nil, fmt.Errorf("%q is not HOST:PORT", addr)
	}
	defer console.reserve()()
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	try := func(marker string, args ...string) (net.Conn, error) {
		// Below the level INFO, ssh does not say why forwarding has failed.
		p, err := startPipe(marker, append(append(options(ctx, h.destination), "-o", "LogLevel=INFO"), args...))
		if err != nil {
			return nil, err
		}
		conn, err := handshake(ctx, p)
		if err != nil { // now: orch may exit before the closed pipe ends an ssh that still waits
			_ = p.ssh.Kill()
		}
		return conn, err
	}
	conn, err := try("", "-W", addr, "--", h.destination)
	if errors.Is(err, errNoForwarding) {
		relay := fmt.Sprintf(`bash -c 'exec 3<>/dev/tcp/%s/%s || exit; %s; echo %s; $copy <&0 >&3 2>/dev/null & exec $copy <&3'`,
			m[1], m[2], chooseCopy, relayMarker)
		conn, err = try(relayMarker, "--", h.destination, relay)
	}
	if err != nil {
		return nil, fmt.Errorf("ssh %s: %w", h, err)
	}
	return conn, nil
}

// pipe is a connection through the standard input and output of ssh. Its errors say why ssh has ended.
type pipe struct {
	net.Conn
	ssh   *os.Process
	ended atomic.Pointer[error]
}

// startPipe starts ssh. If there is a marker, the output up to its line is dropped: a login may print a banner.
func startPipe(marker string, args []string) (*pipe, error) {
	if _, err := exec.LookPath("ssh"); err != nil {
		return nil, fmt.Errorf("%w; install OpenSSH's client", err)
	}
	var stderr bytes.Buffer
	ssh := uninterruptedSSH(args)
	ssh.Stderr, ssh.WaitDelay = &stderr, time.Second // a jump host's process may keep standard error open
	stdin, errIn := ssh.StdinPipe()
	stdout, errOut := ssh.StdoutPipe()
	if err := errors.Join(errIn, errOut); err != nil {
		return nil, err
	}
	if err := ssh.Start(); err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	p := &pipe{Conn: near, ssh: ssh.Process}
	go func() {
		_, _ = io.Copy(stdin, far)
		_ = stdin.Close()
		time.AfterFunc(time.Second, func() { _ = ssh.Process.Kill() })
	}()
	go func() {
		output := bufio.NewReader(stdout)
		banner := readUntil(output, marker)
		received, _ := io.Copy(far, output)
		_ = ssh.Wait()
		p.ended.Store(new(dialFailure(&loginShell{ssh: ssh, started: received > 0}, banner, stderr.String())))
		_ = far.Close()
	}()
	return p, nil
}

// readUntil returns the text before a line that ends with marker. It reads nothing if marker is empty.
func readUntil(r *bufio.Reader, marker string) (text string) {
	for marker != "" {
		line, err := r.ReadString('\n')
		if err != nil || strings.HasSuffix(line, marker+"\n") {
			break
		}
		text += line
	}
	return text
}

var connectFailure = regexp.MustCompile(`(?:open failed: connect failed|/dev/tcp/\S+): ([^\r\n]+)`)

// dialFailure explains why the ssh of a pipe has ended.
func dialFailure(s *loginShell, stdout, stderr string) error {
	has := func(text string) bool { return strings.Contains(stderr, text) }
	// A jump host fails with the same words, before the exchange of keys with the machine.
	if atJumpHost := has("exchange_identification") || has("UNKNOWN port"); !s.started && !atJumpHost {
		if m := connectFailure.FindStringSubmatch(stderr); m != nil {
			return fmt.Errorf("%w (%s)", ErrNoConnection, m[1])
		}
		if has("administratively prohibited") || has("forwarding request failed") {
			return errNoForwarding
		}
		if s.ssh.ProcessState.Success() {
			return fmt.Errorf("%w (the other end closed it)", ErrNoConnection)
		}
	}
	return s.failure(context.Background(), stdout, stderr)
}

func (p *pipe) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	return n, p.explain(err)
}

func (p *pipe) Write(b []byte) (int, error) {
	n, err := p.Conn.Write(b)
	return n, p.explain(err)
}

func (p *pipe) explain(err error) error {
	if ended := p.ended.Load(); err != nil && ended != nil {
		return *ended
	}
	return err
}

var inet = regexp.MustCompile(`inet ([\d.]+)`)

// Addresses returns the machine's IPv4 addresses. It needs no root. An account that may only forward gets no
// addresses and no error.
func (h *Host) Addresses(ctx context.Context) (addrs []netip.Addr, _ error) {
	defer console.reserve()()
	var stderr bytes.Buffer
	ssh := exec.CommandContext(ctx, "ssh", append(options(ctx, h.destination), "--", h.destination, `sh -c 'PATH=$PATH:/sbin:/usr/sbin; ip -o -4 addr'`)...)
	ssh.Stderr, ssh.WaitDelay = &stderr, time.Second
	ssh.Stdin = strings.NewReader("") // a pipe: the ssh 7.7 of Windows hangs if its input is NUL
	out, err := ssh.Output()
	switch {
	case ssh.ProcessState == nil:
		return nil, fmt.Errorf("start ssh: %w; install OpenSSH's client", err)
	case ssh.ProcessState.ExitCode() == 255 || ctx.Err() != nil:
		return nil, fmt.Errorf("%s: %w", h, (&loginShell{ssh: ssh}).failure(ctx, "", stderr.String()))
	}
	for _, m := range inet.FindAllSubmatch(out, -1) {
		if addr, err := netip.ParseAddr(string(m[1])); err == nil {
			addrs = append(addrs, addr)
		}
	}
	return addrs, nil
}
