package nameserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

// Patience is the usual time after which a silent process counts as hung.
const Patience = 5 * time.Second

func controlPath(dir string) string { return filepath.Join(dir, "control") }

// operation is the subject of a request. The process reads the changed files before each one.
type operation string

const (
	opSync       operation = "sync" // nothing else
	opDrainCalls operation = "drain-calls"
	opTakeCalls  operation = "take-calls"
	opStats      operation = "stats"
	opHandOver   operation = "hand-over" // see handover.go
)

// A connection has one request and one response.
type request struct {
	Op       operation
	Services map[api.TaskID]string `json:",omitempty"` // for opStats
}

type response struct {
	Error    string                  // of the operation
	Outdated string                  // why the process cannot follow the files
	Unserved map[api.TaskID]string   // why tasks have no sockets
	Calls    []dataplane.CountedCall // for opTakeCalls
	Stats    dns.Stats               // for opStats
}

// peer is a connection of the control socket.
type peer struct {
	conn     *net.UnixConn
	patience time.Duration
}

// server is a connection to the name server's process.
type server struct {
	peer
	process *os.Process
}

func dial(dir string, patience time.Duration) (*server, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: controlPath(dir), Net: "unix"})
	if err != nil {
		return nil, err
	}
	s := &server{peer: peer{conn, patience}}
	err = withDescriptor(conn, func(fd int) error {
		listener, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err == nil {
			s.process, err = os.FindProcess(int(listener.Pid))
		}
		return err
	})
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("find the process of %s: %w", controlPath(dir), err)
	}
	return s, nil
}

func (s *server) close() {
	s.conn.Close()
	_ = s.process.Release()
}

// ask sends a request, and reads the response into res.
func (s *server) ask(op operation, res any) error {
	if err := s.send(request{Op: op}); err != nil {
		return err
	}
	return s.receive(res)
}

// send writes a JSON object. The two sides take turns, so receive never reads past the object.
func (p peer) send(message any) error {
	data, err := json.Marshal(message)
	if err != nil {
		return err
	}
	return p.patiently(func() error {
		n, err := p.conn.Write(data)
		data = data[n:]
		return err
	})
}

func (p peer) receive(message any) error { return json.NewDecoder(p).Decode(message) }

func (p peer) Read(buf []byte) (n int, err error) {
	err = p.patiently(func() error {
		n, err = p.conn.Read(buf)
		return err
	})
	return n, err
}

// patiently retries a read or write that times out. The patience is split into several timeouts, because a single one
// also expires while this process or the whole machine is frozen.
func (p peer) patiently(transfer func() error) (err error) {
	const tries = 10
	for range tries {
		_ = p.conn.SetDeadline(time.Now().Add(p.patience / tries))
		if err = transfer(); !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	return err
}
