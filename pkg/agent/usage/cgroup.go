package usage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// cgroups reads the control groups of containers, of version 1 or 2.
type cgroups struct {
	root string
	// paths has each container's group, relative to a hierarchy; "" if the container has none.
	paths map[string]string
}

// read returns the memory of containers, and their CPU time since their start. Containers that
// have ended are left out.
func (c *cgroups) read(containers map[api.TaskID]string) map[api.TaskID]api.Consumed {
	hierarchy, read := c.root, readV2
	if _, err := os.Stat(filepath.Join(c.root, "cgroup.controllers")); err != nil {
		hierarchy, read = filepath.Join(c.root, "cpuacct"), readV1
	}
	c.find(hierarchy, containers)
	tasks := make(map[api.TaskID]api.Consumed, len(containers))
	for task, container := range containers {
		if group := c.paths[container]; group != "" {
			if consumed, err := read(c.root, group); err == nil {
				tasks[task] = consumed
			}
		}
	}
	return tasks
}

// find updates paths. The engine's settings choose the parent of the groups, so find searches the
// hierarchy while a container has no known group. An exited container may be restarted.
func (c *cgroups) find(hierarchy string, containers map[api.TaskID]string) {
	paths, unknown := make(map[string]string, len(containers)), make(map[string]string)
	for _, container := range containers {
		if group := c.paths[container]; group != "" {
			paths[container] = group
		} else {
			unknown[container] = ""
		}
	}
	if len(unknown) > 0 {
		_ = fs.WalkDir(os.DirFS(hierarchy), ".", func(group string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.IsDir() {
				return nil //nolint:nilerr // groups vanish during the walk
			}
			container := containerOf(group)
			if _, wanted := unknown[container]; wanted && container != "" {
				unknown[container] = group
			} else if paths[container] == "" {
				return nil
			}
			return fs.SkipDir
		})
	}
	maps.Copy(paths, unknown)
	c.paths = paths
}

// containerOf returns the container that a group would belong to. The group's name is the ID, or
// with the systemd driver docker-ID.scope.
func containerOf(group string) string {
	name := strings.TrimSuffix(path.Base(group), ".scope")
	return name[strings.LastIndexByte(name, '-')+1:]
}

func readV2(root, group string) (api.Consumed, error) {
	dir := filepath.Join(root, group)
	micros, err := readNumber(dir, "cpu.stat", "usage_usec ")
	if err != nil {
		return api.Consumed{}, err
	}
	memory, err := readMemory(dir, "memory.current", "inactive_file ")
	return api.Consumed{CPU: time.Duration(micros) * time.Microsecond, Memory: memory}, err
}

func readV1(root, group string) (api.Consumed, error) {
	nanos, err := readNumber(filepath.Join(root, "cpuacct", group), "cpuacct.usage", "")
	if err != nil {
		return api.Consumed{}, err
	}
	memory, err := readMemory(filepath.Join(root, "memory", group), "memory.usage_in_bytes", "total_inactive_file ")
	return api.Consumed{CPU: time.Duration(nanos), Memory: memory}, err
}

// readMemory returns a group's memory without inactive file cache, like `docker stats`. It is 0 on
// a kernel without the memory controller.
func readMemory(dir, usageFile, cacheKey string) (int64, error) {
	total, err := readNumber(dir, usageFile, "")
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	cache, cacheErr := readNumber(dir, "memory.stat", cacheKey)
	return max(total-cache, 0), errors.Join(err, cacheErr)
}

// readNumber returns the number in a file's first line with a prefix.
func readNumber(dir, file, prefix string) (int64, error) {
	data, err := os.ReadFile(filepath.Join(dir, file))
	if err != nil {
		return 0, err
	}
	for line := range bytes.Lines(data) {
		if number, found := bytes.CutPrefix(line, []byte(prefix)); found {
			return strconv.ParseInt(string(bytes.TrimSpace(number)), 10, 64)
		}
	}
	return 0, fmt.Errorf("%s/%s has no line %q", dir, file, prefix)
}
