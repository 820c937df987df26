package door

import (
	"os"
	"runtime/debug"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// tuneCollector starts a garbage collection when the heap has grown by 20% instead of 100%, and by at
// least 13 MB. That saves memory with thousands of connections, and CPU time with few.
var tuneCollector = sync.OnceValue(func() []byte {
	debug.SetGCPercent(20)
	return newBallast()
})

const ballastSize = 64 << 20

// newBallast returns an allocation that the collector counts, but that uses no physical memory. Go may
// have zeroed the allocation, so newBallast returns its pages to the kernel.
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
