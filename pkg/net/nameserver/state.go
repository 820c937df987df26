// Package nameserver runs a node's name server in a process that outlives the daemon.
//
//   - state.go: the desired state is in files of the run directory. The daemon writes them, and the process follows
//     them. So the state survives the death of either. zone.go spreads the zone over several files.
//   - client.go is the daemon's side. It waits until the process has read a change, and kills a process that hangs.
//   - process.go and listeners.go are the process's side. The process owns the sockets and the dataplane.CallLog.
//   - renew.go looks up the listed names of idle addresses again.
//   - handover.go passes the sockets and the log to the process that the next daemon starts.
//   - control.go has the messages.
//
// Two versions of the program share the files and the messages during an upgrade. Only add fields to them.
package nameserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// Settings are constant while a daemon runs.
type Settings struct {
	ResolvConf string // absolute path of the file with the name servers for names outside the cluster
	Pins       dataplane.CallPins
	Debug      bool
}

// namespace is a task's network namespace. Its path has a process ID, which another process may get later.
type namespace struct {
	Path  string
	Inode uint64
}

func findNamespace(path string) (namespace, error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return namespace{}, fmt.Errorf("find the network namespace %s: %w", path, err)
	}
	return namespace{path, stat.Ino}, nil
}

func (n namespace) exists() bool {
	now, err := findNamespace(n.Path)
	return err == nil && now == n
}

// state is the desired state of the name server.
type state struct {
	settings file[Settings]
	reaches  file[[]*api.PlanReach]
	zone     zoneFiles
	tasks    file[map[api.TaskID]namespace]
}

func newState(dir string) (s state) {
	s.settings.path = filepath.Join(dir, "settings.json")
	s.reaches.path = filepath.Join(dir, "reaches.json")
	s.zone = newZoneFiles(dir)
	s.tasks.path = filepath.Join(dir, "tasks.json")
	return s
}

// file is a value in a JSON file. The value is replaced, never modified.
type file[T any] struct {
	path   string
	value  T
	known  bool     // value was set or loaded
	saved  bool     // value is in the file
	loaded *os.File // stays open, so that no later version of the file gets the same inode
}

// set replaces the value, and reports whether it has changed. It also takes an equal value: the next one may share
// maps with that, and the comparison passes over shared maps.
func (f *file[T]) set(value T) (changed bool) {
	return f.replace(value, reflect.DeepEqual(f.value, value))
}

// replace is set for a caller that has compared the values.
func (f *file[T]) replace(value T, isEqual bool) (changed bool) {
	changed = !f.known || !isEqual
	f.value, f.known, f.saved = value, true, f.saved && !changed
	return changed
}

// save writes the file if it is outdated or missing.
func (f *file[T]) save() error {
	if _, err := os.Stat(f.path); !f.known || f.saved && err == nil {
		return nil
	}
	data, err := json.Marshal(f.value)
	if err != nil {
		return fmt.Errorf("encode %s: %w", f.path, err)
	}
	if err := os.MkdirAll(filepath.Dir(f.path), 0o700); err != nil {
		return err
	}
	if err := atomicfile.Write(f.path, data, atomicfile.Options{}); err != nil {
		return err
	}
	f.saved = true
	return nil
}

// load reads the file if it was replaced. The value stays if the file is missing or unreadable.
func (f *file[T]) load() (changed bool, err error) {
	if last, err := f.loaded.Stat(); err == nil && isAt(f.path, last) {
		return false, nil
	}
	next, err := os.Open(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	var value T
	if err := json.NewDecoder(next).Decode(&value); err != nil {
		next.Close()
		return false, fmt.Errorf("read %s: %w", f.path, err)
	}
	f.loaded.Close()
	f.value, f.known, f.saved, f.loaded = value, true, true, next
	return true, nil
}

func isAt(path string, file fs.FileInfo) bool {
	now, err := os.Stat(path)
	return err == nil && os.SameFile(now, file)
}
