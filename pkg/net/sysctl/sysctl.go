// Package sysctl changes kernel settings, and records the old values in a file so that they can
// be restored. A reboot resets the settings, and has to delete the file, too: keep it below /run.
//
// Settings of a network namespace are changed in the calling thread's.
package sysctl

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/base/atomicfile"
)

const root = "/proc/sys"

// also has patterns of the settings that the kernel changes together with another one
// (ip-sysctl.rst: ip_forward resets all parameters to the defaults of routers;
// conf/all/forwarding is for all interfaces).
var also = map[string][]string{
	"net/ipv4/ip_forward":          {"net/ipv4/conf/*/forwarding", "net/ipv4/conf/all/accept_redirects"},
	"net/ipv6/conf/all/forwarding": {"net/ipv6/conf/*/forwarding"},
}

// Journal changes settings and can restore them, also after a restart of the process.
type Journal struct {
	path string
	mu   sync.Mutex
}

// note has the old and the new value of a setting.
type note struct {
	Key string `json:"key"`           // path below /proc/sys: device names may have dots
	Was string `json:"was"`           // for reservedPorts: the ports of others
	Set string `json:"set,omitempty"` // "" if the kernel changed it together with another
}

// New returns the journal whose file is at path.
func New(path string) *Journal { return &Journal{path: path} }

// Set changes a setting after it has recorded the old value. A setting that has the value already
// is not recorded, and so not restored.
func (j *Journal) Set(key, value string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	now, err := read(key)
	if err != nil || now == value {
		return err
	}
	notes, err := j.read()
	if err != nil {
		return err
	}
	for _, pattern := range also[key] {
		others, err := fs.Glob(os.DirFS(root), pattern)
		if err != nil {
			return err
		}
		for _, other := range others {
			if was, err := read(other); err == nil && find(notes, other) < 0 {
				notes = append(notes, note{Key: other, Was: was})
			}
		}
	}
	if i := find(notes, key); i >= 0 {
		notes[i].Set = value
	} else {
		notes = append(notes, note{Key: key, Was: now, Set: value})
	}
	if err := j.write(notes); err != nil {
		return err
	}
	return write(key, value)
}

// Restore restores the old values, the last change first, and deletes the file. It skips settings
// that somebody else has changed since, and settings of devices that no longer exist.
func (j *Journal) Restore() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	notes, err := j.read()
	if err != nil {
		return err
	}
	var errs []error
	for _, n := range slices.Backward(notes) {
		if err := n.restore(); err != nil {
			errs = append(errs, fmt.Errorf("restore sysctl %s: %w", n.Key, err))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	if err := os.Remove(j.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("delete record of changed sysctls: %w", err)
	}
	return nil
}

func (n note) restore() error {
	if n.Key == reservedPorts {
		return n.restorePorts()
	}
	now, err := read(n.Key)
	if errors.Is(err, os.ErrNotExist) || err == nil && (now == n.Was || n.Set != "" && now != n.Set) {
		return nil
	}
	if err != nil {
		return err
	}
	return write(n.Key, n.Was)
}

func find(notes []note, key string) int {
	return slices.IndexFunc(notes, func(n note) bool { return n.Key == key })
}

func (j *Journal) read() ([]note, error) {
	text, err := os.ReadFile(j.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read record of changed sysctls: %w", err)
	}
	var notes []note
	if err := json.Unmarshal(text, &notes); err != nil {
		return nil, fmt.Errorf("read record of changed sysctls %s: %w (delete the file to keep the present settings)", j.path, err)
	}
	return notes, nil
}

func (j *Journal) write(notes []note) error {
	text, err := json.Marshal(notes)
	if err == nil {
		err = atomicfile.Write(j.path, text, atomicfile.Options{})
	}
	if err != nil {
		return fmt.Errorf("record changed sysctls: %w", err)
	}
	return nil
}

// read returns a setting. The kernel truncates a list to the size of the first read, so a value
// that fills the buffer is read again with a larger one.
func read(key string) (string, error) {
	f, err := os.Open(filepath.Join(root, key))
	if err != nil {
		return "", err
	}
	defer f.Close()
	for size := 4096; ; size *= 2 {
		value := make([]byte, size)
		n, err := f.ReadAt(value, 0)
		if errors.Is(err, io.EOF) {
			return strings.TrimSpace(string(value[:n])), nil
		}
		if err != nil {
			return "", err
		}
	}
}

// write changes a setting. The line feed is for empty values: the kernel ignores a write of 0 bytes.
// It reads a long list page by page, and adds each page to the list.
func write(key, value string) error {
	if err := os.WriteFile(filepath.Join(root, key), []byte(value+"\n"), 0); err != nil {
		return fmt.Errorf("set sysctl %s to %.200s: %w", key, value, err)
	}
	return nil
}
