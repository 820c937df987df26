package door

import (
	"os"
	"runtime/debug"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// tuneCollector makes the process collect garbage after a fifth of its memory instead of all of it, but not
// before 13 MB. That saves memory with thousands of connections, and CPU time with few.
var tuneCollector = sync.OnceValue(func() []byte {
	debug.SetGCPercent(20)
	return newBallast()
})

const ballastSize = 64 << 20

// newBallast returns memory that has no pages: only the collector counts it. Go writes zeros into all of it if
// any part was in use before, so the pages are given back.
func newBallast() []byte {
	ballast := make([]byte, ballastSize)
	_ = unix.Madvise(wholePages(ballast), unix.MADV_DONTNEED) // a failure only costs memory
	return ballast
}

// wholePages returns the pages of the kernel that lie completely within b.
func wholePages(b []byte) []byte {
	size := os.Getpagesize()
	b = b[-uintptr(unsafe.Pointer(&b[0]))%uintptr(size):]
	return b[:len(b)/size*size]
}
