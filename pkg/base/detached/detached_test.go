package detached

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestProcessHasItsOwnSession(t *testing.T) {
	cmd := Command("sh", "-c", "echo; exec sleep 600")
	check(t, Start(t.Context(), cmd))
	defer cmd.Wait()
	defer cmd.Process.Kill()
	if session, err := unix.Getsid(cmd.Process.Pid); session != cmd.Process.Pid {
		t.Errorf("session = %d, %v, want %d", session, err, cmd.Process.Pid)
	}
}

func TestProcessEndsBeforeItIsReady(t *testing.T) {
	err := Start(t.Context(), Command("sh", "-c", "exit 3"))
	if err == nil || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("Start = %v, want the exit status", err)
	}
}

func TestSilentProcessIsKilled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	cmd := Command("sleep", "600")
	if err := Start(ctx, cmd); !errors.Is(err, context.Canceled) || cmd.ProcessState == nil {
		t.Errorf("Start = %v, process: %v; want the context's error and an ended process", err, cmd.ProcessState)
	}
}

func connected(t *testing.T) (conns [2]*net.UnixConn) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	check(t, err)
	for i, fd := range fds {
		file := os.NewFile(uintptr(fd), "socket")
		conn, err := net.FileConn(file)
		check(t, err)
		file.Close()
		t.Cleanup(func() { conn.Close() })
		conns[i] = conn.(*net.UnixConn)
	}
	return conns
}

func TestDescriptors(t *testing.T) {
	for sent, want := range map[int]string{0: "", 1: "", 2: "ab", 3: ""} {
		conns := connected(t)
		r, w, err := os.Pipe()
		check(t, err)
		defer r.Close()
		var fds []int
		for range sent {
			fds = append(fds, int(w.Fd()))
		}
		check(t, Send(conns[0], []byte("hello"), fds...))
		w.Close()

		data := make([]byte, 16)
		n, files, err := Receive(conns[1], data, "a", "b")
		check(t, err)
		for _, file := range files {
			file.WriteString(file.Name())
			file.Close()
		}
		r.SetDeadline(time.Now().Add(time.Minute))
		written, err := io.ReadAll(r) // ends only if no descriptor is left open
		if string(data[:n]) != "hello" || string(written) != want || err != nil {
			t.Errorf("%d descriptors: message %q, written %q, %v; want hello and %q", sent, data[:n], written, err, want)
		}
	}
}
