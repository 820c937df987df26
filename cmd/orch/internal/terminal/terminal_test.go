package terminal

import (
	"testing"

	"github.com/orch-dev/orch/pkg/base/plain"
)

func TestVisible(t *testing.T) {
	for text, want := range map[string]string{
		"":                             "",
		"a\tb\r\nc\n":                  "a\tb\r\nc\n",
		"größe ✓ 日本 👩‍💻":               "größe ✓ 日本 👩‍💻",
		"\x1b[31mred\x00\b":            `\u001b[31mred\u0000\u0008`,
		"\u009b2J\x7f\u061c\u202e\xff": `\u009b2J\u007f\u061c\u202e\xff`,
		"a\rb \xe2\x82":                `a\u000db \xe2\x82`,
		"\ufffd":                       "\ufffd",
	} {
		got := plain.Visible(text)
		if got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
		if again := plain.Visible(got); again != got {
			t.Errorf("%q: escaped twice it is %s", text, again)
		}
	}
}
