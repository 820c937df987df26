// Package tree measures, watches, clones and copies directory trees. It runs cp and rsync.
//
// Untrusted containers may write to a tree meanwhile. The package's own walks follow no symbolic link, open only
// directories, skip files that vanish, and need memory only for the tree's depth.
package tree

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// maxDepth limits the open directories of a walk. No path of PATH_MAX bytes is deeper.
const maxDepth = 2048

// entry is a file or directory that a walk has found.
type entry struct {
	parent *entry // nil for the top directory
	at     int    // the open directory that name is relative to
	name   string
	stat   unix.Stat_t
	// suspect is set by listSuspects: ctimes say nothing about the entry and its content.
	suspect bool
}

func (e *entry) is(kind uint32) bool { return e.stat.Mode&unix.S_IFMT == kind }

// path is relative to the top directory.
func (e *entry) path() string {
	if e.parent == nil || e.parent.parent == nil {
		return e.name
	}
	return e.parent.path() + "/" + e.name
}

// walk visits dir and everything in it, each directory before its content. fs.SkipAll ends it without an error.
func walk(ctx context.Context, dir string, visit func(*entry) error) error {
	top, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer top.Close()
	err = walkEntry(ctx, &entry{at: int(top.Fd()), name: "."}, 0, visit)
	if err != nil && !errors.Is(err, fs.SkipAll) {
		return fmt.Errorf("read %s: %w", dir, err)
	}
	return nil
}

func walkEntry(ctx context.Context, e *entry, depth int, visit func(*entry) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := unix.Fstatat(e.at, e.name, &e.stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return unlessGone(e, err)
	}
	if err := visit(e); err != nil || !e.is(unix.S_IFDIR) {
		return err
	}
	if depth == maxDepth {
		return fmt.Errorf("directories are nested more than %d deep", maxDepth)
	}
	fd, err := unix.Openat(e.at, e.name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return unlessGone(e, err)
	}
	dir := os.NewFile(uintptr(fd), e.name)
	defer dir.Close()
	for {
		names, err := dir.Readdirnames(128)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return unlessGone(e, err)
		}
		for _, name := range names {
			if err := walkEntry(ctx, &entry{parent: e, at: fd, name: name}, depth+1, visit); err != nil {
				return err
			}
		}
	}
}

// unlessGone returns nil if err says that the entry was removed or replaced.
func unlessGone(e *entry, err error) error {
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil
	}
	return fmt.Errorf("%q: %w", e.path(), err)
}

// hasEntry walks until an entry matches, and reports whether one has.
func hasEntry(ctx context.Context, dir string, matches func(*entry) bool) (has bool, err error) {
	err = walk(ctx, dir, func(e *entry) error {
		if has = matches(e); has {
			return fs.SkipAll
		}
		return nil
	})
	return has, err
}

// maxEmptyEntries is the most directories, links and empty files that a tree without data has.
const maxEmptyEntries = 1000

// HasData reports whether a tree has a regular file that is not empty, or many other entries. So its cost does not
// grow with the tree.
func HasData(ctx context.Context, dir string) (bool, error) {
	seen := 0
	return hasEntry(ctx, dir, func(e *entry) bool {
		seen++
		return e.is(unix.S_IFREG) && e.stat.Size > 0 || seen > maxEmptyEntries
	})
}
