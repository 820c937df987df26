package mirrors

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/mirror"
	"github.com/orch-dev/orch/pkg/overview"
	"github.com/orch-dev/orch/pkg/tree"
	"github.com/orch-dev/orch/pkg/volume"
	"github.com/orch-dev/orch/pkg/wait"
)

// contentDir is the directory of an image that has the volume's files. The engine uses the same name.
const contentDir = "_data"

// make makes the first copy, with the files of the plain volume if there is one. That volume is not changed.
func (c *kept) make(ctx context.Context, m *api.Mirror, old api.MirrorCopy) (note api.MirrorCopy, _ error) {
	if old.Whole && old.Primary && c.Size() == m.Size { // only the proposal has failed
		return old, nil
	}
	plain, err := c.Engine.CreateVolume(ctx, c.Name, m.Stack, nil)
	if note = (api.MirrorCopy{ID: m.ID, Cluster: m.Cluster}); err == nil {
		err = errors.Join(c.SetNote(note), c.Format(ctx, m.Size))
	}
	if err == nil {
		err = c.Open(ctx, func(top string) error { return c.Machine.CopyContent(ctx, plain, filepath.Join(top, contentDir)) })
	}
	if note.Whole = err == nil; err != nil {
		_ = c.Remove() // it only takes room
	}
	return note, err
}

// copyContent copies a directory. A missing one counts as empty.
func copyContent(ctx context.Context, from, to string) error {
	resolved, err := filepath.EvalSymlinks(from)
	if errors.Is(err, fs.ErrNotExist) {
		return errors.Join(os.Mkdir(to, 0o755), tree.SyncName(to))
	}
	return errors.Join(err, tree.Copy(ctx, resolved, to))
}

// setAside removes a volume's plain content, which its mirror would hide. Files go to a new volume.
func (c *kept) setAside(ctx context.Context, content string) error {
	switch empty, err := c.Machine.Empty(content); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case empty:
		return c.Machine.Remove(content)
	}
	aside, err := c.Engine.CreateVolume(ctx, c.Name+"_plain-"+date(), "", nil)
	if err == nil {
		err = errors.Join(c.Machine.Remove(aside), c.Machine.Rename(content, aside))
	}
	return errors.Join(err, c.Machine.SyncName(aside), c.Machine.SyncName(content))
}

// removeShell removes the engine's volume if it has no content: only a mirror was mounted there.
func (c *kept) removeShell(ctx context.Context) error {
	content, err := c.Engine.VolumePath(ctx, c.Name)
	if api.CodeOf(err) == api.CodeNotFound {
		return nil
	} else if _, missing := c.Machine.Lstat(content); err != nil || !errors.Is(missing, fs.ErrNotExist) {
		return err
	}
	return c.Engine.RemoveVolume(ctx, c.Name)
}

// unfold copies the files of an image to a plain volume, in place of its content.
func (c *kept) unfold(ctx context.Context, from Copy, name, stack string) error {
	content, err := c.Engine.CreateVolume(ctx, name, stack, nil)
	if err != nil {
		return err
	}
	next := filepath.Join(filepath.Dir(content), "orch-unfold")
	defer func() { _ = c.Machine.RemoveAll(next) }()
	// The content goes first: a backup or `orch volume use` would take the engine's new, empty directory.
	if err = errors.Join(c.Machine.RemoveAll(next), from.Clear(ctx)); err == nil {
		err = c.setAside(ctx, content)
	}
	if err == nil {
		err = from.Open(ctx, func(top string) error {
			used, _ := c.Machine.Usage(ctx, filepath.Join(top, contentDir)) // the copying has the better error
			if free, err := c.Machine.Free(filepath.Dir(content)); err == nil && used > free-reserve {
				return errors.New("the engine's disk has no room for " + overview.Bytes(used))
			}
			return c.Machine.CopyContent(ctx, filepath.Join(top, contentDir), next)
		})
	}
	if err != nil {
		return err
	}
	return errors.Join(c.Machine.Rename(next, content), c.Machine.SyncName(content), from.Clear(ctx))
}

// end carries out api.MirrorUnfold or api.MirrorDelete. A restore does without a copy that is missing or damaged.
func (c *kept) end(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	if c.primary.ended != m.Epoch {
		err := c.checkCopy(ctx, m, note)
		switch {
		case m.Order == api.MirrorDelete:
			err = errors.Join(c.Clear(ctx), c.removeShell(ctx), c.Remove()) // a copy that outlives the record would come back
		case err != nil && m.Ending == "":
			lost := volume.Proposal{Kind: volume.End, Why: err.Error()}
			if err = c.removeShell(ctx); err == nil {
				_, err = c.propose(ctx, m, lost)
			}
			return err
		case err == nil:
			err = c.unfold(ctx, c.Copy, c.Name, m.Stack)
		}
		if err != nil {
			return c.fail(ctx, m, err)
		}
		c.primary.ended = m.Epoch
	}
	if _, err := c.propose(ctx, m, volume.Proposal{Kind: volume.End}); err != nil {
		return err
	}
	return c.Remove()
}

// retire takes a copy out of the way whose mirror has ended without this node. Its files may be the only ones, so
// they become a plain volume. A primary's files get the volume's own name, if no mirror and no volume has that.
func (c *kept) retire(ctx context.Context, note api.MirrorCopy, nameIsFree bool, loops *sync.WaitGroup) error {
	if err := errors.Join(c.unmount(ctx, note), c.removeShell(ctx)); err != nil {
		return err
	}
	if !note.Whole || c.Size() == 0 {
		return c.Remove()
	}
	suffix := "_mirror-" + date()
	if _, err := c.Engine.VolumePath(ctx, c.Name); nameIsFree && note.Primary && api.CodeOf(err) == api.CodeNotFound {
		suffix = ""
	}
	retired, err := c.Retire(suffix)
	if err == nil {
		loops.Go(func() { c.unfoldRetired(ctx, retired.Name) })
	}
	return err
}

func date() string { return time.Now().UTC().Format("20060102-150405") }

// comesBack reports whether a retired copy is about to become the volume with this name.
func (k *Keeper) comesBack(name string) bool {
	return k.Machine.Volume(name+mirror.RetiredMark).Size() > 0
}

// unfoldRetired tries until it succeeds.
func (c *kept) unfoldRetired(ctx context.Context, retired string) {
	v, name := c.Machine.Volume(retired), strings.Replace(retired, mirror.RetiredMark, "", 1)
	wait.Poll(ctx, faultMemory, func() bool {
		err := c.unfold(ctx, v, name, "")
		if err == nil {
			err = v.Remove()
		}
		c.Log.Warn("turning the copy of an earlier mirror into a plain volume", "volume", name, "err", err)
		return err == nil
	})
}
