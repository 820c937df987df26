package history

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// readAtMost returns the beginning of a file, as far as it can be read.
func readAtMost(path string, size int64) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }()
	data, _ := io.ReadAll(io.LimitReader(f, size))
	return data
}

// overwrite replaces a file's content in place, which most file systems allow on a full disk.
func overwrite(path string, data []byte) error {
	f, err := create(path, 0)
	if err != nil {
		return err
	}
	if _, err = f.Write(data); err == nil {
		err = f.Truncate(int64(len(data)))
	}
	return errors.Join(err, f.Close())
}

// create opens a file for writing, and creates it and its directory if necessary.
func create(path string, flags int) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|flags, 0o600)
}
