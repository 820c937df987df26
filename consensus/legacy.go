package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// importLegacy converts the log of versions before 0.1, a raft-wal log in the directory wal.
func (f *files) importLegacy(dir string) error {
	old := filepath.Join(dir, "wal")
	if _, err := os.Stat(old); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if _, err := os.Stat(logFile(dir)); err == nil {
		return os.RemoveAll(old) // converted before an interruption
	}
	from := &legacyLog{}
	if err := from.open(old); err != nil {
		_ = from.Close() // open may have left some files open
		return fmt.Errorf("read the log of an earlier version: %w", err)
	}
	writeErr := f.rewriteLog(dir, from)
	closeErr := from.Close()
	if err := errors.Join(writeErr, closeErr); err != nil {
		return fmt.Errorf("convert the log of an earlier version: %w", err)
	}
	return os.RemoveAll(old)
}

// legacyLog reads a raft-wal log. It uses only the library's sub-packages, because its main package would link
// etcd 3.3 into the program.
type legacyLog struct {
	meta     metadb.BoltMetaDB
	segments []legacySegment // the oldest first
}

// legacySegment is a file with the entries from first to last. It is empty if last is smaller.
type legacySegment struct {
	types.SegmentReader
	first, last uint64
}

// legacyCodec is the ID of raft-wal's BinaryCodec.
const legacyCodec = 1

// open opens the log's files. The caller has to call Close, also after an error.
func (l *legacyLog) open(dir string) error {
	state, err := l.meta.Load(dir)
	if err != nil {
		return err
	}
	filer := segment.NewFiler(dir, readOnlyFiles{})
	for _, info := range state.Segments {
		if info.Codec != legacyCodec {
			return fmt.Errorf("segment %d has the unknown codec %d", info.ID, info.Codec)
		}
		opened, err := openLegacySegment(filer, info)
		if errors.Is(err, os.ErrNotExist) && info.SealTime.IsZero() {
			continue // the writer ended before it had created its newest file
		}
		if err != nil {
			return fmt.Errorf("segment %d: %w", info.ID, err)
		}
		l.segments = append(l.segments, opened)
	}
	return nil
}

// openLegacySegment opens a segment. One without an index is read up to its last complete write.
func openLegacySegment(filer *segment.Filer, info types.SegmentInfo) (legacySegment, error) {
	if info.IndexStart != 0 {
		reader, err := filer.Open(info)
		return legacySegment{reader, info.MinIndex, info.MaxIndex}, err
	}
	tail, err := filer.RecoverTail(info)
	if err != nil {
		return legacySegment{}, err
	}
	if info.SealTime.IsZero() {
		return legacySegment{tail, info.MinIndex, tail.LastIndex()}, nil
	}
	return legacySegment{tail, info.MinIndex, info.MaxIndex}, nil // Raft has removed the entries after MaxIndex
}

// Close closes the log's files.
func (l *legacyLog) Close() error {
	errs := []error{l.meta.Close()}
	for _, s := range l.segments {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}

// NextIndex implements logReader.
func (l *legacyLog) NextIndex(from uint64) (uint64, error) {
	for _, s := range l.segments {
		if next := max(s.first, from); next <= s.last {
			return next, nil
		}
	}
	return 0, nil
}

// GetLog implements logReader.
func (l *legacyLog) GetLog(index uint64, entry *raft.Log) error {
	for _, s := range l.segments {
		if index < s.first || index > s.last {
			continue
		}
		raw, err := s.GetLog(index)
		if err != nil {
			return fmt.Errorf("entry %d: %w", index, err)
		}
		defer raw.Close()
		if !decodeLegacy(bytes.NewBuffer(raw.Bs), entry) {
			return fmt.Errorf("entry %d is damaged", index)
		}
		return nil
	}
	return raft.ErrLogNotFound
}

// decodeLegacy reads an entry in the format of raft-wal's BinaryCodec, and reports whether the entry is complete.
func decodeLegacy(data *bytes.Buffer, entry *raft.Log) bool {
	var kind uint64
	for _, number := range []*uint64{&entry.Index, &entry.Term, &kind} {
		var err error
		if *number, err = binary.ReadUvarint(data); err != nil {
			return false
		}
	}
	entry.Type = raft.LogType(kind)
	for _, field := range []*[]byte{&entry.Data, &entry.Extensions} {
		size, err := binary.ReadUvarint(data)
		if err != nil || size > uint64(data.Len()) {
			return false
		}
		*field = append([]byte(nil), data.Next(int(size))...)
	}
	return entry.AppendedAt.UnmarshalBinary(data.Bytes()) == nil
}

// Get implements logReader.
func (l *legacyLog) Get(key []byte) ([]byte, error) { return l.meta.GetStable(key) }

// GetUint64 implements logReader.
func (l *legacyLog) GetUint64(key []byte) (uint64, error) {
	value, err := l.Get(key)
	if err != nil || len(value) == 0 {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("the value of %s is no number", key)
	}
	return binary.LittleEndian.Uint64(value), nil
}

// readOnlyFiles gives raft-wal the files that it needs to read segments. The library calls no other method for that.
type readOnlyFiles struct{ types.VFS }

func (readOnlyFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	return os.Open(filepath.Join(dir, name))
}

func (readOnlyFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	return os.Open(filepath.Join(dir, name))
}

// logReader is a log to copy.
type logReader interface {
	// NextIndex returns the index of the first entry at or after from, 0 if there is none.
	NextIndex(from uint64) (uint64, error)
	GetLog(index uint64, log *raft.Log) error
	Get(key []byte) ([]byte, error)
	GetUint64(key []byte) (uint64, error)
}
