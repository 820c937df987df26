package input_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/orch-dev/orch/pkg/base/input"
)

// Too large files are refused by their size, devices and pipes while they are read.
func TestReadFile(t *testing.T) {
	dir := t.TempDir()
	file := func(name string, size int64) string {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	pipe := filepath.Join(dir, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(pipe, []byte("from a pipe"), 0o600) }()
	for _, c := range []struct {
		name  string
		size  int // -1: refused
		limit int
	}{
		{file("exact", 1000), 1000, 1000},
		{file("one-more", 1001), -1, 1000},
		{file("huge", 3<<30), -1, input.MaxText}, // takes no space on the disk
		{"/dev/zero", -1, input.MaxText},
		{"/dev/null", 0, 1000},
		{"/proc/self/status", -1, 10}, // reports size 0
		{pipe, len("from a pipe"), 1000},
	} {
		data, err := input.ReadFile(c.name, c.limit)
		var large *input.TooLargeError
		switch {
		case c.size >= 0 && (err != nil || len(data) != c.size):
			t.Errorf("%s: %d bytes, %v; want %d", c.name, len(data), err, c.size)
		case c.size < 0 && (!errors.As(err, &large) || large.Limit != c.limit || !strings.Contains(err.Error(), c.name) || data != nil):
			t.Errorf("%s: %d bytes, %v; want an error", c.name, len(data), err)
		}
	}
	if err := <-written; err != nil {
		t.Error(err)
	}
}
