package consensus

import (
	"bytes"
	"crypto/rand"
	"io"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/pkg/base/seal"
)

// FuzzLogEntry decodes any bytes as a log entry: without a panic, and encoding the entry
// returns the same bytes.
func FuzzLogEntry(f *testing.F) {
	f.Add(encodeEntry(&raft.Log{Index: 7, Term: 3, Type: raft.LogCommand, Data: []byte(`{"v":1}`)}))
	f.Add(encodeEntry(&raft.Log{Index: 7, Term: 1 << 40, Type: raft.LogConfiguration, Extensions: []byte("more")}))
	f.Add(encodeEntry(&raft.Log{}))
	f.Add(bytes.Repeat([]byte{0xff}, entryHead))
	f.Add(bytes.Repeat([]byte{0xff}, entryHead-1))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, value []byte) {
		entry := raft.Log{Index: 1, Data: []byte("of the previous entry")}
		kept := bytes.Clone(value)
		if err := decodeEntry(7, value, &entry); err != nil {
			return
		}
		clear(value) // the memory is valid only during a transaction
		if again := encodeEntry(&entry); entry.Index != 7 || !bytes.Equal(again, kept) {
			t.Fatalf("%x was read as entry %d and written as %x", kept, entry.Index, again)
		}
		var again raft.Log
		if err := decodeEntry(7, kept, &again); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(entry, again); diff != "" {
			t.Fatalf("the second read differs:\n%s", diff)
		}
	})
}

// FuzzSnapshot reads damaged snapshot files: without a panic, an unnoticed change or a negative
// size. Files without encryption are read unchanged.
func FuzzSnapshot(f *testing.F) {
	ring := seal.NewRing(rand.Reader)
	sealed := func(plain []byte) []byte {
		var file bytes.Buffer
		w := ring.Writer(&file)
		if _, err := w.Write(plain); err != nil {
			f.Fatal(err)
		}
		if err := w.Close(); err != nil {
			f.Fatal(err)
		}
		return file.Bytes()
	}
	f.Add([]byte(`{"format":"orch-store","version":1}`), uint32(0), byte(0), uint32(0))
	f.Add([]byte("state"), uint32(3), byte(0), uint32(1))
	f.Add(bytes.Repeat([]byte("state"), 1000), uint32(100), byte(1), uint32(0))
	f.Add([]byte{}, uint32(0), byte(0), uint32(20))
	f.Add([]byte("\x00orch1 and nothing else"), uint32(0), byte(2), uint32(0))
	store := &sealedSnapshots{ring: ring}
	f.Fuzz(func(t *testing.T, plain []byte, at uint32, flip byte, cut uint32) {
		whole := sealed(plain)
		file := bytes.Clone(whole)
		file[int(at)%len(file)] ^= flip
		file = file[:len(file)-int(cut)%(len(file)+1)]
		meta := &raft.SnapshotMeta{Size: int64(len(file))}
		got, err := readSnapshot(store, meta, file)
		switch {
		case meta.Size < 0:
			t.Fatalf("%x has %d bytes", file, meta.Size)
		case !seal.Sealed(file):
			if err != nil || !bytes.Equal(got, file) || meta.Size != int64(len(file)) {
				t.Fatalf("%x was read as %x, %d bytes: %v", file, got, meta.Size, err)
			}
		case !bytes.Equal(file, whole):
			if err == nil {
				t.Fatalf("%x was read as %x, the original is %x", file, got, whole)
			}
		case err != nil || !bytes.Equal(got, plain) || meta.Size != int64(len(plain)):
			t.Fatalf("%x was sealed and read as %x, %d bytes: %v", plain, got, meta.Size, err)
		}
		_, _ = readSnapshot(store, &raft.SnapshotMeta{Size: int64(len(plain))}, plain)
	})
}

func readSnapshot(store *sealedSnapshots, meta *raft.SnapshotMeta, file []byte) ([]byte, error) {
	r, err := store.open(meta, bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}
