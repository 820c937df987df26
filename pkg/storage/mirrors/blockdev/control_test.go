package blockdev

import (
	"errors"
	"io"
	"testing"
)

// packets is a socket whose reads return these in turn. "" is an end of file.
type packets []string

func (p *packets) Read(into []byte) (int, error) {
	next := (*p)[0]
	*p = (*p)[1:]
	if next == "" {
		return 0, io.EOF
	}
	return copy(into, next), nil
}

// A daemon that takes a primary for ended kills it, and its tasks.
func TestResponseBehindAnEndOfFile(t *testing.T) {
	if got, err := readResponse(&packets{"", "status"}); string(got) != "status" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if got, err := readResponse(&packets{"", ""}); !errors.Is(err, io.EOF) {
		t.Errorf("without a response: got %q, %v", got, err)
	}
}
