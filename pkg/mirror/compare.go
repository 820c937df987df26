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
	chunk, err := unix.Mmap(-1, 0, chunkSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON) // aligned for direct I/O
	if err != nil {
		return err
	}
	return errors.Join(use(func(offset int64) (sums checksums, _ error) {
		_, err := f.ReadAt(chunk, offset)
		for i := range sums {
			sums[i] = crc32.ChecksumIEEE(chunk[i*blockSize:][:blockSize])
		}
		return sums, err
	}), unix.Munmap(chunk))
}

// ServeSums answers the Compare of another copy, until that ends.
func (v *Volume) ServeSums(conn io.ReadWriter) error {
	return v.scan(func(read reader) error {
		for offset := int64(0); binary.Read(conn, binary.BigEndian, &offset) == nil; {
			sums, err := read(offset)
			if err == nil {
				err = binary.Write(conn, binary.BigEndian, sums)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// Compare reports whether another copy is equal to this one, while both are in use. A block differs if it stays
// different and unchanged for longer than a write may take. So the result holds only if the link has held meanwhile.
func (v *Volume) Compare(ctx context.Context, conn io.ReadWriter) (equal bool, err error) {
	equal = true
	err = v.scan(func(read reader) (err error) {
		for offset := int64(0); offset < v.Size() && equal && err == nil && wait.Sleep(ctx, chunkPause); offset += chunkSize {
			equal, err = compareChunk(ctx, read, conn, offset, 2*v.host.Stall)
		}
		return errors.Join(err, ctx.Err())
	})
	return equal, err
}

func compareChunk(ctx context.Context, read reader, conn io.ReadWriter, offset int64, patience time.Duration) (bool, error) {
	var first, own, other checksums
	var cleared [len(own)]bool
	for began, round := time.Now(), 0; ; round++ {
		overdue := time.Since(began) > patience
		err := binary.Write(conn, binary.BigEndian, offset)
		if err == nil {
			own, err = read(offset)
		}
		if err == nil {
			err = binary.Read(conn, binary.BigEndian, &other)
		}
		if round == 0 {
			first = own
		}
		for i := range own {
			cleared[i] = cleared[i] || own[i] == other[i] || own[i] != first[i]
		}
		if equal := !slices.Contains(cleared[:], false); equal || overdue || err != nil || !wait.Sleep(ctx, 10*chunkPause) {
			return equal, err
		}
	}
}
