package blockdev

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
)

// A copy is a directory with an image of an XFS file system, a note, and marks.
const (
	imageName = "disk.img"
	noteName  = "copy.json"
	// noteSize is a sector. The note is overwritten in place, which is atomic, and works on a full disk.
	noteSize = 512
	// RetiredMark separates a volume's name from the suffix of a retired copy.
	RetiredMark = "@"
)

func (v *Volume) image() string { return filepath.Join(v.dir, imageName) }

// storedNote is the content of a note.
type storedNote struct {
	api.MirrorCopy
	// KeepsMarks is missing if version 0.4 has written the note. That version then also writes to the image, without marks.
	KeepsMarks bool `json:"keepsMarks,omitempty"`
}

// Note returns the copy's note. It is zero if there is no copy.
func (v *Volume) Note() (api.MirrorCopy, error) {
	note, err := v.readNote()
	return note.MirrorCopy, err
}

func (v *Volume) readNote() (note storedNote, _ error) {
	data, err := os.ReadFile(filepath.Join(v.dir, noteName))
	if errors.Is(err, fs.ErrNotExist) {
		return note, nil
	}
	if err != nil {
		return note, fmt.Errorf("read the note of %s: %w", v.dir, err)
	}
	data = bytes.Trim(data, "\x00")
	if len(data) == 0 { // a crash in the first SetNote
		return note, nil
	}
	if err := json.Unmarshal(data, &note); err != nil {
		return note, fmt.Errorf("read the note of %s: %w", v.dir, err)
	}
	return note, nil
}

// SetNote writes the note to disk.
func (v *Volume) SetNote(note api.MirrorCopy) error {
	data, err := json.Marshal(storedNote{MirrorCopy: note, KeepsMarks: true})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(v.dir, 0o700); err != nil {
		return err
	}
	if err := v.dropUntrustedMarks(); err != nil {
		return err
	}
	err = v.edit(noteName, func(f *os.File) error {
		_, err := f.Write(asSector(data))
		return err
	})
	if err == nil && note.Whole && v.Size() > 0 {
		_ = v.DropPrevious() // it only takes room
	}
	return err
}

// asSector pads a line of JSON.
func asSector(data []byte) []byte { return fmt.Appendf(nil, "%-*s\n", noteSize-1, data) }

// edit changes or creates one of the copy's files, and flushes it with its name.
func (v *Volume) edit(name string, change func(*os.File) error) error {
	path := filepath.Join(v.dir, name)
	_, err := os.Stat(path)
	existed := err == nil
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err := change(f); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Sync(); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Close(); err != nil {
		return err
	}
	if existed {
		return nil
	}
	for _, created := range []string{path, v.dir, v.host.StateDir} {
		if err := tree.SyncName(created); err != nil {
			return err
		}
	}
	return nil
}

// Size returns the size of the image; 0 if there is none.
func (v *Volume) Size() int64 {
	info, err := os.Stat(v.image())
	if err != nil {
		return 0
	}
	return info.Size()
}

// Written returns the time of the last write to the image; zero if there is no image.
func (v *Volume) Written() time.Time {
	info, err := os.Stat(v.image())
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// newerFeatures has the options of mkfs.xfs that turn off what Linux 6.1 lacks or calls experimental, the newest first.
// An older mkfs neither knows nor uses the first ones.
var newerFeatures = [][]string{{"-m", "metadir=0"}, {"-i", "exchange=0", "-n", "parent=0"}, {"-i", "nrext64=0"}}

// Format replaces the image by an empty file system.
func (v *Volume) Format(ctx context.Context, size int64) error {
	if err := v.dropMarks(); err != nil {
		return err
	}
	if err := os.RemoveAll(v.image()); err != nil {
		return err
	}
	if err := v.Reserve(size); err != nil {
		return err
	}
	// Every node must be able to mount the image, so newerFeatures are off.
	// Without reflinks, backups make no clones inside the mirror.
	// Inodes have no limit of their own, so the used bytes tell how full the volume is.
	var failure error
	for unknown := range len(newerFeatures) + 1 {
		newer := slices.Concat(newerFeatures[unknown:]...)
		args := append([]string{"-q", "-f", "-K", "-s", fmt.Sprint("size=", blockSize), "-m", "reflink=0,rmapbt=0", "-i", "maxpct=100", v.image()}, newer...)
		out, err := exec.CommandContext(ctx, "mkfs.xfs", args...).CombinedOutput()
		if err == nil {
			return v.Reserve(size)
		}
		failure = fmt.Errorf("mkfs.xfs %s: %s (%w)", v.image(), bytes.TrimSpace(out), err)
	}
	return failure
}

// Open mounts the image alone, while no process has it, and calls use with its top directory. The next join
// compares everything.
func (v *Volume) Open(ctx context.Context, use func(dir string) error) error {
	if err := v.dropMarks(); err != nil {
		return err
	}
	dir := filepath.Join(v.run, openDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	device, err := attachLoop(v.image(), v.Size())
	if err != nil {
		return err
	}
	err = mountXFS(device.Name(), dir, 0)
	device.Close() // a mount keeps the device
	if err == nil {
		err = use(dir)
		err = errors.Join(err, detach(dir))
	}
	return errors.Join(err, awaitUnlocked(ctx, v.image())) // the kernel removes the device in any case
}

// Retire renames the copy, whose process must have ended. So its volume can get another one.
func (v *Volume) Retire(suffix string) (*Volume, error) {
	retired := v.host.Volume(v.Name + RetiredMark + suffix)
	if err := os.Rename(v.dir, retired.dir); err != nil {
		return nil, err
	}
	return retired, tree.SyncName(v.dir)
}

// Remove deletes the copy, whose process must have ended.
// The note goes last, so that the rest is found again after a crash.
func (v *Volume) Remove() error {
	for _, image := range []string{v.previous(), v.image()} {
		if err := os.RemoveAll(image); err != nil {
			return err
		}
	}
	return os.RemoveAll(v.dir)
}
