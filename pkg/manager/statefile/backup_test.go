package statefile_test

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/manager/statefile"
)

var header = statefile.Header{Cluster: "c1", Index: 42, Made: time.Unix(1_700_000_000, 0).UTC(), Orch: "1.2"}

func write(t testing.TB, key seal.UnlockKey, state string) []byte {
	t.Helper()
	var out bytes.Buffer
	err := statefile.Write(&out, header, key, rand.Reader, func(w io.Writer) error {
		_, err := io.WriteString(w, state)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func read(file []byte, key seal.UnlockKey) (h statefile.Header, state string, err error) {
	h, err = statefile.Read(bytes.NewReader(file), key, rand.Reader, func(r io.Reader) error {
		data, err := io.ReadAll(r)
		state = string(data)
		return err
	})
	return h, state, err
}

func TestBackup(t *testing.T) {
	key := seal.NewUnlockKey(rand.Reader)
	for _, size := range []int{0, 100, 64 << 10, 300_000} {
		state := strings.Repeat("s3cret", size/6+1)[:size]
		file := write(t, key, state)
		if bytes.Contains(file, []byte("s3cret")) {
			t.Error("the file has a secret in plain text")
		}
		h, got, err := read(file, key)
		if err != nil || got != state {
			t.Fatalf("%d bytes: %d came back: %v", size, len(got), err)
		}
		checked, err := statefile.Check(bytes.NewReader(file))
		if err != nil || checked != h || h.Cluster != "c1" || h.Index != 42 || !h.Made.Equal(header.Made) {
			t.Errorf("headers %+v and %+v (%v)", checked, h, err)
		}
	}
}

// A backup that version 0.1 wrote, which has several encrypted parts.
func TestReleasedBackup(t *testing.T) {
	file, err := os.ReadFile("testdata/71dcfa0.backup")
	if err != nil {
		t.Fatal(err)
	}
	key, err := seal.ParseUnlockKey("orchkey1-6nuylprkpk45l3q4tmza6pq46w6iqhvntnt72aqs53habnlwo2cq")
	if err != nil {
		t.Fatal(err)
	}
	h, state, err := read(file, key)
	if err != nil || state != strings.Repeat("s3cret", 12_000) || h.Cluster != "c1" || h.Index != 42 || h.Orch != "71dcfa0" {
		t.Errorf("%+v with %d bytes: %v", h, len(state), err)
	}
}

// Damaged and truncated backups are refused, with and without the key.
func TestDamaged(t *testing.T) {
	key := seal.NewUnlockKey(rand.Reader)
	file := write(t, key, strings.Repeat("state", 30_000))
	for at := 0; at < len(file); at += 1 + at/7 {
		broken := bytes.Clone(file)
		broken[at] ^= 1
		for what, data := range map[string][]byte{"changed": broken, "truncated": file[:at]} {
			if _, err := statefile.Check(bytes.NewReader(data)); err == nil {
				t.Errorf("%s at byte %d: accepted without the key", what, at)
			}
			if _, _, err := read(data, key); err == nil {
				t.Errorf("%s at byte %d: accepted with the key", what, at)
			}
		}
	}
	longer := append(bytes.Clone(file), 'x')
	if _, err := statefile.Check(bytes.NewReader(longer)); err == nil {
		t.Error("a backup with a trailing byte was accepted")
	}
}

func TestRefused(t *testing.T) {
	key := seal.NewUnlockKey(rand.Reader)
	file := write(t, key, "state")
	later := bytes.Replace(file, []byte(`"version":1`), []byte(`"version":7`), 1)
	for what, c := range map[string]struct {
		file []byte
		key  seal.UnlockKey
		want string
	}{
		"another key":    {file, seal.NewUnlockKey(rand.Reader), "not the key"},
		"no backup":      {[]byte("PK\x03\x04 something else"), key, "not a backup"},
		"nothing":        {nil, key, "not a backup"},
		"a later format": {later, key, "format version 7, this orch supports version 1"},
	} {
		if _, _, err := read(c.file, c.key); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", what, err)
		}
	}
	failed := errors.New("the state cannot be used")
	if _, err := statefile.Read(bytes.NewReader(file), key, rand.Reader, func(io.Reader) error { return failed }); !errors.Is(err, failed) {
		t.Errorf("a refused state: %v", err)
	}
}

// The header cannot be replaced without the key.
func TestForgedHeader(t *testing.T) {
	key := seal.NewUnlockKey(rand.Reader)
	file := write(t, key, "state")
	file = bytes.Replace(file[:len(file)-sha256.Size], []byte(`"index":42`), []byte(`"index":43`), 1)
	sum := sha256.Sum256(file)
	file = append(file, sum[:]...)
	if _, err := statefile.Check(bytes.NewReader(file)); err != nil {
		t.Fatalf("the forged checksum is wrong: %v", err)
	}
	if _, _, err := read(file, key); err == nil || !strings.Contains(err.Error(), "another backup") {
		t.Errorf("read: %v", err)
	}
}

// FuzzRead reads any files: without a panic, and accepting only backups written with the key.
func FuzzRead(f *testing.F) {
	key := make(seal.UnlockKey, 32)
	file := write(f, key, "state")
	f.Add(file)
	f.Add(file[:len(file)-1])
	f.Add([]byte(`{"format":"orch-backup","version":1}` + "\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		checked, checkErr := statefile.Check(bytes.NewReader(data))
		h, state, err := read(data, key)
		switch {
		case err == nil && (state != "state" || h.Index != header.Index || !h.Made.Equal(header.Made)):
			t.Errorf("%q was accepted as %+v with %q", data, h, state)
		case err == nil && (checkErr != nil || checked != h):
			t.Errorf("without the key %q is %+v: %v", data, checked, checkErr)
		}
	})
}
