// Package ballast delays garbage collections. The runtime collects when the heap has grown by a share of its size,
// which is very often if the heap is small.
package ballast

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// New returns an allocation that the collector counts, but that uses no physical memory. Go may
// have zeroed the allocation, so New returns its pages to the kernel.
func New(size int) []byte {
	ballast := make([]byte, size)
	_ = unix.Madvise(wholePages(ballast), unix.MADV_DONTNEED) // a failure only costs memory
	return ballast
}

// wholePages returns the pages of the kernel that lie completely within b.
func wholePages(b []byte) []byte {
	size := os.Getpagesize()
	b = b[-uintptr(unsafe.Pointer(&b[0]))%uintptr(size):]
	return b[:len(b)/size*size]
}
