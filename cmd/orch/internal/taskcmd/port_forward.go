package taskcmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/attach"
	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func NewPortForwardCommand(c *cli.Daemon) *cobra.Command {
	return &cobra.Command{
		Use:   "port-forward TASK|SERVICE [LOCAL:]PORT...",
		Short: "Forward ports of this machine to a task",
		Long: `Forward TCP ports of this machine to a task, until interrupted. The ports need not be published,
and the program may listen on localhost only. orch listens on 127.0.0.1, so only this machine can
connect. For a service, orch chooses a running task. If that task ends, orch chooses another one.`,
		Example: "  orch port-forward blog_db 5432       # then: psql -h 127.0.0.1\n  orch port-forward blog_web.1 8080:80",
		Args:    cli.AtLeastArgs(2, "a task or service, and ports"),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := c.Client()
			if err != nil {
				return err
			}
			limit := math.MaxInt
			if remote, _ := c.Remote(); remote {
				limit = maxForwards
			}
			f := &forwarder{client: client, task: args[0], session: api.NewID(rand.Reader), errOut: cmd.ErrOrStderr(), open: make(chan struct{}, limit)}
			return f.run(cmd.Context(), cmd.OutOrStdout(), args[1:])
		},
	}
}

// maxForwards limits the connections through a manager on another machine. A manager accepts 64 connections
// from a user, and other commands need some of them.
const maxForwards = 48

// forwarder forwards connections to a task.
type forwarder struct {
	client        *rpc.Client
	task, session string
	errOut        io.Writer
	open          chan struct{} // holds a value for each connection; further ones wait while it is full
	full          sync.Once     // tells the user
}

// run forwards all ports until ctx ends.
func (f *forwarder) run(ctx context.Context, out io.Writer, ports []string) error {
	type open struct {
		net.Listener
		port uint16
	}
	var listeners []open
	for _, text := range ports {
		local, port, err := parseForward(text)
		if err != nil {
			return err
		}
		l, err := net.Listen("tcp4", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(local))))
		if err != nil {
			return fmt.Errorf("forward %s: %w; choose another port of this machine, for example 0:%d for a free one", text, err, port)
		}
		defer l.Close()
		listeners = append(listeners, open{l, port})
	}
	stream, to, err := f.attach(ctx, 0)
	if err != nil {
		return err
	}
	stream.Close()
	failed := make(chan error, len(listeners))
	for _, l := range listeners {
		fmt.Fprintf(out, "Forwarding %s to port %d of %s\n", l.Addr(), l.port, to.Task)
		go func() { failed <- f.accept(ctx, l, l.port) }()
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return err
	}
}

// parseForward parses [LOCAL:]PORT.
func parseForward(text string) (local, port uint16, err error) {
	here, there, both := strings.Cut(text, ":")
	if !both {
		there = here
	}
	l, errLocal := strconv.ParseUint(here, 10, 16)
	p, errPort := strconv.ParseUint(there, 10, 16)
	if errLocal != nil || errPort != nil || p == 0 {
		return 0, 0, fmt.Errorf("port %q: give PORT or LOCAL:PORT, for example 8080:80", text)
	}
	return uint16(l), uint16(p), nil
}

// attach opens a stream to a port of the task; 0: only finds the task.
func (f *forwarder) attach(ctx context.Context, port uint16) (*rpc.Duplex, *api.Attached, error) {
	req := &api.AttachRequest{Task: f.task, ID: f.session, Forward: &api.Forward{Port: port}}
	return attach.Open(ctx, f.client, req, func(string) {})
}

func (f *forwarder) accept(ctx context.Context, l net.Listener, port uint16) error {
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		select {
		case f.open <- struct{}{}:
		default:
			f.full.Do(func() {
				fmt.Fprintf(f.errOut, "orch: %d connections are open, as many as possible: others wait until one ends\n", cap(f.open))
			})
			select {
			case f.open <- struct{}{}:
			case <-ctx.Done():
				return errors.Join(ctx.Err(), conn.Close())
			}
		}
		go func() {
			defer func() { <-f.open }()
			if err := f.carry(ctx, conn.(*net.TCPConn), port); err != nil && ctx.Err() == nil {
				fmt.Fprintf(f.errOut, "orch: port %d: %v\n", port, err)
			}
		}()
	}
}

// carry forwards a connection until its end. It returns why the task could not be reached.
func (f *forwarder) carry(ctx context.Context, conn *net.TCPConn, port uint16) error {
	stream, _, err := f.attach(ctx, port)
	if err != nil {
		_ = conn.SetLinger(0)
		_ = conn.Close()
		return err
	}
	defer stream.Close()
	err = rpc.Carry(ctx, conn, stream)
	if answer := new(api.Error); errors.As(err, &answer) {
		return answer
	}
	if err == nil {
		_, _ = stream.Receive() // the task's node has received everything
	}
	return nil // a connection may break
}
