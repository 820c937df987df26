package blockdev

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/base/tree"
)

// previousName is a whole but stale image, which a node keeps while it fills a new one. It goes when a note says that
// the new one is whole.
const previousName = "previous.img"

func (v *Volume) previous() string { return filepath.Join(v.dir, previousName) }

// HasPrevious reports whether the copy has a previous image.
func (v *Volume) HasPrevious() bool {
	_, err := os.Stat(v.previous())
	return !errors.Is(err, fs.ErrNotExist)
}

// DropPrevious deletes the previous image, if there is one.
func (v *Volume) DropPrevious() error { return os.RemoveAll(v.previous()) }

// KeepAside makes a whole image the previous one. The copy then has no image, until the next Reserve.
func (v *Volume) KeepAside() error {
	if err := v.dropMarks(); err != nil {
		return err
	}
	if err := os.Rename(v.image(), v.previous()); err != nil {
		return err
	}
	return tree.SyncName(v.previous())
}

// FallBack gives up an incomplete image for the previous one. It does nothing if there is none, or the image is whole.
// The copy's process must have ended. The note keeps its epoch, so the copy is only good for Retire afterwards.
func (v *Volume) FallBack() error {
	if !v.HasPrevious() {
		return nil
	}
	note, err := v.Note()
	if err != nil || note.Whole && v.Size() > 0 {
		return err
	}
	if err := os.RemoveAll(v.image()); err != nil {
		return err
	}
	note.Whole = true
	if err := v.SetNote(note); err != nil {
		return err
	}
	if err := os.Rename(v.previous(), v.image()); err != nil {
		return err
	}
	return tree.SyncName(v.image())
}
