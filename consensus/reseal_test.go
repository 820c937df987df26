package consensus

import (
	"crypto/rand"
	"errors"
	"log/slog"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
)

// Logs with gaps are encrypted whole.
func TestEncryptLogWithGaps(t *testing.T) {
	dir, log := t.TempDir(), newRaftLogger(slog.New(slog.DiscardHandler))
	written := make(map[uint64]string)
	open := func(ring *seal.Ring, use func(*sealedLog) error) {
		t.Helper()
		f, err := openFiles(dir, ring, log)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(use(f.log()), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	open(nil, func(log *sealedLog) error {
		var entries []*raft.Log
		for _, from := range []uint64{5, 5 + 2*copyBatch, 5 + api.IndexLeap} {
			for index := from; index < from+copyBatch+1; index++ {
				written[index] = "entry"
				entries = append(entries, &raft.Log{Index: index, Data: []byte("entry")})
			}
		}
		return log.StoreLogs(entries)
	})
	open(seal.NewRing(rand.Reader), func(log *sealedLog) error {
		kept := make(map[uint64]string)
		for index := range written {
			var entry raft.Log
			if err := log.GetLog(index, &entry); err != nil {
				return err
			}
			kept[index] = string(entry.Data)
		}
		if diff := cmp.Diff(written, kept); diff != "" {
			t.Errorf("entries (-written +kept):\n%s", diff)
		}
		return nil
	})
}
