package mirrors

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// contentDir is the directory of an image that has the volume's files. The engine uses the same name.
const contentDir = "_data"

// makeFirstCopy makes the first copy, with the files of the plain volume if there is one. That volume is not changed.
func (c *localCopy) makeFirstCopy(ctx context.Context, m *api.Mirror, old api.MirrorCopy) (api.MirrorCopy, error) {
	if old.Whole && old.Primary && c.Size() == m.Size { // only the proposal has failed
		return old, nil
	}
	c.primary.plain = nil
	note := api.MirrorCopy{ID: m.ID, Cluster: m.Cluster}
	if err := c.fillFromPlain(ctx, m, note); err != nil {
		_ = c.Remove() // it only takes room
		return note, err
	}
	note.Whole = true
	return note, nil
}

// lookAtPlain notes the stamp of the plain volume, once for each first copy. The engine makes a missing volume anew, so
// only the stamp shows that the copy has the data.
func (c *localCopy) lookAtPlain(ctx context.Context) error {
	if c.primary.plain != nil || c.Info == nil {
		return nil
	}
	info := c.Info(ctx)
	if info.EngineVersion == "" {
		return fmt.Errorf("read the stamp of volume %s: %w", c.Name, api.ErrRuntimeUnavailable)
	}
	if info.Stamps != nil {
		c.primary.plain = new(info.Stamps[c.Name].Generation)
	}
	return nil
}

// plainHasReturned reports whether the plain volume has got its data back since the first copy was made without it.
func (c *localCopy) plainHasReturned(ctx context.Context) bool {
	return c.primary.plain != nil && c.Info(ctx).Stamps[c.Name].Number > c.primary.plain.Number
}

// fillFromPlain formats the image, and copies the plain volume's files into it. The image comes first: a node without
// room must not create the volume, because that would keep the mirror there.
func (c *localCopy) fillFromPlain(ctx context.Context, m *api.Mirror, incomplete api.MirrorCopy) error {
	if err := c.SetNote(incomplete); err != nil {
		return fmt.Errorf("mark the copy as incomplete: %w", err)
	}
	if err := c.Format(ctx, m.Size); err != nil {
		return c.withRoom(err, m.Size)
	}
	plain, err := c.Engine.CreateVolume(ctx, c.Name, m.Stack, nil)
	if err != nil {
		return err
	}
	return c.Open(ctx, func(top string) error { return c.Machine.CopyContent(ctx, plain, filepath.Join(top, contentDir)) })
}

// withRoom replaces the error of a full disk by one with the free space.
func (c *localCopy) withRoom(failure error, size int64) error {
	room, err := c.Machine.Room()
	if err != nil || !errors.Is(failure, syscall.ENOSPC) {
		return failure
	}
	return fmt.Errorf("a copy needs %s, and the disk has only %s free for mirrors", overview.Bytes(size), overview.Bytes(max(room, 0)))
}

// copyContent copies a directory. A missing one counts as empty.
func copyContent(ctx context.Context, from, to string) error {
	resolved, err := filepath.EvalSymlinks(from)
	if errors.Is(err, fs.ErrNotExist) {
		if err := os.Mkdir(to, 0o755); err != nil {
			return err
		}
		return tree.SyncName(to)
	}
	if err != nil {
		return err
	}
	return tree.Copy(ctx, resolved, to)
}

// setAside removes a volume's plain content, which its mirror would hide. Files go to a new volume.
func (c *localCopy) setAside(ctx context.Context, content string) error {
	switch empty, err := c.Machine.Empty(content); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case empty:
		return c.Machine.Remove(content)
	}
	aside, err := c.Engine.CreateVolume(ctx, c.Name+"_plain-"+date(), "", nil)
	if err != nil {
		return err
	}
	if err := c.Machine.Remove(aside); err != nil {
		return err
	}
	if err := c.Machine.Rename(content, aside); err != nil {
		return err
	}
	if err := c.Machine.SyncName(aside); err != nil {
		return err
	}
	return c.Machine.SyncName(content)
}

// removeMountPoint removes the engine's volume if it has no content: only a mirror was mounted there.
func (c *localCopy) removeMountPoint(ctx context.Context) error {
	content, err := c.Engine.VolumePath(ctx, c.Name)
	if api.CodeOf(err) == api.CodeNotFound {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = c.Machine.Lstat(content)
	if mayHaveContent := !errors.Is(err, fs.ErrNotExist); mayHaveContent {
		return nil
	}
	return c.Engine.RemoveVolume(ctx, c.Name)
}

// copyToPlain copies the files of an image to a plain volume, in place of its content.
func (c *localCopy) copyToPlain(ctx context.Context, from Copy, name, stack string) error {
	content, err := c.Engine.CreateVolume(ctx, name, stack, nil)
	if err != nil {
		return err
	}
	next := filepath.Join(filepath.Dir(content), "orch-unfold")
	defer func() { _ = c.Machine.RemoveAll(next) }()
	if err := c.Machine.RemoveAll(next); err != nil {
		return err
	}
	if err := from.Clear(ctx); err != nil {
		return err
	}
	// The content goes first: a backup or `orch volume use` would take the engine's new, empty directory.
	if err := c.setAside(ctx, content); err != nil {
		return err
	}
	if err := from.Open(ctx, func(top string) error { return c.copyIfFits(ctx, filepath.Join(top, contentDir), next) }); err != nil {
		return err
	}
	if err := c.Machine.Rename(next, content); err != nil {
		return err
	}
	if err := c.Machine.SyncName(content); err != nil {
		return err
	}
	return from.Clear(ctx)
}

// copyIfFits copies a directory to the engine's disk, unless that would fill the disk.
func (c *localCopy) copyIfFits(ctx context.Context, from, to string) error {
	used, _ := c.Machine.Usage(ctx, from) // the copying has the better error
	free, err := c.Machine.Free(filepath.Dir(to))
	if err == nil && used > free-reserve {
		return errors.New("the engine's disk has no room for " + overview.Bytes(used))
	}
	return c.Machine.CopyContent(ctx, from, to)
}

// end carries out api.MirrorUnfold or api.MirrorDelete, and tells the leader.
func (c *localCopy) end(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	switch {
	case c.primary.ended == m.Epoch: // only the proposal has failed
	case m.Order == api.MirrorDelete:
		if err := c.deleteCopy(ctx); err != nil {
			return c.fail(ctx, m, err)
		}
	default:
		err := c.checkCopy(ctx, m, note, blockdev.CheckMount)
		if isRestore := m.Ending == ""; err != nil && isRestore {
			return c.endWithoutCopy(ctx, m, err)
		}
		if err != nil {
			return c.fail(ctx, m, err)
		}
		if err := c.copyToPlain(ctx, c.Copy, c.Name, m.Stack); err != nil {
			return c.fail(ctx, m, err)
		}
	}
	c.primary.ended = m.Epoch
	if _, err := c.propose(ctx, m, volume.Proposal{Kind: volume.End}); err != nil {
		return err
	}
	return c.Remove()
}

// deleteCopy deletes the primary's copy before the record ends: a copy that outlives the record would come back.
// The image goes last, so the mirror stays whole if the engine refuses.
func (c *localCopy) deleteCopy(ctx context.Context) error {
	if err := c.Clear(ctx); err != nil {
		return err
	}
	if err := c.removeMountPoint(ctx); err != nil {
		return err
	}
	return c.Remove()
}

// endWithoutCopy lets a restore go on although the primary's copy is missing or damaged.
func (c *localCopy) endWithoutCopy(ctx context.Context, m *api.Mirror, damage error) error {
	if err := c.removeMountPoint(ctx); err != nil {
		return err
	}
	_, err := c.propose(ctx, m, volume.Proposal{Kind: volume.End, Why: damage.Error()})
	return err
}

// retire takes a copy out of the way whose mirror has ended without this node. Its files may be the only ones, so
// they become a plain volume. It never gets the volume's own name: even a primary's files may be stale.
func (c *localCopy) retire(ctx context.Context, note api.MirrorCopy, loops *sync.WaitGroup) error {
	written := c.Written() // the unmount may write again
	if err := c.unmount(ctx, note); err != nil {
		return err
	}
	if err := c.removeMountPoint(ctx); err != nil {
		return err
	}
	if !note.Whole || c.Size() == 0 { // the node may have kept an earlier image
		if err := c.FallBack(); err != nil {
			return err
		}
		note, err := c.Note()
		if err != nil {
			return err
		}
		if !note.Whole || c.Size() == 0 {
			return c.Remove()
		}
		written = c.Written()
	}
	retired, err := c.Retire(volume.RetiredSuffix(written))
	if err != nil {
		return err
	}
	loops.Go(func() { c.unfoldRetired(ctx, retired.Name) })
	return nil
}

func date() string { return time.Now().UTC().Format("20060102-150405") }

// comesBack reports whether a copy is about to become the volume with this name, because version 0.4 has retired it.
func (k *Keeper) comesBack(name string) bool {
	return k.Machine.Volume(name+blockdev.RetiredMark).Size() > 0
}

// unfoldPauses begin short, because a task may wait for the files, and the engine may only have restarted.
var unfoldPauses = wait.Backoff{First: 10 * time.Second, Last: faultMemory, Factor: 2}

// unfoldRetired turns a retired copy into a plain volume. It tries until it succeeds.
func (c *localCopy) unfoldRetired(ctx context.Context, retired string) {
	v := c.Machine.Volume(retired)
	name := strings.Replace(retired, blockdev.RetiredMark, "", 1)
	attempt := func() error {
		if err := c.copyToPlain(ctx, v, name, ""); err != nil {
			return err
		}
		return v.Remove()
	}
	for failures := 1; ; failures++ {
		err := attempt()
		c.Log.Warn("turning the copy of an earlier mirror into a plain volume", "volume", name, "err", err)
		if err == nil || !wait.Sleep(ctx, unfoldPauses.After(failures)) {
			return
		}
	}
}
