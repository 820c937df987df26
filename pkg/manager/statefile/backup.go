// Package statefile reads and writes a cluster's backup: a header line, the state encrypted with the
// cluster's backup key, and a checksum of both. The checksum shows damage without the key.
package statefile

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
)

const (
	format  = "orch-backup"
	version = 1
	// maxHeader limits the header, in bytes.
	maxHeader = 4 << 10
	// window is the size of one read, in bytes.
	window = 32 << 10
)

// Header is the unencrypted description of a backup.
type Header struct {
	Format  string    `json:"format"`
	Version int       `json:"version"`
	Cluster string    `json:"cluster"`
	Index   api.Index `json:"index"` // the last entry in the state
	Made    time.Time `json:"made"`
	Orch    string    `json:"orch,omitempty"` // the version that wrote it
}

var (
	errNoBackup = errors.New("this is not a backup of orch")
	errDamaged  = errors.New("the backup is damaged or incomplete: its checksum is wrong")
	errKey      = errors.New("this is not the key of the backup: use the key that `orch cluster backup-key` printed at the time of the backup")
)

// Write writes a backup of the state that save writes.
func Write(w io.Writer, h Header, key seal.UnlockKey, rand io.Reader, save func(io.Writer) error) error {
	h.Format, h.Version = format, version
	head, err := json.Marshal(h)
	if err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	head = append(head, '\n')
	sum := sha256.New()
	out := bufio.NewWriterSize(io.MultiWriter(w, sum), window)
	sealed := key.Ring(rand).Writer(out)
	_, err = out.Write(head)
	if err == nil {
		_, err = sealed.Write(head) // binds the header to the state
	}
	if err == nil {
		err = save(sealed)
	}
	if err == nil {
		err = sealed.Close()
	}
	if err == nil {
		err = out.Flush()
	}
	if err == nil {
		_, err = w.Write(sum.Sum(nil))
	}
	if err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	return nil
}

// Check reads a whole backup, checks its checksum and returns the header. Only Read, with the key,
// shows whether a cluster wrote the backup.
func Check(r io.Reader) (Header, error) {
	h, _, body, err := open(r)
	if err != nil {
		return h, err
	}
	_, err = io.Copy(io.Discard, body)
	return h, err
}

// Read decrypts a backup and passes the state to restore. If Read fails, the caller must discard the
// restored state.
func Read(r io.Reader, key seal.UnlockKey, rand io.Reader, restore func(io.Reader) error) (Header, error) {
	h, head, body, err := open(r)
	if err != nil {
		return h, err
	}
	plain := key.Ring(rand).Reader(body)
	same := make([]byte, len(head))
	_, err = io.ReadFull(plain, same)
	if err == nil && !bytes.Equal(same, head) {
		err = errors.New("the header belongs to another backup")
	}
	if err == nil {
		err = restore(plain)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, plain) // checks that the state is complete
	}
	switch {
	case errors.Is(err, seal.ErrKey):
		return h, errKey
	case err != nil:
		return h, fmt.Errorf("read backup of cluster %s: %w", h.Cluster, err)
	}
	return h, nil
}

// open reads the header of a backup, and returns it, its line, and the rest.
func open(r io.Reader) (h Header, head []byte, body *summed, err error) {
	from := bufio.NewReaderSize(r, window+sha256.Size)
	begin, err := from.Peek(maxHeader)
	if err != nil && !errors.Is(err, io.EOF) {
		return h, nil, nil, fmt.Errorf("read backup: %w", err)
	}
	end := bytes.IndexByte(begin, '\n') + 1
	if json.Unmarshal(begin[:end], &h) != nil || h.Format != format {
		return h, nil, nil, errNoBackup
	}
	if h.Version != version {
		return h, nil, nil, fmt.Errorf("the backup has format version %d, this orch supports version %d: use the version that wrote it (%s), or a newer one", h.Version, version, h.Orch)
	}
	head = bytes.Clone(begin[:end])
	body = &summed{from: from, sum: sha256.New()}
	body.sum.Write(head)
	_, err = from.Discard(end)
	return h, head, body, err
}

// summed reads up to the checksum, and fails at the end if the checksum is wrong.
type summed struct {
	from *bufio.Reader
	sum  hash.Hash
}

func (s *summed) Read(p []byte) (int, error) {
	ahead, err := s.from.Peek(min(len(p), window) + sha256.Size)
	if n := len(ahead) - sha256.Size; n > 0 {
		copy(p, ahead[:n])
		s.sum.Write(ahead[:n])
		_, err = s.from.Discard(n)
		return n, err
	}
	switch {
	case !errors.Is(err, io.EOF):
		return 0, err
	case !bytes.Equal(ahead, s.sum.Sum(nil)):
		return 0, errDamaged
	}
	return 0, io.EOF
}
