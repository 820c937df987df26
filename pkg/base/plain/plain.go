// Package plain keeps text from containers, images and compose files from acting on a terminal
// or on the layout of a page.
package plain

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Visible escapes control characters, marks that reorder text, and invalid UTF-8. Line breaks
// and tabs stay. The escapes are JSON's, so that JSON keeps its meaning.
func Visible(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, Steers) {
		return text
	}
	var out strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&out, `\x%02x`, text[0])
		case Steers(r) && !strings.HasPrefix(text, "\r\n"):
			fmt.Fprintf(&out, `\u%04x`, r)
		default:
			out.WriteString(text[:size])
		}
		text = text[size:]
	}
	return out.String()
}

// Steers reports whether a terminal acts on a character instead of showing it.
func Steers(r rune) bool {
	if r <= unicode.MaxLatin1 { // most text, which needs no search in a table
		return unicode.IsControl(r) && r != '\n' && r != '\t'
	}
	return unicode.Is(unicode.Bidi_Control, r)
}

// Colour matches the codes that change the colour or style of text (SGR).
var Colour = regexp.MustCompile(`\x1b\[[0-9;:]*m`)

// Labels replaces invalid UTF-8 and invisible characters in the label values of a metric with U+FFFD.
// Prometheus's library rejects invalid UTF-8, and would pass escape codes on to terminals.
func Labels(values []string) []string {
	text := make([]string, len(values))
	for i, value := range values {
		text[i] = strings.Map(func(r rune) rune {
			if !unicode.IsGraphic(r) {
				return unicode.ReplacementChar
			}
			return r
		}, value)
	}
	return text
}
