package humanize

import (
	"testing"
	"time"
)

func TestTexts(t *testing.T) {
	for _, tt := range []struct{ got, want string }{
		{ShortID("0f8fad5bd9cb469f"), "0f8fad5bd9cb"},
		{ShortID("0f8"), "0f8"},
		{Age(time.Time{}), ""},
		{FirstLine("exited:\tno module\n  at main.js"), "exited: no module"},
		{Some([]string{"a", "b", "c", "d", "e", "f"}), "a, b, c, d and 2 more"},
		{WaitingFor(nil), ""},
		{WaitingFor([]string{"n1", "n2"}), ", waiting for n1, n2"},
		{Indented("failed\noutput\n", "  "), "failed\n  output"},
	} {
		if tt.got != tt.want {
			t.Errorf("%q, want %q", tt.got, tt.want)
		}
	}
}
