//go:build unix

package terminal

import (
	"context"
	"io"
	"os"
	"os/signal"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// Prepare does nothing: terminals of these systems know escape codes.
func Prepare(...*os.File) {}

// Keys returns a reader of the keys of a terminal in raw mode.
func Keys(in io.Reader) io.Reader { return in }

// Resizes gets a value when the size of the terminal has changed, until ctx ends.
func Resizes(ctx context.Context, _ io.Writer) <-chan os.Signal {
	resized := make(chan os.Signal, 1)
	signal.Notify(resized, unix.SIGWINCH)
	context.AfterFunc(ctx, func() { signal.Stop(resized) })
	return resized
}

func pipeHasData(f *os.File, wait time.Duration) bool {
	fd := int(f.Fd())
	_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(wait.Milliseconds())) // only waits
	// Package unix has no common name for FIONREAD.
	fionread := uint(0x541b)
	if runtime.GOOS == "darwin" {
		fionread = 0x4004667f
	}
	n, err := unix.IoctlGetInt(fd, fionread)
	return err == nil && n > 0
}
