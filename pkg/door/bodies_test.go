package door

import (
	"io"
	"net/http"
	"testing"
)

// closedAfterEnd is a request's body whose server closes it as soon as it is read, because the answer begins.
type closedAfterEnd struct{ read bool }

func (b *closedAfterEnd) Read(p []byte) (int, error) {
	if b.read {
		return 0, http.ErrBodyReadAfterClose
	}
	b.read = true
	return copy(p, "body"), io.EOF
}

func TestUploadStaysEnded(t *testing.T) {
	u := &upload{Reader: &closedAfterEnd{}}
	for _, want := range []string{"body", ""} {
		if got, err := io.ReadAll(u); string(got) != want || err != nil || u.broken.Load() {
			t.Errorf("read %q, %v, broken: %t; want %q", got, err, u.broken.Load(), want)
		}
	}
}
