package restic

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// Losses describes what a version of restic would silently change or leave out of a directory, with one example of
// each kind. It skips files that it cannot read, because a backup reports them.
func Losses(ctx context.Context, dir string, v Version) []string {
	var losses []string
	seen := map[string]bool{}
	add := func(format, path string) {
		if !seen[format] {
			seen[format] = true
			name, _ := filepath.Rel(dir, path)
			losses = append(losses, fmt.Sprintf(format, v, name))
		}
	}
	buffer := make([]byte, 64<<10) // the kernel's limit for a list of attributes
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		var attributes []byte
		if n, err := unix.Llistxattr(path, buffer); err == nil {
			attributes = buffer[:n]
		}
		if !utf8.Valid(attributes) {
			add("restic %s changes names of extended attributes that are not UTF-8, as on %q; rename them", path)
		}
		if entry.Type() == fs.ModeSymlink && !v.atLeast(16) {
			if target, _ := os.Readlink(path); !utf8.ValidString(target) {
				add("restic %s changes targets of symbolic links that are not UTF-8, as of %q; install restic 0.16 or newer on all nodes", path)
			}
			// Docker sets SELinux labels again when it mounts a volume.
			if len(attributes) > 0 && string(attributes) != "security.selinux\x00" {
				add("restic %s leaves out extended attributes of symbolic links, as of %q; install restic 0.16 or newer on all nodes", path)
			}
		}
		return ctx.Err()
	})
	return losses
}
