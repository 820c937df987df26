package freezer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/base/detached"
)

// StartGuard starts a process that ends the records' pauses after limit, or when this process ends. The command
// must call RunGuard with the arguments that are appended to it. StartGuard returns when the guard is ready.
// Dismiss ends the pauses too, and waits for the guard's end.
func StartGuard(ctx context.Context, command []string, limit time.Duration, records []Record) (dismiss func(), err error) {
	cmd := detached.Command(command[0], slices.Concat(command[1:], []string{limit.String()})...)
	for _, r := range records {
		cmd.Args = append(cmd.Args, string(r))
	}
	alive, err := cmd.StdinPipe()
	if err == nil {
		err = detached.Start(ctx, cmd)
	}
	if err != nil {
		return nil, fmt.Errorf("start the guard of the pause: %w", err)
	}
	return func() {
		_ = alive.Close()
		_ = cmd.Wait() // the guard has printed its error
	}, nil
}

// RunGuard is the process of StartGuard. The kernel closes its standard input when its parent ends. The end of
// ctx also ends the pauses.
func RunGuard(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New("the guard of a pause needs a limit")
	}
	limit, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	var records []Record
	for _, path := range args[1:] {
		records = append(records, Record(path))
	}
	signal.Ignore(syscall.SIGPIPE)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	fmt.Println("ready")
	<-ctx.Done()
	return EndAll(records)
}
