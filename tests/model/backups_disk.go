package model

import (
	"context"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// disk is a daemon's access to the content of volumes. It implements work.Engine, and the functions on directories
// with which the product installs content. A volume's content has the path /NAME/_data.
type disk struct{ *daemon }

const contentDir = "_data"

func contentPath(name string) string { return path.Join("/", name, contentDir) }

// at returns the volume that has a path; nil if there is none.
func (k disk) at(file string) *volume { return k.engine.volumes[path.Base(path.Dir(file))] }

// find asks the engine for a volume's content.
func (k disk) find(ctx context.Context, name string) (*directory, error) {
	var content *directory
	err := k.ask(ctx, "inspect "+name, quick, func() error {
		switch v := k.engine.volumes[name]; {
		case v == nil:
			return api.Errorf(api.CodeNotFound, "volume %s does not exist on this node", name)
		case len(v.options) > 0:
			return api.Errorf(api.CodeInvalid, "volume %s has driver_opts", name)
		default:
			content = v.content
			return nil
		}
	})
	return content, err
}

func (k disk) create(ctx context.Context, name, stack string) (*directory, error) {
	var content *directory
	err := k.ask(ctx, "create "+name, slow/8, func() error {
		if k.data.fullDisks[k.machine] && k.engine.volumes[name] == nil {
			return errDiskFull
		}
		content = k.engine.createVolume(stack, api.Mount{Source: name}).content
		return nil
	})
	return content, err
}

func (k disk) remove(ctx context.Context, name string) error {
	return k.ask(ctx, "remove "+name, slow/4, func() error { return k.engine.removeVolume(name) })
}

func (k disk) VolumePath(ctx context.Context, name string) (string, error) {
	defer k.enter()()
	_, err := k.find(ctx, name)
	return contentPath(name), err
}

func (k disk) CreateVolume(ctx context.Context, name, stack string, _ map[string]string) (string, error) {
	defer k.enter()()
	_, err := k.create(ctx, name, stack)
	return contentPath(name), err
}

func (k disk) RemoveVolume(ctx context.Context, name string) error {
	defer k.enter()()
	return k.remove(ctx, name)
}

func (k disk) VolumeUsers(ctx context.Context, names []string) ([]api.VolumeUser, error) {
	defer k.enter()()
	var users []api.VolumeUser
	err := k.ask(ctx, "list users", quick, func() error {
		users = k.engine.users(names...)
		return nil
	})
	return users, err
}

// Exec only checks a loaded database, which responds if it runs.
func (k disk) Exec(ctx context.Context, id api.TaskID, _ *api.Exec, _ api.Streams) (int, error) {
	defer k.enter()()
	_, err := k.runningTask(ctx, id)
	return 0, err
}

func (k disk) runningTask(ctx context.Context, id api.TaskID) (*container, error) {
	var c *container
	err := k.ask(ctx, "exec "+string(id), slow/4, func() error {
		if c = k.engine.containers[id]; c == nil || !c.isRunning() {
			return api.Errorf(api.CodeConflict, "the container of task %s does not run", id)
		}
		return nil
	})
	return c, err
}

// PauseWriters and DataDir are used only by work that backups_work.go replaces.
func (disk) PauseWriters(context.Context, []string, time.Duration) (func() (time.Duration, error), error) {
	panic("the model pauses writers by itself")
}

func (disk) DataDir() string { panic("the model has no files") }

// touch calls f with the volume that has a path, unless the daemon has died.
func (k disk) touch(file string, f func(*volume) error) error {
	defer k.enter()()
	switch v := k.at(file); {
	case k.dead():
		return errDead
	case v == nil:
		return fs.ErrNotExist
	default:
		return f(v)
	}
}

func (k disk) empty(dir string) (empty bool, err error) {
	err = k.withEntry(dir, func(e **directory) error { empty = (*e).isEmpty(); return nil })
	return empty, err
}

func (k disk) inode(dir string) (inode uint64, err error) {
	err = k.withEntry(dir, func(e **directory) error { inode = (*e).inode; return nil })
	return inode, err
}

func (k disk) readReceipt(file string) (text []byte, err error) {
	err = k.touch(file, func(v *volume) error { text = v.receipt; return nil })
	return text, err
}

func (k disk) writeReceipt(file string, text []byte, _ os.FileMode) error {
	return k.touch(file, func(v *volume) error {
		if v.receipt = nil; k.data.fullDisks[k.machine] {
			return errDiskFull
		}
		v.receipt = text
		return nil
	})
}

// sync takes time, in which the daemon may die.
func (k disk) sync(dir string) error {
	return k.touch(dir, func(*volume) error { return k.toil(k.ctx, "sync", 200*time.Millisecond) })
}

// checkSwap refuses a directory in a mirror.
func (k disk) checkSwap(first string, others ...string) error {
	defer k.enter()()
	for _, dir := range append(others, first) {
		if v := k.at(dir); v != nil && v.mount != nil {
			return api.Errorf(api.CodeInvalid, "%s is on a file system of its own", dir)
		}
	}
	return nil
}

func (k disk) swap(a, b string) error {
	return k.touch(a, func(first *volume) error {
		second := k.at(b)
		if second == nil || !first.content.exists() || !second.content.exists() {
			return fs.ErrNotExist
		}
		if first.mount != nil || second.mount != nil {
			return syscall.EXDEV
		}
		first.content, second.content = second.content, first.content
		k.happened("%v exchanges %s and %s", k.machine, a, b)
		return k.toil(k.ctx, "swap", 200*time.Millisecond)
	})
}

// toil lets work take some time. It returns an error if the work was canceled or its daemon has died.
func (d *daemon) toil(ctx context.Context, what string, longest time.Duration) error {
	if d.slowDisk {
		longest *= 4
	}
	switch passed := d.sleep(ctx, d.dice.between(d.name+what, longest/8, longest)); {
	case d.dead():
		return errDead
	case !passed:
		return context.Cause(ctx)
	}
	return nil
}
