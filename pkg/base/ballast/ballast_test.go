package ballast

import (
	"bytes"
	"os"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The ballast takes no memory, also if the heap gives it pages that were in use.
func TestBallast(t *testing.T) {
	const ballastSize = 64 << 20
	runtime.KeepAlive(bytes.Repeat([]byte{1}, ballastSize))
	runtime.GC()
	ballast, size := New(ballastSize), os.Getpagesize()
	ballast = wholePages(ballast)
	pages := make([]byte, len(ballast)/size)
	if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&ballast[0])), uintptr(len(ballast)), uintptr(unsafe.Pointer(&pages[0]))); errno != 0 {
		t.Fatal(errno)
	}
	if resident := bytes.Count(pages, []byte{1}) * size; resident > ballastSize/4 {
		t.Errorf("%d MB are resident", resident>>20)
	}
}
