// Package attach connects the standard streams, the terminal and the signals of this process with a program
// in a task, for `orch exec` and `orch run`. Open gives `orch cp` and `orch port-forward` the bare stream.
package attach

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/rpc/resume"
)

// answerTime limits the wait for a manager's first answer.
const answerTime = 20 * time.Second

// Open opens a stream to a task, and returns when the task is found. It tries other managers if one fails, but
// never repeats a request that may have started a program.
func Open(ctx context.Context, client *rpc.Client, req *api.AttachRequest, notice func(string)) (stream *rpc.Duplex, to *api.Attached, err error) {
	err = resume.Retry(ctx, resume.Policy{AtMostOnce: req.Forward == nil && req.Copy == nil}, func(ctx context.Context) (err error) {
		stream, to, err = open(ctx, client, req, notice)
		return err
	})
	return stream, to, err
}

// Lost marks an error of a stream with resume.ErrLost, if it is about the connection.
func Lost(err error) error {
	if _, answered := errors.AsType[*api.Error](err); err == nil || answered || errors.Is(err, io.EOF) || errors.Is(err, context.Canceled) {
		return err
	}
	return fmt.Errorf("%w: %w", resume.ErrLost, err)
}

func open(ctx context.Context, client *rpc.Client, req *api.AttachRequest, notice func(string)) (*rpc.Duplex, *api.Attached, error) {
	stream, err := rpc.Open(ctx, client, api.CallAttach, req)
	if err != nil {
		return nil, nil, err
	}
	late := make(chan struct{})
	silent := time.AfterFunc(answerTime, func() { close(late); stream.Close() })
	for {
		f, err := stream.Receive()
		silent.Stop()
		if err == nil && f.Kind == api.FrameNotice {
			notice(string(f.Data))
			continue
		}
		attached := &api.Attached{}
		if err == nil {
			err = json.Unmarshal(f.Data, attached)
		}
		if err == nil {
			return stream, attached, nil
		}
		stream.Close()
		select {
		case <-late:
			return nil, nil, api.Errorf(api.CodeInternal, "the manager has not answered within %v", answerTime)
		default:
		}
		return nil, nil, err
	}
}

// attachment is a program in a task that uses the standard streams of this process.
type attachment struct {
	cmd        *cobra.Command
	stream     *rpc.Duplex
	stdin, tty bool
	begun      func() bool // from now on, an interrupt is for the program
	restore    func()      // gives the terminal back
}

// Run runs the requested program. It returns the exit status as an error.
func Run(cmd *cobra.Command, c *cli.Daemon, req *api.AttachRequest, stdin, tty bool) error {
	warned := !stdin && warnUnread(cmd, 0)
	code, err := (&attachment{cmd: cmd, stdin: stdin, tty: tty}).run(c, req)
	if err == nil && !stdin && !warned {
		warnUnread(cmd, slowInput)
	}
	if err == nil && code != 0 {
		return cli.ExitError(code)
	}
	return err
}

func (a *attachment) run(c *cli.Daemon, req *api.AttachRequest) (code int, err error) {
	if a.stdin && a.tty && !terminal.Is(a.cmd.InOrStdin()) {
		return 0, errors.New("standard input is not a terminal: leave out -t")
	}
	client, err := c.Client()
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(a.cmd.Context()))
	defer cancel()
	start, interrupt := context.WithCancel(a.cmd.Context())
	defer interrupt()
	limit, _ := a.cmd.Flags().GetDuration("timeout") // 0 without such a flag
	if limit != 0 {
		defer time.AfterFunc(limit, interrupt).Stop()
	}
	a.begun = context.AfterFunc(start, cancel)
	code, err = a.converse(ctx, client, req)
	if ctx.Err() != nil && a.cmd.Context().Err() == nil {
		return 0, fmt.Errorf("timed out after %v: the command has not started", limit)
	}
	if ctx.Err() != nil {
		return 0, errors.New("interrupted before the command has started")
	}
	if errors.Is(err, resume.ErrLost) {
		return 0, fmt.Errorf("%w; the command was not repeated: check how far it got, and whether it still runs", err)
	}
	return code, err
}

func (a *attachment) converse(ctx context.Context, client *rpc.Client, req *api.AttachRequest) (code int, err error) {
	notice := func(text string) { fmt.Fprintln(a.cmd.ErrOrStderr(), text) }
	stream, to, err := Open(ctx, client, req, notice)
	if err != nil {
		return 0, err
	}
	a.stream = stream
	defer stream.Close()
	if terminal.Is(a.cmd.ErrOrStderr()) && strings.Contains("_"+to.Task, "_"+req.Task+".") {
		notice(fmt.Sprintf("%s on %s", to.Task, to.Node)) // one of a service's tasks
	}
	a.restore = func() {}
	defer func() { a.restore() }()
	if req.Run == nil {
		if err := a.begin(); err != nil {
			return 0, err
		}
	}
	return a.output()
}

type withoutSignals struct{}

// WithoutSignals is for a command that shares its process with others. Its program gets no signals, and ends with ctx.
func WithoutSignals(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutSignals{}, true)
}

// begin connects the program with the terminal, standard input and signals. A task of `orch run` may have
// to wait for a node or an image before.
func (a *attachment) begin() error {
	if a.cmd.Context().Value(withoutSignals{}) == nil {
		a.begun()
		go a.passSignals()
	}
	if err := a.takeTerminal(); err != nil {
		return err
	}
	if a.stdin {
		go a.sendInput()
	}
	return nil
}

// takeTerminal passes keys to the program as they are typed, if it has a terminal.
func (a *attachment) takeTerminal() error {
	in, ok := a.cmd.InOrStdin().(*os.File)
	if !ok || !a.tty || !a.stdin {
		return nil
	}
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return fmt.Errorf("set up the terminal: %w", err)
	}
	a.restore = func() { _ = term.Restore(int(in.Fd()), before) }
	return nil
}

// sendInput sends standard input to the program.
func (a *attachment) sendInput() {
	in := a.cmd.InOrStdin()
	if a.tty {
		in = terminal.Keys(in)
	}
	if _, err := io.Copy(a.stream.Writer(api.FrameData), in); err == nil {
		_ = a.stream.Send(&rpc.Frame{Kind: api.FrameEnd})
	}
}

// passSignals passes on signals and the terminal's size. With a terminal, Ctrl-C is input. The third
// interrupt ends the connection, and with it the program.
func (a *attachment) passSignals() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	signals, resized := make(chan os.Signal, 8), terminal.Resizes(ctx, a.cmd.OutOrStdout())
	signal.Notify(signals, slices.Collect(maps.Keys(signalNames))...)
	defer signal.Stop(signals)
	for ends := 0; ends < 3; {
		select {
		case s := <-signals:
			if ends++; a.tty { // from another process
				ends = 3
			}
			go func() { _ = a.stream.Send(&rpc.Frame{Kind: api.FrameSignal, Data: []byte(signalNames[s])}) }() // blocks while the program reads no input
		case <-resized:
			if a.tty {
				_ = a.stream.SendJSON(api.FrameSize, SizeOf(a.cmd.OutOrStdout()))
			}
		}
	}
	a.stream.Close()
}

// signalNames has the signals that the program gets. On Windows, Ctrl-C is SIGINT, and a closed console SIGTERM.
var signalNames = map[os.Signal]string{syscall.SIGINT: "SIGINT", syscall.SIGTERM: "SIGTERM", syscall.SIGQUIT: "SIGQUIT", syscall.SIGHUP: "SIGHUP"}

// SizeOf returns the size of the user's terminal, for a task's terminal.
func SizeOf(out io.Writer) api.TerminalSize {
	height, width := terminal.Size(out)
	return api.TerminalSize{Height: uint(height), Width: uint(width)}
}

// output prints the program's output, and returns its exit code.
func (a *attachment) output() (code int, err error) {
	for {
		f, err := a.stream.Receive()
		if errors.Is(err, io.EOF) {
			return 0, errors.New("lost the connection to the task; the command was ended")
		}
		if err != nil {
			return 0, Lost(err)
		}
		switch f.Kind {
		case api.FrameNotice:
			fmt.Fprintln(a.cmd.ErrOrStderr(), string(f.Data))
		case api.FrameStarted:
			if err = a.begin(); err == nil && a.tty {
				err = a.stream.SendJSON(api.FrameSize, SizeOf(a.cmd.OutOrStdout())) // it may have changed
			}
		case api.FrameData:
			_, err = terminal.Unfiltered(a.cmd.OutOrStdout()).Write(f.Data)
		case api.FrameStderr:
			_, err = terminal.Unfiltered(a.cmd.ErrOrStderr()).Write(f.Data)
		case api.FrameExit:
			var exit api.Exit
			err = json.Unmarshal(f.Data, &exit)
			return exit.Code, err
		}
		if err != nil {
			return 0, err
		}
	}
}
