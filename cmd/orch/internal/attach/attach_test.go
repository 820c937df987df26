package attach

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// waitingTask is a task of `orch run` that waits until start is closed. Its program ends with code 7
// after the first input.
type waitingTask struct {
	start, left chan struct{}
	host        string
}

func newWaitingTask(t *testing.T) *waitingTask {
	t.Helper()
	w, mux := &waitingTask{start: make(chan struct{}), left: make(chan struct{})}, rpc.NewMux()
	rpc.ServeDuplex(mux, api.CallAttach, func(ctx context.Context, _ *api.AttachRequest, user *rpc.Duplex) error {
		defer close(w.left)
		if err := user.SendJSON(api.FrameAttached, api.Attached{Task: "blog_web_run_1"}); err != nil {
			return err
		}
		if err := user.Send(&rpc.Frame{Kind: api.FrameNotice, Data: []byte("waiting: no node")}); err != nil {
			return err
		}
		select {
		case <-w.start:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := user.Send(&rpc.Frame{Kind: api.FrameStarted}); err != nil {
			return err
		}
		for {
			f, err := user.Receive()
			if err != nil {
				return err
			}
			if f.Kind == api.FrameData {
				return user.SendJSON(api.FrameExit, api.Exit{Code: 7})
			}
		}
	})
	w.host = "unix://" + clitest.ServeLocal(t, mux)
	return w
}

// run runs `orch run` with this standard input, and returns when its user sees that the task waits.
func (w *waitingTask) run(t *testing.T, ctx context.Context, in io.Reader, tty bool) (ended chan error) {
	t.Helper()
	told, notices := io.Pipe()
	cmd := &cobra.Command{}
	cmd.SetContext(ctx)
	cmd.SetIn(in)
	cmd.SetOut(io.Discard)
	cmd.SetErr(notices)
	ended = make(chan error, 1)
	go func() {
		ended <- Run(cmd, &cli.Daemon{Host: w.host}, &api.AttachRequest{Task: "web", Run: &api.Run{}}, true, tty)
	}()
	text := make([]byte, 100)
	if n, err := told.Read(text); err != nil || !strings.Contains(string(text[:n]), "no node") {
		t.Fatalf("the user was told %q, %v", text[:n], err)
	}
	go func() { _, _ = io.Copy(io.Discard, told) }()
	return ended
}

// An interrupt ends the wait for the program.
func TestInterruptBeforeTheStart(t *testing.T) {
	w := newWaitingTask(t)
	ctx, interrupt := context.WithCancel(t.Context())
	ended := w.run(t, ctx, strings.NewReader(""), false)
	interrupt()
	err := clitest.Within(t, "orch run ends", ended)
	if err == nil || !strings.Contains(err.Error(), "interrupted") {
		t.Errorf("it ended with %v", err)
	}
	clitest.Within(t, "the manager learns of it", w.left)
}

// Ctrl-C interrupts orch until the program runs. Then it is a key for the program.
func TestTerminalBeforeTheStart(t *testing.T) {
	keyboard, terminal := clitest.OpenTerminal(t)
	interrupts := func() bool {
		state, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
		if err != nil {
			t.Fatal(err)
		}
		return state.Lflag&unix.ISIG != 0
	}
	w := newWaitingTask(t)
	ended := w.run(t, t.Context(), terminal, true)
	if !interrupts() {
		t.Error("Ctrl-C does nothing while the task waits")
	}
	close(w.start)
	for end := time.Now().Add(30 * time.Second); interrupts(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the program does not get Ctrl-C")
		}
	}
	if _, err := keyboard.Write([]byte{3}); err != nil {
		t.Fatal(err)
	}
	if err := clitest.Within(t, "the program ends", ended); err != cli.ExitError(7) {
		t.Errorf("it ended with %v", err)
	}
	if !interrupts() {
		t.Error("the terminal was not given back")
	}
}
