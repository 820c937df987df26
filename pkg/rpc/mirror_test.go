package rpc

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
)

// detached is the server's end of a mirror's connection.
type detached struct {
	from   api.NodeID
	socket *os.File
	key    []byte
	err    error
}

// greeter is a MirrorServer that sends one byte, and detaches.
type greeter chan detached

func (g greeter) ServeMirror(_ context.Context, from api.NodeID, conn MirrorConn) {
	_, errWrite := conn.Write([]byte{1})
	socket, key, err := conn.Detach()
	g <- detached{from, socket, key, errors.Join(errWrite, err)}
}

// startGreeter runs a node with a greeter until the test ends.
func startGreeter(t *testing.T, sec *Security) (*api.Node, greeter) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, served, done := NewServer(NewMux(), sec, slog.New(slog.DiscardHandler)), make(greeter, 10), make(chan error)
	server.SetMirrorServer(served)
	go func() { done <- server.ServePeers(t.Context(), l, nil) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	addr := l.Addr().(*net.TCPAddr).AddrPort()
	return &api.Node{ID: sec.id(), Addr: addr.Addr(), APIPort: addr.Port()}, served
}

// greeted waits for the greeter's byte.
func greeted(t *testing.T, conn net.Conn) error {
	limit, _ := deadline(t).Deadline()
	_ = conn.SetDeadline(limit)
	_, err := io.ReadFull(conn, make([]byte, 1))
	return err
}

// Both ends get the same key, and a socket that outlives the TLS session. Each connection has its own key.
func TestDetachMirror(t *testing.T) {
	c := newCluster(t)
	to, served := startGreeter(t, c.node(t, api.RoleWorker))
	var previous []byte
	for _, role := range []api.Role{api.RoleWorker, api.RoleManager} {
		caller := c.node(t, role)
		conn, err := DialMirror(deadline(t), caller, to)
		if err != nil {
			t.Fatal(err)
		}
		if err := greeted(t, conn); err != nil {
			t.Fatal(err)
		}
		socket, key, err := conn.Detach()
		far := <-served
		if err := errors.Join(err, far.err); err != nil {
			t.Fatal(err)
		}
		if far.from != caller.id() || len(key) != 32 || !bytes.Equal(key, far.key) || bytes.Equal(key, previous) {
			t.Errorf("%s: the server sees %s, want %s; keys %x and %x, before %x", role, far.from, caller.id(), key, far.key, previous)
		}
		previous = key
		_ = conn.Close() // it must not send TLS's last message
		_, err = socket.WriteString("raw")
		err = errors.Join(err, socket.Close())
		got, errRead := io.ReadAll(far.socket)
		if err := errors.Join(err, errRead, far.socket.Close()); string(got) != "raw" || err != nil {
			t.Errorf("%s: the socket has carried %q: %v", role, got, err)
		}
	}
}

func TestOnlyNodesReachMirrors(t *testing.T) {
	c := newCluster(t)
	to, served := startGreeter(t, c.node(t, api.RoleWorker))
	for name, connect := range map[string]func() (net.Conn, error){
		"a user": func() (net.Conn, error) { return DialMirror(deadline(t), c.node(t, api.RoleUser), to) },
		"a guest": func() (net.Conn, error) {
			roots := c.node(t, api.RoleWorker).Credentials().Roots
			return dial(deadline(t), to.APIAddr(), &tls.Config{RootCAs: roots, ServerName: pki.NodeName(to.ID), NextProtos: []string{protocolMirror}})
		},
	} {
		conn, err := connect()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := greeted(t, conn); !errors.Is(err, io.EOF) || len(served) > 0 {
			t.Errorf("%s was not refused: %v", name, err)
		}
		_ = conn.Close()
	}
	other := *to
	other.ID = c.node(t, api.RoleWorker).id()
	if _, err := DialMirror(deadline(t), c.node(t, api.RoleWorker), &other); err == nil {
		t.Error("the caller has accepted another node at that address")
	}
}
