package holder

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var command = []string{"/proc/self/exe", "hold"}

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == command[1] {
		if err := Run(context.Background(), os.Args[2]); err != nil {
			os.Exit(1)
		}
		return
	}
	m.Run()
}

// holders returns the IDs of the processes that hold a socket.
func holders(path string) (pids []string) {
	lines, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range lines {
		if line, _ := os.ReadFile(file); strings.HasSuffix(string(line), "\x00hold\x00"+path+"\x00") {
			pids = append(pids, filepath.Base(filepath.Dir(file)))
		}
	}
	return pids
}

// daemon opens the socket and starts its holder, like a daemon that starts.
func daemon(t *testing.T, path string) *Socket {
	t.Helper()
	s, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Hold(ended, command); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(); Remove(path) })
	return s
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for began := time.Now(); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("still waiting for " + what)
		}
	}
}

func TestAClientWaitsForTheNextDaemon(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	first := daemon(t, path)
	await(t, "the first holder", func() bool { return len(holders(path)) == 1 })
	old := holders(path)[0]
	first.Close()

	client, err := net.Dial("unix", path)
	if err != nil {
		t.Fatalf("without a daemon: %v", err)
	}
	fmt.Fprint(client, "hello")
	client.Close()

	next := daemon(t, path)
	if !first.Exists() {
		t.Error("the socket has another inode")
	}
	l, err := next.Listener()
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if text, err := io.ReadAll(conn); string(text) != "hello" {
		t.Errorf("the next daemon reads %q, %v", text, err)
	}
	await(t, "only the new holder", func() bool { now := holders(path); return len(now) == 1 && now[0] != old })
}

func TestAHolderStaysIfItsSuccessorFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	first := daemon(t, path)
	first.Close()
	next, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	if next.Hold(t.Context(), []string{"false"}) == nil {
		t.Error("Hold returned no error")
	}
	next.Close()
	third, err := borrow(path)
	if err != nil {
		t.Fatalf("the first holder is gone: %v", err)
	}
	third.Close()
}

func TestRemoveLeavesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	daemon(t, path).Close()
	if err := Remove(path); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(filepath.Dir(path)); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
	await(t, "the holder's end", func() bool { return len(holders(path)) == 0 })
}

func TestAHolderEndsWithItsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	s := daemon(t, path)
	await(t, "the holder", func() bool { return len(holders(path)) == 1 })
	s.Close()
	os.RemoveAll(filepath.Dir(path))
	await(t, "the holder's end", func() bool { return len(holders(path)) == 0 })
}

// The engine creates a directory for a missing source of `docker run -v`.
func TestOpenReplacesAnEmptyDirectory(t *testing.T) {
	path := t.TempDir() + "/s"
	os.Mkdir(path, 0o755)
	daemon(t, path)
	if info, err := os.Stat(path); err != nil || info.Mode() != os.ModeSocket|0o600 {
		t.Errorf("the socket: %v, %v", info, err)
	}
}
