// Package input reads files named by users, up to a size limit. Large or endless files cannot fill the
// memory.
package input

import (
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MaxText is the size limit for text files, in bytes. Requests to managers have the same limit.
const MaxText = 16 << 20

// TooLargeError means that a file has more than Limit bytes.
type TooLargeError struct{ Limit int }

func (e *TooLargeError) Error() string {
	if e.Limit%(1<<20) == 0 {
		return fmt.Sprintf("it is larger than %d MB", e.Limit>>20)
	}
	return fmt.Sprintf("it is larger than %d bytes", e.Limit)
}

// ReadFile reads a file of at most limit bytes. A larger file is refused before it is read.
func ReadFile(name string, limit int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > int64(limit) {
		return nil, &fs.PathError{Op: "read", Path: name, Err: &TooLargeError{limit}}
	}
	return Read(f, name, limit)
}

// Read reads all of r, for example a pipe or a device of unknown size. It fails after limit bytes.
// The error contains name.
func Read(r io.Reader, name string, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err == nil && len(data) > limit {
		return nil, &fs.PathError{Op: "read", Path: name, Err: &TooLargeError{limit}}
	}
	return data, err
}

// Text converts the content of a text file to UTF-8 without a byte order mark. Editors on Windows write that
// mark, and the > of PowerShell 5 writes UTF-16.
func Text(data []byte) string {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // neither decoder fails
	return string(text)
}
