package docker

import (
	"strings"
	"testing"
	"testing/iotest"
)

func TestCopyFrames(t *testing.T) {
	const both = "\x01\x00\x00\x00\x00\x00\x00\x04out\n" + "\x02\x00\x00\x00\x00\x00\x00\x04err\n"
	for rest, wantErr := range map[string]string{
		"":                                       "",
		"\x03\x00\x00\x00\x00\x00\x00\x06broken": "error from daemon in stream: broken",
		"\x01\x00\x00\x00\x00\x00\x00\x09cut":    "unexpected EOF",
		"plain text":                             "the engine has sent the unknown stream 112",
	} {
		var stdout, stderr strings.Builder
		gotErr := ""
		if err := copyFrames(&stdout, &stderr, iotest.OneByteReader(strings.NewReader(both+rest))); err != nil {
			gotErr = err.Error()
		}
		if stdout.String() != "out\n" || stderr.String() != "err\n" || gotErr != wantErr {
			t.Errorf("before %q: got %q, %q and the error %q", rest, stdout.String(), stderr.String(), gotErr)
		}
	}
}
