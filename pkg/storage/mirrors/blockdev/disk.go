package blockdev

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// disk is a process's own access to its image, beside QEMU's. Both use direct I/O, so each sees the other's finished
// writes. Offsets and lengths are whole blocks, and buffers come from newBuffer.
type disk struct{ *os.File }

func openDisk() (disk, error) {
	path, err := os.Readlink(imageName)
	if err != nil {
		return disk{}, err
	}
	file, err := os.OpenFile(path, os.O_RDWR|unix.O_DIRECT, 0)
	return disk{file}, err
}

// dir returns the copy's directory.
func (d disk) dir() string { return filepath.Dir(d.Name()) }

func (d disk) size() (int64, error) {
	info, err := d.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// newBuffer returns memory that is aligned for direct I/O. The caller frees it with unix.Munmap.
func newBuffer(size int) ([]byte, error) {
	return unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
}

// nextData returns the offset of the next written byte from an offset on, or limit. All bytes before it are zero.
func (d disk) nextData(from, limit int64) int64 {
	at, err := d.Seek(from, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return limit
	case err != nil: // unknown counts as written
		return min(from, limit)
	}
	return min(at, limit)
}

// nextHole returns the end of the written bytes that begin at an offset, or limit.
func (d disk) nextHole(from, limit int64) int64 {
	at, err := d.Seek(from, unix.SEEK_HOLE)
	if err != nil {
		return limit
	}
	return min(max(at, from+blockSize), limit)
}

// written returns the regions that may have other bytes than zeroes.
func (d disk) written(size int64) regionSet {
	regions := newRegionSet(size)
	for at := d.nextData(0, size); at < size; {
		data := regionsOf(at, d.nextHole(at, size)-at)
		regions.addRange(data)
		at = d.nextData((data.last + 1).offset(), size)
	}
	return regions
}

// readRegion reads a region into data, and returns the pieces that it could not read.
func (d disk) readRegion(r region, data []byte) (unreadable pieceSet) {
	if end := (r + 1).offset(); d.nextData(r.offset(), end) == end {
		clear(data)
		return 0
	}
	if _, err := d.ReadAt(data, r.offset()); err == nil {
		return 0
	}
	for piece := range piecesPerRegion {
		if _, err := d.ReadAt(pieceOf(data, piece), r.offset()+int64(piece*pieceSize)); err != nil {
			unreadable |= 1 << piece
		}
	}
	return unreadable
}

// readBlocks reads block by block, and returns the offsets of the blocks that it could not read.
func (d disk) readBlocks(data []byte, offset int64) (unreadable []int64) {
	for at := 0; at < len(data); at += blockSize {
		if _, err := d.ReadAt(data[at:][:blockSize], offset+int64(at)); err != nil {
			unreadable = append(unreadable, offset+int64(at))
		}
	}
	return unreadable
}

// pieceSums has the SHA-256 sum of each piece of a region. A piece of zeroes has the zero value.
type pieceSums [piecesPerRegion][sha256.Size]byte

var zeroPiece [pieceSize]byte

func sumsOf(data []byte) (sums pieceSums) {
	for piece := range sums {
		if content := pieceOf(data, piece); !bytes.Equal(content, zeroPiece[:]) {
			sums[piece] = sha256.Sum256(content)
		}
	}
	return sums
}

// differences returns the pieces whose sums differ.
func (s *pieceSums) differences(other *pieceSums) (differ pieceSet) {
	for piece := range s {
		if s[piece] != other[piece] {
			differ |= 1 << piece
		}
	}
	return differ
}

// zeroes returns the pieces that have only zeroes.
func (s *pieceSums) zeroes() pieceSet { return ^s.differences(&pieceSums{}) }
