package tree

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// pagesOf returns a file's content with one page for each byte of fills, less some bytes at its end.
func pagesOf(fills []byte, less uint16) (content []byte) {
	for _, fill := range fills[:min(len(fills), 40)] { // more than the buffer of eachPage
		content = append(content, bytes.Repeat([]byte{fill}, pageSize)...)
	}
	return content[:max(0, len(content)-int(less%pageSize))]
}

func receivePatches(dir string, in io.Reader, out io.Writer) error {
	buffered := bufio.NewReader(in)
	return eachPath(dir, buffered, func(root *os.Root, path string) error { return receivePatch(root, path, buffered, out) })
}

func hasContent(t *testing.T, path string, want []byte) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s has other content: %d bytes, want %d: %v", path, len(got), len(want), err)
	}
}

// FuzzPatch patches one file into another. The result must be exact, and only pages that differ may be sent.
func FuzzPatch(f *testing.F) {
	f.Add([]byte("abcd"), uint16(0), []byte("abXd"), uint16(0))
	f.Add([]byte("abcd"), uint16(1), []byte("a\x00c\x00\x00e"), uint16(100))
	f.Add([]byte("abcd"), uint16(0), []byte("a\x00"), uint16(pageSize-1))
	f.Add([]byte{}, uint16(0), bytes.Repeat([]byte("ab"), 20), uint16(7))
	f.Add([]byte("a"), uint16(0), []byte{}, uint16(0))
	f.Fuzz(func(t *testing.T, oldFills []byte, oldLess uint16, fills []byte, less uint16) {
		old, content := pagesOf(oldFills, oldLess), pagesOf(fills, less)
		from, to, modified := t.TempDir(), t.TempDir(), time.Unix(1e9, 12345)
		must(t, os.WriteFile(from+"/db", content, 0o600), os.WriteFile(from+"/new", content, 0o600), os.WriteFile(to+"/db", old, 0o600))
		must(t, os.Chtimes(from+"/db", modified, modified))

		patches, patchWriter := io.Pipe()
		tags, tagWriter := io.Pipe()
		var sent bytes.Buffer
		received := make(chan error)
		go func() {
			err := receivePatches(to, io.TeeReader(patches, &sent), tagWriter)
			received <- errors.Join(err, patches.Close(), tagWriter.Close())
		}()
		out := bufio.NewWriter(patchWriter)
		err := sendPatches(from, []string{"new", "gone", "db"}, bufio.NewReader(tags), out)
		must(t, errors.Join(err, out.Flush(), patchWriter.Close(), tags.Close(), <-received))

		hasContent(t, to+"/db", content)
		if info, err := os.Stat(to + "/db"); err != nil || !info.ModTime().Equal(modified) {
			t.Errorf("the time of the file is not the original's: %v", err)
		}
		want := len("new\x00db\x00\x00") + 2*binary.Size(patchHeader{}) + 8
		old = resized(old, len(content))
		for offset := 0; offset < len(content); offset += pageSize {
			if end := min(offset+pageSize, len(content)); !bytes.Equal(old[offset:end], content[offset:end]) {
				want += 8 + end - offset
			}
		}
		if sent.Len() != want {
			t.Errorf("%d bytes were sent, want %d", sent.Len(), want)
		}
	})
}

func resized(content []byte, size int) []byte {
	next := make([]byte, size)
	copy(next, content)
	return next
}

var errNotJudged = errors.New("the reference does not judge this stream")

// patched is a plain reference for the receiver, in a tree whose only regular file is sub/db.
func patched(content []byte, stream *bytes.Buffer) ([]byte, error) {
	for {
		path, err := stream.ReadString(0)
		if path == "\x00" || err != nil {
			return content, err
		}
		path = path[:len(path)-1]
		var h patchHeader
		switch err := binary.Read(stream, binary.BigEndian, &h); {
		case err != nil:
			return content, err
		case len(path) > 1000, path != filepath.Clean(path) && filepath.Base(path) == "db":
			return nil, errNotJudged // senders name each file by its plain path
		case path != "sub/db":
			continue
		case h.Size > 1<<20:
			return nil, errNotJudged // valid, but the tags take long
		case h.Size < 0:
			return content, errors.New("a negative size")
		}
		content = resized(content, int(h.Size))
		if err := patchPages(content, stream); err != nil {
			return content, err
		}
	}
}

func patchPages(content []byte, stream io.Reader) error {
	for {
		var offset int64
		if err := binary.Read(stream, binary.BigEndian, &offset); err != nil || offset < 0 {
			return err
		}
		if offset >= int64(len(content)) {
			return errors.New("a page beyond the end")
		}
		page := make([]byte, min(pageSize, int64(len(content))-offset))
		if _, err := io.ReadFull(stream, page); err != nil {
			return err
		}
		copy(content[offset:], page)
	}
}

// FuzzReceivePatches gives the receiver any stream. It must agree with the reference, write no part of a page that is
// cut short, and follow no link.
func FuzzReceivePatches(f *testing.F) {
	stream := func(path string, size int64, offset int64, page string) []byte {
		out, _ := binary.Append([]byte(path+"\x00"), binary.BigEndian, patchHeader{Size: size, Seconds: 1e9})
		out, _ = binary.Append(out, binary.BigEndian, offset)
		out, _ = binary.Append(append(out, page...), binary.BigEndian, int64(-1))
		return out
	}
	for _, path := range []string{"sub/db", "link", "linked/db", "out", "../outside", "sub", "missing"} {
		f.Add(append(stream(path, pageSize+3, pageSize, "new"), 0))
	}
	f.Add(append(stream("sub/db", 2*pageSize, 1, string(make([]byte, pageSize))), 0))
	f.Add(slices.Concat(stream("sub/db", 2, 0, "ab"), stream("sub/db", 5, 4, "e"), []byte{0}))
	f.Add(stream("sub/db", pageSize, 0, "cut short"))
	f.Add(stream("sub/db", 3, 3, "x"))
	f.Add(stream("sub/db", -1, 0, ""))
	f.Fuzz(func(t *testing.T, stream []byte) {
		old := pagesOf([]byte("ab"), 5)
		want, refusal := patched(old, bytes.NewBuffer(stream))
		if errors.Is(refusal, errNotJudged) {
			return
		}
		top := t.TempDir()
		dir := top + "/volume"
		must(t, os.MkdirAll(dir+"/sub", 0o700), os.WriteFile(dir+"/sub/db", old, 0o600), os.WriteFile(top+"/outside", old, 0o600))
		must(t, os.Symlink("sub/db", dir+"/link"), os.Symlink("sub", dir+"/linked"), os.Symlink("../outside", dir+"/out"))
		if err := receivePatches(dir, bytes.NewReader(stream), io.Discard); (err == nil) != (refusal == nil) {
			t.Errorf("got the error %v, want %v", err, refusal)
		}
		hasContent(t, dir+"/sub/db", want)
		hasContent(t, top+"/outside", old)
	})
}
