package blockdev

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// Marks hold only while all writes pass a copy's process. This file notices other writers, such as xfs_repair.

// A crash leaves no seal. So a process touches its marks at each touchInterval, and an image that is newer than
// its marks by crashSlack was written after the crash.
const (
	touchInterval = 10 * time.Second
	crashSlack    = time.Minute
)

// keepTouching ignores errors: at worst, the join after a crash compares everything.
func (m *marks) keepTouching(life context.Context) {
	for wait.Sleep(life, touchInterval) {
		_ = os.Chtimes(m.file.Name(), time.Time{}, time.Now())
	}
}

// parseHeaderOfMarks returns zero for a damaged file.
func parseHeaderOfMarks(stored []byte) (header marksHeader) {
	if err := json.Unmarshal(stored[:min(len(stored), noteSize)], &header); err != nil {
		return marksHeader{}
	}
	return header
}

// tokensFor returns the tokens that hold for an image. marks is the file of the header.
func (h marksHeader) tokensFor(image, marks fs.FileInfo) Tokens {
	wasWritten := h.Sealed != image.ModTime().UnixNano()
	if h.Sealed == 0 {
		wasWritten = image.ModTime().Sub(marks.ModTime()) > crashSlack
	}
	if wasWritten || image.Size() < h.Size {
		return h.givenUp()
	}
	return h.Tokens
}

// Tokens returns the copy's tokens. They are zero if they cannot be read.
func (v *Volume) Tokens() Tokens {
	image, err := os.Stat(v.image())
	if note, _ := v.readNote(); err != nil || !note.KeepsMarks {
		return Tokens{}
	}
	marks, err := os.Stat(filepath.Join(v.dir, marksName))
	if err != nil {
		return Tokens{}
	}
	return v.header().tokensFor(image, marks)
}

// header returns the header of the copy's marks; zero if it cannot be read.
func (v *Volume) header() marksHeader {
	stored, _ := os.ReadFile(filepath.Join(v.dir, marksName))
	return parseHeaderOfMarks(stored)
}

// dropUntrustedMarks drops marks that have outlived their image or a part of it, or that an older version has ignored.
func (v *Volume) dropUntrustedMarks() error {
	if note, _ := v.readNote(); note.KeepsMarks && v.Size() >= max(v.header().Size, 1) {
		return nil
	}
	return v.dropMarks()
}

// dropMarks must come before each change of the image that no process marks.
func (v *Volume) dropMarks() error {
	path := filepath.Join(v.dir, marksName)
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return tree.SyncName(path)
}
