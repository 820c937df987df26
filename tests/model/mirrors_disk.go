package model

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"strings"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	volumerecords "github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// compareEvery lets a day have comparisons of copies.
const compareEvery = 2 * time.Minute

// newMirrorKeeper returns the product's keeper, with the model's disks, processes and wires.
func (d *daemon) newMirrorKeeper() *mirrors.Keeper {
	k := disk{d}
	keeper := mirrors.NewKeeper(mirrors.Config{
		Node: d.identity.Node, Host: &blockdev.Host{}, Engine: k, Info: d.info, Dial: d.dialMirror, CompareEvery: compareEvery, Log: d.log,
		View: func() *api.Snapshot { return d.agent.View() }, ViewChanged: func() <-chan struct{} { return d.agent.ViewChanged() },
		Propose: func(ctx context.Context, p *volumerecords.Proposal) (*volumerecords.Verdict, error) {
			return rpc.Do(ctx, d.directory.Reporting(), mirrors.CallPropose, p)
		},
	})
	names := api.SortedKeys(d.copies)
	keeper.Machine = mirrors.Machine{
		Names: func() []string { return names }, Volume: func(name string) mirrors.Copy { return copyClient{d, name} },
		Room:        func() (int64, error) { return k.free("") },
		CopyContent: k.copyContent, Usage: k.usage, Free: k.free, Empty: k.empty, Lstat: k.lstat, Rename: k.rename,
		Remove: k.removeEmpty, RemoveAll: k.removeAll, SyncName: k.sync,
	}
	return keeper
}

// mirroredEngine is that of pkg/node.
type mirroredEngine struct{ engineClient }

func (e mirroredEngine) StartTask(ctx context.Context, t *api.Task) error {
	return e.keeper.Start(ctx, t, e.engineClient.StartTask)
}

func (e mirroredEngine) RestartTask(ctx context.Context, t *api.Task) error {
	return e.keeper.Start(ctx, t, e.engineClient.RestartTask)
}

func (k disk) EndTask(ctx context.Context, id api.TaskID) error {
	defer k.enter()()
	return engineClient(k).with(ctx, "end", id, slow/4, func(c *container) error {
		if c != nil {
			c.exit(exitKilled)
		}
		return nil
	})
}

// mirrorCopy is a machine's copy of a mirror. It is in the state directory.
type mirrorCopy struct {
	note    api.MirrorCopy
	size    int64
	content *directory // nil: the image has no files
	// unacknowledged counts the writes that had to wait. Copies can differ in these, although they have the same rows.
	unacknowledged int
	failing        bool // its disk returns errors
	tokens         blockdev.Tokens
	previous       *mirrorCopy // the image that is kept aside; only its size and content count

	process *mirrorProcess // the last one, until Clear
}

// copyClient implements mirrors.Copy. mirrors_process.go has the methods for the copy's process.
type copyClient struct {
	*daemon
	name string
}

var errBadDisk = errors.New("input/output error")

// get returns the copy. The result is not on the disk if the machine has none.
func (c copyClient) get() *mirrorCopy { return cmp.Or(c.copies[c.name], &mirrorCopy{}) }

// edit changes or creates the copy. That takes time, in which the daemon may die.
func (c copyClient) edit(what string, longest time.Duration, change func(*mirrorCopy) error) error {
	defer c.enter()()
	if err := c.toil(c.ctx, what+c.name, longest); err != nil {
		return err
	}
	if c.copies[c.name] = c.get(); c.get().failing {
		return errBadDisk
	}
	return change(c.get())
}

func (c copyClient) Note() (api.MirrorCopy, error) {
	defer c.enter()()
	return c.get().note, nil
}

func (c copyClient) SetNote(note api.MirrorCopy) error {
	return c.edit("note", 10*time.Millisecond, func(own *mirrorCopy) error {
		c.happened("%v notes for %s: %+v", c.machine, c.name, note)
		own.note = note
		if note.Whole && own.size > 0 {
			c.dropPrevious(own)
		}
		return nil
	})
}

func (c copyClient) Size() int64 {
	defer c.enter()()
	return c.get().size
}

func (c copyClient) Written() time.Time {
	defer c.enter()()
	now := c.clock.Now()
	if content := c.get().content; content != nil && content.newest != nil {
		return now.Add(-time.Since(content.newest.at))
	}
	return now
}

func (c copyClient) Reserve(size int64) error {
	return c.edit("reserve", 100*time.Millisecond, func(own *mirrorCopy) error {
		if size > own.size && c.data.fullDisks[c.machine] {
			return errDiskFull
		}
		own.size = size
		return nil
	})
}

func (c copyClient) Format(_ context.Context, size int64) error {
	err := c.edit("format", 200*time.Millisecond, func(own *mirrorCopy) error {
		c.dropContent(c.name, own)
		own.size, own.tokens = 0, blockdev.Tokens{}
		if h := c.mirrors.histories[own.note.ID]; h != nil && c.wasRewound(h.began) { // the restored state has it as not yet made
			delete(c.mirrors.histories, own.note.ID)
		}
		return nil
	})
	return cmp.Or(err, c.Reserve(size))
}

// imageMark begins the path of an image that is opened.
const imageMark = "/image:"

func (c copyClient) Check(context.Context, blockdev.Check) error {
	return c.edit("open", 100*time.Millisecond, func(own *mirrorCopy) error {
		if own.process.runs() {
			c.violate(oneWriter, "%v opens the image of %s while its process runs", c.machine, c.name)
		}
		return nil
	})
}

func (c copyClient) Open(ctx context.Context, use func(dir string) error) error {
	if err := c.Check(ctx, blockdev.CheckMount); err != nil {
		return err
	}
	return use(imageMark + c.name)
}

func (c copyClient) Tokens() blockdev.Tokens {
	defer c.enter()()
	return c.get().tokens
}

func (c copyClient) KeepAside() error {
	return c.edit("aside", 10*time.Millisecond, func(own *mirrorCopy) error {
		c.happened("%v keeps its copy of %s aside", c.machine, c.name)
		c.dropPrevious(own)
		own.previous = &mirrorCopy{size: own.size, content: own.content}
		own.size, own.content, own.tokens = 0, nil, blockdev.Tokens{}
		return nil
	})
}

func (c copyClient) FallBack() error {
	return c.edit("fall back", 10*time.Millisecond, func(own *mirrorCopy) error {
		if isWhole := own.note.Whole && own.size > 0; own.previous != nil && !isWhole {
			c.dropContent(c.name, own)
			own.size, own.content, own.note.Whole, own.previous = own.previous.size, own.previous.content, true, nil
		}
		return nil
	})
}

func (c copyClient) HasPrevious() bool {
	defer c.enter()()
	return c.get().previous != nil
}

func (c copyClient) DropPrevious() error {
	return c.edit("drop previous", 10*time.Millisecond, func(own *mirrorCopy) error {
		c.dropPrevious(own)
		return nil
	})
}

func (c copyClient) dropPrevious(own *mirrorCopy) {
	if own.previous != nil {
		c.dropContent(c.name, own.previous)
		own.previous = nil
	}
}

func (c copyClient) Retire(suffix string) (*blockdev.Volume, error) {
	retired := &blockdev.Volume{Name: c.name + blockdev.RetiredMark + suffix}
	return retired, c.edit("retire", 10*time.Millisecond, func(own *mirrorCopy) error {
		if c.copies[retired.Name] != nil {
			return fs.ErrExist
		}
		c.happened("%v retires its copy as %s", c.machine, retired.Name)
		c.copies[retired.Name] = own
		delete(c.copies, c.name)
		return nil
	})
}

func (c copyClient) Remove() error {
	return c.edit("remove", 50*time.Millisecond, func(own *mirrorCopy) error {
		c.dropPrevious(own)
		c.dropContent(c.name, own)
		delete(c.copies, c.name)
		return nil
	})
}

// The following functions work on the directories of volumes and of opened images.

// entry returns the place that a path names; nil if its parent is missing.
func (k disk) entry(file string) **directory {
	name, inImage := strings.CutPrefix(path.Dir(file), imageMark)
	switch v := k.at(file); {
	case inImage && k.copies[name] != nil:
		return &k.copies[name].content
	case v == nil:
		return nil
	case path.Base(file) == contentDir:
		return &v.content
	default:
		return &v.beside
	}
}

// withEntry calls f with a directory that exists, unless the daemon has died.
func (k disk) withEntry(file string, f func(**directory) error) error {
	defer k.enter()()
	switch e := k.entry(file); {
	case k.dead():
		return errDead
	case e == nil || !(*e).exists():
		return fs.ErrNotExist
	default:
		return f(e)
	}
}

func (k disk) copyContent(ctx context.Context, from, to string) error {
	defer k.enter()()
	source, target := k.entry(from), k.entry(to)
	if k.dead() || source == nil || target == nil {
		return fs.ErrNotExist
	}
	read, made := *cmp.Or(*source, &directory{}), k.newDirectory()
	made.torn, *target = true, made
	if err := k.toil(ctx, "copy "+from, passTime); err != nil {
		return err
	}
	switch name, toImage := strings.CutPrefix(path.Dir(to), imageMark); {
	case k.entry(from) != source || k.entry(to) != target:
		return fs.ErrNotExist
	case toImage:
		made.mirror = k.copies[name].note.ID
	case k.data.fullDisks[k.machine]:
		return errDiskFull
	default:
		made.unfolds = read.mirror
	}
	made.newest, made.torn, made.written = read.newest, read.torn, read.written
	return nil
}

func (k disk) rename(from, to string) error {
	return k.withEntry(from, func(source **directory) error {
		target, moved := k.entry(to), *source
		switch {
		case target == nil:
			return fs.ErrNotExist
		case moved.mirror != "" || (*target).exists() && (*target).mirror != "":
			return syscall.EXDEV
		case (*target).exists() && !(*target).isEmpty():
			return fs.ErrExist
		}
		k.happened("%v renames %s with %v to %s", k.machine, from, moved.newest, to)
		*target, *source = moved, noDirectory()
		k.moveHomes(moved.unfolds, moved)
		return nil
	})
}

func (k disk) removeEmpty(dir string) error {
	return k.withEntry(dir, func(e **directory) error {
		if !(*e).isEmpty() {
			return fs.ErrExist
		}
		*e = noDirectory()
		return nil
	})
}

func (k disk) removeAll(dir string) error {
	err := k.withEntry(dir, func(e **directory) error { *e = noDirectory(); return nil })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// lstat returns no information: the keeper asks only whether the path exists.
func (k disk) lstat(dir string) (fs.FileInfo, error) {
	return nil, k.withEntry(dir, func(**directory) error { return nil })
}

func (k disk) usage(_ context.Context, dir string) (bytes int64, err error) {
	err = k.withEntry(dir, func(e **directory) error { bytes = (*e).newest.bytes(); return nil })
	return bytes, err
}

func (k disk) free(string) (int64, error) {
	defer k.enter()()
	if k.data.fullDisks[k.machine] {
		return 0, nil
	}
	return 100 << 30, nil
}
