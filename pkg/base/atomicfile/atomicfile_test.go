//go:build unix

package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// contents describes all files of a directory.
func contents(t *testing.T, dir string) (text string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		info, _ := e.Info()
		data, _ := os.ReadFile(filepath.Join(dir, e.Name()))
		text += fmt.Sprintf("%s %o %s;", e.Name(), info.Mode(), data)
	}
	return text
}

func TestWrite(t *testing.T) {
	for o, want := range map[Options]string{
		{}:                          "file 600 new;",
		{Sync: true, SyncDir: true}: "file 600 new;",
		{KeepMode: true}:            "file 640 new;",
	} {
		dir := t.TempDir()
		name := filepath.Join(dir, "file")
		if err := Write(name, []byte("old"), o); err != nil || contents(t, dir) != "file 600 old;" {
			t.Errorf("%+v, a new file: %s, %v", o, contents(t, dir), err)
		}
		if err := errors.Join(os.Chmod(name, 0o640), Write(name, []byte("new"), o)); err != nil || contents(t, dir) != want {
			t.Errorf("%+v: %s, %v, want %s", o, contents(t, dir), err, want)
		}
	}
}

func TestFailedWrite(t *testing.T) {
	dir, temp := t.TempDir(), t.TempDir()
	name := filepath.Join(dir, "file")
	if err := Write(name, []byte("old"), Options{}); err != nil {
		t.Fatal(err)
	}
	err := Stream(name, Options{TempDir: temp}, func(w io.Writer) error {
		io.WriteString(w, "half")
		if got := contents(t, dir); got != "file 600 old;" {
			t.Errorf("during the write: %s", got)
		}
		return io.ErrUnexpectedEOF
	})
	if got := contents(t, dir) + contents(t, temp); !errors.Is(err, io.ErrUnexpectedEOF) || got != "file 600 old;" {
		t.Errorf("%s, %v", got, err)
	}
}
