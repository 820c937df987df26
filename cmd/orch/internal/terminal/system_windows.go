package terminal

import (
	"context"
	"errors"
	"io"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Prepare makes consoles obey escape codes. It ignores other files.
func Prepare(outputs ...*os.File) {
	for _, f := range outputs {
		var mode uint32
		if console := windows.Handle(f.Fd()); windows.GetConsoleMode(console, &mode) == nil {
			_ = windows.SetConsoleMode(console, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) // Windows 10 or newer
		}
	}
}

// Keys returns a reader of the keys of a terminal in raw mode.
func Keys(in io.Reader) io.Reader { return keys{in} }

// keys passes on Ctrl-Z, which package os reports as the end of a console's input.
type keys struct{ io.Reader }

func (k keys) Read(p []byte) (int, error) {
	n, err := k.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		return copy(p, "\x1a"), nil
	}
	return n, err
}

// Resizes gets a value when the size of the terminal has changed, until ctx ends. Windows has no signal for that.
func Resizes(ctx context.Context, out io.Writer) <-chan struct{} {
	resized := make(chan struct{})
	height, width := Size(out)
	go func() {
		for ctx.Err() == nil {
			time.Sleep(250 * time.Millisecond)
			if h, w := Size(out); h != height || w != width {
				height, width = h, w
				select {
				case resized <- struct{}{}:
				case <-ctx.Done():
				}
			}
		}
	}()
	return resized
}

var peekNamedPipe = windows.NewLazySystemDLL("kernel32.dll").NewProc("PeekNamedPipe")

// pipeHasData does not wait: Windows cannot wait for a pipe without reading from it.
func pipeHasData(f *os.File, _ time.Duration) bool {
	var unread uint32
	ok, _, _ := peekNamedPipe.Call(f.Fd(), 0, 0, 0, uintptr(unsafe.Pointer(&unread)), 0)
	return ok != 0 && unread > 0
}
