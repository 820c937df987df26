package blockdev

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/tree"
)

// The file of a copy's marks has a header in its first sector, and a regionSet from bitsOffset on. Only the copy's
// process writes it. Without the file, the next join compares everything.
const (
	marksName  = "marks"
	bitsOffset = blockSize
)

// marksHeader is overwritten in place, like the note.
type marksHeader struct {
	Tokens
	// Sealed is the image's modification time when its last process ended, in Unix nanoseconds. It is 0 while a
	// process runs, and after a crash.
	Sealed int64 `json:"sealed,omitempty"`
	Size   int64 `json:"size,omitempty"` // of the image; it may have grown since
}

// marks is the open file. Only one goroutine at a time may use its tokens, and only one its regions.
type marks struct {
	file    *os.File
	image   disk
	tokens  Tokens
	regions regionSet
}

// openMarks opens or creates the marks beside an image. It writes the whole file, so that later writes need no room,
// and because an earlier process may have ended before its flush.
func openMarks(image disk) (*marks, error) {
	info, err := image.Stat()
	if err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(image.dir(), marksName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	own, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	stored, err := io.ReadAll(file)
	if err != nil {
		stored = nil // a bad sector here only costs a comparison
	}
	m := &marks{file: file, image: image, tokens: parseHeaderOfMarks(stored).tokensFor(info, own), regions: stored[min(len(stored), bitsOffset):]}
	if err := m.rewrite(info.Size(), len(stored) == 0); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return m, nil
}

// rewrite writes the tokens first, because they may be given up for marks that are lost.
func (m *marks) rewrite(imageSize int64, isEmpty bool) error {
	if isEmpty {
		_ = avoidCopyOnWrite(m.file) // without it, btrfs needs free space for each mark
	}
	if err := m.setTokens(m.tokens); err != nil {
		return err
	}
	if err := m.resize(imageSize); err != nil {
		return err
	}
	return tree.SyncName(m.file.Name())
}

// resize makes room for the regions of an image of this size.
func (m *marks) resize(imageSize int64) error {
	m.regions = m.regions.resized(imageSize)
	return m.store(m.regions, bitsOffset)
}

// mark returns when the marks of some regions are on the disk.
func (m *marks) mark(s regionRange) error {
	m.regions.addRange(s)
	return m.store(m.regions[s.first/8:s.last/8+1], bitsOffset+int64(s.first/8))
}

// unmark does not wait for the disk: a mark too many is harmless.
func (m *marks) unmark(cleared regionSet) error {
	m.regions.remove(cleared)
	_, err := m.file.WriteAt(m.regions, bitsOffset)
	return err
}

func (m *marks) setTokens(tokens Tokens) error {
	m.tokens = tokens
	return m.storeHeader(marksHeader{Tokens: tokens})
}

// seal notes the image's modification time. Nothing may write to the image or to the marks any more.
func (m *marks) seal() error {
	if err := m.image.Sync(); err != nil {
		return err
	}
	info, err := m.image.Stat()
	if err != nil {
		return err
	}
	return m.storeHeader(marksHeader{Tokens: m.tokens, Sealed: info.ModTime().UnixNano()})
}

func (m *marks) storeHeader(header marksHeader) (err error) {
	if header.Size, err = m.image.size(); err != nil {
		return err
	}
	data, err := json.Marshal(header)
	if err != nil {
		return err
	}
	return m.store(asSector(data), 0)
}

func (m *marks) store(data []byte, offset int64) error {
	if _, err := m.file.WriteAt(data, offset); err != nil {
		return err
	}
	if err := unix.Fdatasync(int(m.file.Fd())); err != nil {
		return fmt.Errorf("flush %s: %w", m.file.Name(), err)
	}
	return nil
}
