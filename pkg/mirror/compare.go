package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/wait"
)

// This comparison is for a link with a process of version 0.4. The others compare by themselves: see repair.go.

// Copies are compared in chunks, by a checksum of each block. chunkPause throttles that to 100 MB a second.
const (
	chunkSize  = 1 << 20
	chunkPause = 10 * time.Millisecond
)

type checksums [chunkSize / blockSize]uint32

// reader returns the checksums of the chunk at an offset, from the disk.
type reader func(offset int64) (checksums, error)

func (v *Volume) scan(use func(reader) error) error {
	f, err := os.OpenFile(v.image(), os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	chunk, err := newBuffer(chunkSize)
	if err != nil {
		return err
	}
	err = use(func(offset int64) (sums checksums, _ error) {
		if _, err := f.ReadAt(chunk, offset); err != nil {
			return sums, err
		}
		for i := range sums {
			sums[i] = crc32.ChecksumIEEE(chunk[i*blockSize:][:blockSize])
		}
		return sums, nil
	})
	return errors.Join(err, unix.Munmap(chunk))
}

// ServeSums answers the Compare of another copy, until that ends.
func (v *Volume) ServeSums(conn io.ReadWriter) error {
	return v.scan(func(read reader) error {
		var offset int64
		for binary.Read(conn, binary.BigEndian, &offset) == nil {
			sums, err := read(offset)
			if err != nil {
				return err
			}
			if err := binary.Write(conn, binary.BigEndian, sums); err != nil {
				return err
			}
		}
		return nil
	})
}

// Compare reports whether another copy is equal to this one, while both are in use. A block differs if it stays
// different and unchanged for longer than a write may take. So the result holds only if the link has held meanwhile.
// After an error, equal means nothing.
func (v *Volume) Compare(ctx context.Context, conn io.ReadWriter) (equal bool, _ error) {
	equal = true
	err := v.scan(func(read reader) (err error) {
		for offset := int64(0); equal && offset < v.Size(); offset += chunkSize {
			if !wait.Sleep(ctx, chunkPause) {
				return nil
			}
			equal, err = compareChunk(ctx, read, conn, offset, 2*v.host.Stall)
			if err != nil {
				return err
			}
		}
		return nil
	})
	return equal, errors.Join(err, ctx.Err())
}

// compareChunk reads a chunk of both copies again and again, until each block was equal once or has been written to.
func compareChunk(ctx context.Context, read reader, conn io.ReadWriter, offset int64, patience time.Duration) (bool, error) {
	var first checksums
	var cleared [len(first)]bool
	began := time.Now()
	for round := 0; ; round++ {
		overdue := time.Since(began) > patience // before the reads, so the last round begins after the patience
		own, other, err := readBoth(read, conn, offset)
		if err != nil {
			return false, err
		}
		if round == 0 {
			first = own
		}
		for i := range own {
			if own[i] == other[i] || own[i] != first[i] {
				cleared[i] = true
			}
		}
		if !slices.Contains(cleared[:], false) {
			return true, nil
		}
		if overdue || !wait.Sleep(ctx, 10*chunkPause) {
			return false, nil
		}
	}
}

// readBoth returns the checksums of a chunk in both copies. The two disks read at the same time.
func readBoth(read reader, conn io.ReadWriter, offset int64) (own, other checksums, err error) {
	if err := binary.Write(conn, binary.BigEndian, offset); err != nil {
		return own, other, err
	}
	own, err = read(offset)
	if err != nil {
		return own, other, err
	}
	err = binary.Read(conn, binary.BigEndian, &other)
	return own, other, err
}
