package consensus

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/pkg/base/seal"
)

// Opening the state rewrites entries and snapshots that are in plain text or under an older
// key, and removes the old files.

func logFile(dir string) string { return filepath.Join(dir, "log", "log.db") }

// nextFile is the rewritten log before it replaces logFile.
func nextFile(dir string) string { return logFile(dir) + ".next" }

// openLog opens the log in dir, completely encrypted under the newest key.
func (f *files) openLog(dir string) (err error) {
	if err := cleanUp(dir); err != nil {
		return err
	}
	if err := f.importLegacy(dir); err != nil {
		return err
	}
	if f.bolt, err = openBolt(logFile(dir)); err != nil || f.ring == nil {
		return err
	}
	current, err := logIsCurrent(f.bolt, f.ring)
	if err != nil || current {
		return err
	}
	if err := f.rewriteLog(dir, f.log()); err != nil {
		return fmt.Errorf("encrypt the log: %w", err)
	}
	if err := f.closeLog(); err != nil {
		return err
	}
	f.bolt, err = openBolt(logFile(dir))
	return err
}

// cleanUp removes the files of an interrupted rewrite. Version 0.1 moved whole
// directories; its interrupted rewrite may have left the log in log.past.
func cleanUp(dir string) error {
	log, past := filepath.Join(dir, "log"), filepath.Join(dir, "log.past")
	if _, err := os.Stat(log); errors.Is(err, os.ErrNotExist) {
		if err := os.Rename(past, log); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return errors.Join(os.RemoveAll(past), os.RemoveAll(log+".next"), os.RemoveAll(nextFile(dir)))
}

// logIsCurrent reports whether the whole log is encrypted under the newest key. The first
// entry decides, because older keys encrypt no new entries.
func logIsCurrent(log *boltLog, ring *seal.Ring) (bool, error) {
	first, err := log.FirstIndex()
	if err != nil || first == 0 {
		return err == nil, err
	}
	var entry raft.Log
	if err := log.GetLog(first, &entry); err != nil {
		return false, err
	}
	return ring.Current(entry.Data), nil
}

// closeLog closes the log, if it is open.
func (f *files) closeLog() error {
	if f.bolt == nil {
		return nil
	}
	err := f.bolt.Close()
	f.bolt = nil
	return err
}

// rewriteLog replaces the log in dir by a copy of from, encrypted under the newest key.
// After a crash, dir has either the old or the new log.
func (f *files) rewriteLog(dir string, from logReader) error {
	bolt, err := openBolt(nextFile(dir))
	if err != nil {
		return err
	}
	next := &files{ring: f.ring, bolt: bolt}
	if err := errors.Join(copyLog(next.log(), from), next.closeLog()); err != nil {
		return err
	}
	if err := os.Rename(nextFile(dir), logFile(dir)); err != nil {
		return err
	}
	parent, err := os.Open(filepath.Dir(logFile(dir)))
	if err != nil {
		return err
	}
	return errors.Join(parent.Sync(), parent.Close())
}

// copyBatch is the number of entries in one synced write.
const copyBatch = 64

// The keys under which Raft stores its term and its last vote.
var (
	currentTerm   = []byte("CurrentTerm")
	lastVoteTerm  = []byte("LastVoteTerm")
	lastCandidate = []byte("LastVoteCand")
)

func copyLog(to *sealedLog, from logReader) error {
	if err := copyEntries(to, from); err != nil {
		return err
	}
	for _, key := range [][]byte{currentTerm, lastVoteTerm} {
		n, err := from.GetUint64(key)
		if err == nil {
			err = to.SetUint64(key, n)
		}
		if err != nil {
			return err
		}
	}
	candidate, err := from.Get(lastCandidate)
	if err == nil && len(candidate) > 0 {
		err = to.Set(lastCandidate, candidate)
	}
	return err
}

// copyEntries copies all entries. The log may have gaps: after an installed snapshot, or
// where a new group started.
func copyEntries(to *sealedLog, from logReader) error {
	var batch []*raft.Log
	next, err := from.NextIndex(0)
	for err == nil && next != 0 {
		entry := &raft.Log{}
		if err := from.GetLog(next, entry); err != nil {
			return err
		}
		batch = append(batch, entry)
		next, err = from.NextIndex(next + 1)
		if err == nil && (next == 0 || len(batch) == copyBatch) {
			err = to.StoreLogs(batch)
			batch = nil
		}
	}
	return err
}

// openSnapshots opens the snapshots in dir, and encrypts them under the newest key.
func (f *files) openSnapshots(dir string, log raftLogger) error {
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, log.Named("snapshots"))
	if err != nil {
		return err
	}
	f.snapshots = store
	if f.ring == nil {
		return nil
	}
	sealed := &sealedSnapshots{store, f.ring}
	f.snapshots = sealed
	found, err := sealed.List()
	for i := len(found) - 1; err == nil && i >= 0; i-- { // the newest last, since IDs have the time of writing
		if err = sealed.reseal(dir, found[i]); err != nil {
			err = fmt.Errorf("encrypt snapshot %s: %w", found[i].ID, err)
		}
	}
	return err
}

// reseal rewrites a snapshot that is not encrypted under the newest key.
func (s *sealedSnapshots) reseal(dir string, meta *raft.SnapshotMeta) (err error) {
	_, file, err := s.FileSnapshotStore.Open(meta.ID)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	head, content, err := peekHead(file)
	if err != nil || s.ring.Current(head) {
		return err
	}
	plain, err := s.open(meta, content)
	if err != nil {
		return err
	}
	sink, err := s.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, noTransport{})
	if err != nil {
		return err
	}
	_, err = io.Copy(sink, plain)
	if err := closeSnapshot(sink, err); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(dir, "snapshots", meta.ID))
}

// noTransport encodes the manager addresses in snapshot metadata, for old versions of Raft.
type noTransport struct{ raft.Transport }

func (noTransport) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte { return []byte(addr) }

// peekHead returns the first bytes of from, and a reader of its whole content.
func peekHead(from io.Reader) ([]byte, io.Reader, error) {
	buffered := bufio.NewReader(from)
	head, err := buffered.Peek(seal.HeadSize)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return head, buffered, err
}
