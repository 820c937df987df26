package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/mounttable"
	"github.com/orch-dev/orch/pkg/base/priority"
)

// Down removes the lab.
func (l *Lab) Down(ctx context.Context) error { return Down(ctx, l.options.Name) }

// Down removes everything that belongs to a lab, whatever its state. It is no error if there is no such
// lab.
func Down(ctx context.Context, name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	unlock, err := lock(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()
	if err := remove(ctx, name); err != nil {
		return fmt.Errorf("remove lab %s: %w", name, err)
	}
	return nil
}

// Names returns the sorted names of all labs, including partly created ones.
func Names(ctx context.Context) ([]string, error) {
	var names []string
	for _, root := range roots {
		entries, err := os.ReadDir(root)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("list labs: %w", err)
		}
		for _, entry := range entries {
			names = append(names, entry.Name())
		}
	}
	for _, path := range namespaces("*") {
		names = append(names, labOf(filepath.Base(path)))
	}
	docker, err := openEngine()
	if err != nil {
		return nil, err
	}
	defer docker.close()
	if labelled, err := docker.labs(ctx); err == nil {
		names = append(names, labelled...)
	} else if len(names) > 0 {
		return nil, err
	} // without an engine and without other parts there is no lab
	slices.Sort(names)
	names = slices.Compact(names)
	return slices.DeleteFunc(names, func(name string) bool { return checkName(name) != nil }), nil
}

var namespacePattern = regexp.MustCompile(`^orch-(.+)-(?:` + switchName + `|` + ClientName + `|n[0-9]+)$`)

// labOf returns the lab of a namespace, or "".
func labOf(namespace string) string {
	if match := namespacePattern.FindStringSubmatch(namespace); match != nil {
		return match[1]
	}
	return ""
}

// namespaces returns the paths of the namespaces of a lab, or of all labs if it is "*".
func namespaces(lab string) []string {
	paths, err := filepath.Glob(filepath.Join(netnsRoot, "orch-"+lab+"-*"))
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(paths, func(path string) bool {
		of := labOf(filepath.Base(path))
		return of == "" || lab != "*" && of != lab
	})
}

// remove first removes the parts that create others: processes, containers, pins, namespaces, files. It
// goes on after errors.
func remove(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, stepPatience)
	defer cancel()

	exists := hasFiles(name)
	var errs []error
	for _, p := range processesOf(name) {
		exists = true
		errs = append(errs, p.end(ctx, unix.SIGKILL))
		p.close()
	}
	priority.Sweep()
	docker, err := openEngine()
	if err != nil {
		return errors.Join(append(errs, err)...)
	}
	defer docker.close()
	containersErr := docker.remove(ctx, name)

	errs = append(errs, removeTree(filepath.Join(pinRoot, name)))
	if path := filepath.Join(netnsRoot, namespaceName(name, switchName)); isNamespace(path) {
		errs = append(errs, unplug(path))
	}
	for _, path := range namespaces(name) {
		errs = append(errs, removeNamespace(path))
	}
	errs = append(errs, removeTree(filepath.Join(runRoot, name)), removeTree(filepath.Join(stateRoot, name)))

	if containersErr == nil && exists {
		// Once more, because the engine may have been creating a container.
		containersErr = docker.remove(ctx, name)
	}
	if containersErr != nil && exists {
		errs = append(errs, containersErr)
	}
	return errors.Join(errs...)
}

// hasFiles reports whether a lab has any directory or namespace.
func hasFiles(name string) bool {
	for _, root := range roots {
		if _, err := os.Lstat(filepath.Join(root, name)); err == nil {
			return true
		}
	}
	return len(namespaces(name)) > 0
}

// removeTree removes a directory and all mounts in it. It also removes the directory of all labs if
// that is empty afterwards.
func removeTree(dir string) error {
	table, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return fmt.Errorf("list mounts: %w", err)
	}
	var inside []string
	for _, mount := range mounttable.ParseMounts(table) {
		if strings.HasPrefix(mount.Point, dir+"/") {
			inside = append(inside, mount.Point)
		}
	}
	slices.Reverse(inside) // later mounts may be inside earlier ones
	for _, path := range inside {
		if err := unix.Unmount(path, unix.MNT_DETACH); err != nil {
			return fmt.Errorf("unmount %s: %w", path, err)
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove %s: %w", dir, err)
	}
	if parent := filepath.Dir(dir); slices.Contains(roots, parent) {
		os.Remove(parent) // fails while there are other labs
	}
	return nil
}
