package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/pkg/base/seal"
)

// files is a node's state on disk.
type files struct {
	lock      *os.File
	bolt      *boltLog
	snapshots raft.SnapshotStore
	ring      *seal.Ring // nil: no encryption
}

// openFiles opens the state in dir for this process alone, and creates it if needed.
func openFiles(dir string, ring *seal.Ring, log raftLogger) (*files, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open raft state: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open raft state: %w", err)
	}
	f := &files{lock: lock, ring: ring}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("open raft state in %s: another process uses it: %w", dir, err), f.Close())
	}
	if err := f.openLog(dir); err != nil {
		return nil, errors.Join(fmt.Errorf("open raft log in %s: %w", dir, err), f.Close())
	}
	if err := f.openSnapshots(dir, log); err != nil {
		return nil, errors.Join(fmt.Errorf("open raft snapshots in %s: %w", dir, err), f.Close())
	}
	return f, nil
}

// lastSnapshot returns the index and the term of the newest snapshot, zero without one.
func (f *files) lastSnapshot() (index, term uint64) {
	found, err := f.snapshots.List()
	if err != nil || len(found) == 0 {
		return 0, 0
	}
	return found[0].Index, found[0].Term
}

// log returns the log store that Raft uses.
func (f *files) log() *sealedLog {
	log := &sealedLog{boltLog: f.bolt}
	if f.ring != nil {
		log.box = f.ring.NewBox()
	}
	return log
}

// Close closes the open files.
func (f *files) Close() error {
	if err := errors.Join(f.closeLog(), f.lock.Close()); err != nil {
		return fmt.Errorf("close raft state: %w", err)
	}
	return nil
}
