package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/pkg/base/seal"
)

// Each manager encrypts its log and snapshots on disk with its own keys. Raft sends entries
// and snapshots in plain text, over TLS. Versions before 0.1 did not encrypt; their entries and
// snapshots are readable too.

// sealedLog is a log with encrypted entries.
type sealedLog struct {
	*boltLog
	box *seal.Box // nil: no encryption
}

func (s *sealedLog) GetLog(index uint64, log *raft.Log) error {
	if err := s.boltLog.GetLog(index, log); err != nil {
		return err
	}
	if s.box == nil || !seal.Sealed(log.Data) {
		return nil
	}
	data, err := s.box.Open(log.Data, entryContext(log))
	if err != nil {
		return fmt.Errorf("read log entry %d: %w", index, err)
	}
	log.Data = data
	return nil
}

// StoreLogs encrypts copies, because Raft continues to use logs.
func (s *sealedLog) StoreLogs(logs []*raft.Log) error {
	if s.box == nil {
		return s.boltLog.StoreLogs(logs)
	}
	sealed := make([]raft.Log, len(logs))
	refs := make([]*raft.Log, len(logs))
	for i, log := range logs {
		sealed[i], refs[i] = *log, &sealed[i]
		sealed[i].Data = s.box.Seal(log.Data, entryContext(log))
	}
	return s.boltLog.StoreLogs(refs)
}

// entryContext binds an encrypted entry to its place in the log.
func entryContext(log *raft.Log) []byte {
	context := make([]byte, 0, 17)
	context = binary.BigEndian.AppendUint64(context, log.Index)
	context = binary.BigEndian.AppendUint64(context, log.Term)
	return append(context, byte(log.Type))
}

// sealedSnapshots stores snapshots encrypted.
type sealedSnapshots struct {
	*raft.FileSnapshotStore
	ring *seal.Ring
}

func (s *sealedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return &sealedSink{sink, s.ring.Writer(sink)}, nil
}

type sealedSink struct {
	raft.SnapshotSink
	sealed io.WriteCloser
}

func (s *sealedSink) Write(p []byte) (int, error) { return s.sealed.Write(p) }

func (s *sealedSink) Close() error {
	return closeSnapshot(s.SnapshotSink, s.sealed.Close())
}

// closeSnapshot completes a snapshot, or removes it after an error.
func closeSnapshot(sink raft.SnapshotSink, err error) error {
	if err != nil {
		return errors.Join(fmt.Errorf("write snapshot %s: %w", sink.ID(), err), sink.Cancel())
	}
	return sink.Close()
}

// Open returns the decrypted state, and meta with the size of that state.
func (s *sealedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, file, err := s.FileSnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	opened := &openedSnapshot{Closer: file}
	if opened.Reader, err = s.open(meta, file); err != nil {
		_ = file.Close()
		return nil, nil, fmt.Errorf("open snapshot %s: %w", id, err)
	}
	return meta, opened, nil
}

type openedSnapshot struct {
	io.Reader
	io.Closer
}

// open decrypts the content of a snapshot file, if it is encrypted.
func (s *sealedSnapshots) open(meta *raft.SnapshotMeta, file io.Reader) (io.Reader, error) {
	head, file, err := peekHead(file)
	if err != nil || !seal.Sealed(head) {
		return file, err
	}
	meta.Size = seal.PlainSize(meta.Size)
	return s.ring.Reader(file), nil
}
