package consensus

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
)

// legacyEntries returns entries of different sizes and types.
func legacyEntries(first, last, term uint64) (entries []*raft.Log) {
	for i := first; i <= last; i++ {
		entry := &raft.Log{Index: i, Term: term, Type: raft.LogType(i % 2), AppendedAt: time.Unix(int64(i), 5)}
		if i%7 != 0 {
			entry.Data, entry.Extensions = bytes.Repeat([]byte{byte(i)}, int(i)*3), []byte("more")
		}
		entries = append(entries, entry)
	}
	return entries
}

// The program reads the entries that raft-wal itself has written, in each shape that Raft gives a log.
func TestLegacyLogShapes(t *testing.T) {
	for name, c := range map[string]struct {
		segmentSize int
		written     uint64
		removed     [2]uint64 // first and last; zero: none
		appended    []*raft.Log
		loseNewest  bool
		want        []*raft.Log
	}{
		"empty":               {segmentSize: 4096},
		"without a file":      {segmentSize: 4096, loseNewest: true},
		"one segment":         {segmentSize: 1 << 20, written: 100, want: legacyEntries(1, 100, 1)},
		"many segments":       {segmentSize: 4096, written: 100, want: legacyEntries(1, 100, 1)},
		"after a snapshot":    {segmentSize: 4096, written: 100, removed: [2]uint64{1, 60}, want: legacyEntries(61, 100, 1)},
		"a trimmed only file": {segmentSize: 1 << 20, written: 100, removed: [2]uint64{1, 60}, want: legacyEntries(61, 100, 1)},
		"after a conflict": {
			segmentSize: 4096, written: 100, removed: [2]uint64{41, 100}, appended: legacyEntries(41, 50, 2),
			want: append(legacyEntries(1, 40, 1), legacyEntries(41, 50, 2)...),
		},
		"after a conflict in the newest segment": {
			segmentSize: 1 << 20, written: 100, removed: [2]uint64{41, 100}, appended: legacyEntries(41, 50, 2),
			want: append(legacyEntries(1, 40, 1), legacyEntries(41, 50, 2)...),
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, meta := t.TempDir(), &metadb.BoltMetaDB{}
			writer, err := wal.Open(dir, wal.WithMetaStore(meta), wal.WithSegmentSize(c.segmentSize))
			if err != nil {
				t.Fatal(err)
			}
			errs := []error{writer.SetUint64(currentTerm, 258)}
			for _, entry := range legacyEntries(1, c.written, 1) {
				errs = append(errs, writer.StoreLog(entry))
			}
			if c.removed[0] != 0 {
				errs = append(errs, writer.DeleteRange(c.removed[0], c.removed[1]))
			}
			errs = append(errs, writer.StoreLogs(c.appended), writer.Close(), meta.Close())
			if files, _ := filepath.Glob(filepath.Join(dir, "*.wal")); c.loseNewest {
				errs = append(errs, os.Remove(files[len(files)-1]))
			}
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, readLegacy(t, dir, 258)); diff != "" {
				t.Errorf("entries (-want +got):\n%s", diff)
			}
		})
	}
}

// readLegacy returns all entries of a log, and checks its term.
func readLegacy(t *testing.T, dir string, wantTerm uint64) (entries []*raft.Log) {
	t.Helper()
	log := &legacyLog{}
	defer log.Close()
	if err := log.open(dir); err != nil {
		t.Fatal(err)
	}
	if term, err := log.GetUint64(currentTerm); term != wantTerm || err != nil {
		t.Errorf("term %d, %v", term, err)
	}
	for index, _ := log.NextIndex(0); index != 0; index, _ = log.NextIndex(index + 1) {
		entry := &raft.Log{}
		if err := log.GetLog(index, entry); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, entry)
	}
	return entries
}
