package docker

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/mounttable"
)

// After a reboot, a disk or a share may be mounted late, or not at all. A task would then find the empty directory below
// the mount point, and a database would start anew there.

// mountTables are the paths of two files in the format of fstab(5).
type mountTables struct{ wanted, present string }

var nodeMounts = mountTables{wanted: "/etc/fstab", present: "/proc/self/mounts"}

// checkTask is check for the paths that a task writes to.
func (m mountTables) checkTask(t *api.Task) error {
	for _, mount := range t.Spec.Mounts {
		if mount.Type != api.MountBind || mount.ReadOnly {
			continue
		}
		if err := m.check(mount.Source); err != nil {
			return fmt.Errorf("bind mount: %w", err)
		}
	}
	return nil
}

// check fails if a path is empty or missing, and its file system should be mounted but is not. Only in that case
// does check look at the path: a mounted share might hang.
func (m mountTables) check(path string) error {
	point := innermost(mountPoints(m.wanted, mounttable.ParseFstab), filepath.Clean(path))
	if point == "" {
		return nil
	}
	present := mountPoints(m.present, mounttable.ParseMounts)
	if len(innermost(present, filepath.Clean(path))) >= len(point) {
		return nil
	}
	if resolved, err := filepath.EvalSymlinks(point); err == nil && slices.Contains(present, resolved) {
		return nil
	}
	if found, _ := readContent(path); !found.empty { // also for a file, which cannot be listed
		return nil
	}
	return fmt.Errorf("%s has no data, because %s is not mounted: mount it, or remove its line from %s", path, point, m.wanted)
}

// mountPoints returns the mount points of a table, except those with the option noauto.
func mountPoints(table string, parse func([]byte) []mounttable.Mount) (points []string) {
	text, _ := os.ReadFile(table) // a machine may have no fstab
	for _, mount := range parse(text) {
		if !slices.Contains(mount.Options, "noauto") {
			points = append(points, mount.Point)
		}
	}
	return points
}

// innermost returns the longest of the mount points that contain a path; "" if only the root does.
func innermost(points []string, path string) (longest string) {
	for _, point := range points {
		if strings.HasPrefix(path+"/", point+"/") && len(point) > len(longest) {
			longest = point
		}
	}
	return longest
}
