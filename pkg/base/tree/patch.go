package tree

import (
	"bufio"
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Large suspects are patched page by page before rsync runs, and rsync then skips their content. rsync would search
// for moved data at every byte of a changed page. For a database that takes most of a move's downtime.
//
// For each file the sender writes a path and a patchHeader. The receiver answers with 0 if it lacks the file, or with
// 1 and a tag for each page. The sender writes the offset and data of each page that differs, and then the offset -1.
// An empty path ends the patches.

const (
	pageSize     = 8 << 10
	tagSize      = 16
	minPatchSize = 1 << 20
	maxPatches   = 4096 // further files are left to rsync
)

type patchHeader struct {
	Size, Seconds, Nanoseconds int64
	Key                        [16]byte
}

// eachPage visits the pages of f with their tags. A tag is a GMAC, which is much faster than SHA-256. The key is
// random and secret, so a container cannot make two pages with one tag.
func (h *patchHeader) eachPage(f *os.File, visit func(offset int64, page, tag []byte) error) error {
	block, err := aes.NewCipher(h.Key[:])
	if err != nil {
		return err
	}
	mac, err := cipher.NewGCM(block)
	if err != nil {
		return err
	}
	from := bufio.NewReaderSize(io.NewSectionReader(f, 0, h.Size), 256<<10)
	nonce, tag := make([]byte, mac.NonceSize()), make([]byte, tagSize)
	for offset := int64(0); offset < h.Size; offset += pageSize {
		page, err := from.Peek(int(min(pageSize, h.Size-offset)))
		if err != nil {
			return fmt.Errorf("read %s: %w", f.Name(), err)
		}
		if err := visit(offset, page, mac.Seal(tag[:0], nonce, nil, page)); err != nil {
			return err
		}
		_, _ = from.Discard(len(page)) // is buffered
	}
	return nil
}

// openRegular returns nil unless path is a regular file. Other cases are left to rsync.
func openRegular(root *os.Root, path string, flag int) (*os.File, os.FileInfo) {
	// A link among the parents would lead to another file of the tree.
	for parent := filepath.Dir(path); parent != "." && parent != "/"; parent = filepath.Dir(parent) {
		if info, err := root.Lstat(parent); err != nil || !info.IsDir() {
			return nil, nil
		}
	}
	if info, err := root.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return nil, nil
	}
	f, err := root.OpenFile(path, flag|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		_ = f.Close()
		return nil, nil
	}
	return f, info
}

// sendPatches relies on out to keep its first error until a Flush.
func sendPatches(dir string, paths []string, in *bufio.Reader, out *bufio.Writer) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, path := range paths {
		if err := sendPatch(root, path, in, out); err != nil {
			return err
		}
	}
	return out.WriteByte(0)
}

func sendPatch(root *os.Root, path string, in *bufio.Reader, out *bufio.Writer) error {
	f, info := openRegular(root, path, os.O_RDONLY)
	if f == nil {
		return nil
	}
	defer f.Close()
	h := patchHeader{Size: info.Size(), Seconds: info.ModTime().Unix(), Nanoseconds: int64(info.ModTime().Nanosecond())}
	_, _ = rand.Read(h.Key[:]) // never fails
	_, _ = out.WriteString(path + "\x00")
	if err := errors.Join(binary.Write(out, binary.BigEndian, &h), out.Flush()); err != nil {
		return err
	}
	if present, err := in.ReadByte(); err != nil || present == 0 {
		return err
	}
	theirs := make([]byte, tagSize)
	err := h.eachPage(f, func(offset int64, page, tag []byte) error {
		if _, err := io.ReadFull(in, theirs); err != nil || bytes.Equal(tag, theirs) {
			return err
		}
		_ = binary.Write(out, binary.BigEndian, offset)
		_, err := out.Write(page)
		return err
	})
	if err != nil {
		return err
	}
	return binary.Write(out, binary.BigEndian, int64(-1))
}

// receivePatch may still write to out after an error.
func receivePatch(root *os.Root, path string, in *bufio.Reader, out io.Writer) error {
	var h patchHeader
	if err := binary.Read(in, binary.BigEndian, &h); err != nil {
		return err
	}
	f, _ := openRegular(root, path, os.O_RDWR)
	if f == nil {
		_, err := out.Write([]byte{0})
		return err
	}
	defer f.Close()
	if err := f.Truncate(h.Size); err != nil {
		return err
	}
	tagged, applied := make(chan error, 1), make(chan error, 1)
	go func() { tagged <- h.writeTags(f, out) }()
	go func() { applied <- h.applyPages(f, in) }()
	for range 2 {
		var err error
		select {
		case err = <-tagged:
		case err = <-applied:
		}
		if err != nil {
			return err
		}
	}
	// A time that this call cannot express differs from the original's, and rsync compares the file again.
	return root.Chtimes(path, time.Time{}, time.Unix(h.Seconds, h.Nanoseconds))
}

// writeTags leaves errors of the stream to its reader, which also gets their cause.
func (h *patchHeader) writeTags(f *os.File, to io.Writer) error {
	out := bufio.NewWriter(to)
	_ = out.WriteByte(1)
	err := h.eachPage(f, func(_ int64, _, tag []byte) error {
		_, _ = out.Write(tag)
		return nil
	})
	_ = out.Flush()
	return err
}

func (h *patchHeader) applyPages(f *os.File, in io.Reader) error {
	buffer, zeros := make([]byte, pageSize), make([]byte, pageSize)
	for {
		var offset int64
		if err := binary.Read(in, binary.BigEndian, &offset); err != nil || offset < 0 {
			return err
		}
		if offset >= h.Size {
			return fmt.Errorf("a patch for %s is beyond the file's end", f.Name())
		}
		page := buffer[:min(pageSize, h.Size-offset)]
		if _, err := io.ReadFull(in, page); err != nil {
			return err
		}
		if bytes.Equal(page, zeros) && punchHole(f, offset) {
			continue
		}
		if _, err := f.WriteAt(page, offset); err != nil {
			return err
		}
	}
}

func punchHole(f *os.File, offset int64) bool {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, pageSize) == nil
}
