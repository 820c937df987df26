package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// lookalikes are characters of web pages and word processors that look like YAML's own.
var lookalikes = []struct{ chars, name, instead string }{
	{"\u00a0\u2007\u202f\u3000", "a no-break space", "type a normal space"},
	{"“”„‟", "a typographic quote", `type "`},
	{"‘’‚‛", "a typographic quote", "type '"},
	{"–—−", "a typographic dash", "type -"},
	{"\u200b\u200c\u200d\u2060\ufeff", "an invisible character", "type the line again"},
}

// entity matches characters as HTML writes them.
var entity = regexp.MustCompile(`&(?:amp|lt|gt|quot|nbsp|#39);`)

// pastedHint names the first lookalike in text and what to write instead, "" if there is none.
func pastedHint(text string) string {
	if found := entity.FindString(text); found != "" {
		return fmt.Sprintf("it has %s, as text copied from a web page: type the character itself", found)
	}
	for _, r := range text {
		for _, l := range lookalikes {
			if strings.ContainsRune(l.chars, r) {
				return fmt.Sprintf("it has %s (%U), as text copied from a web page: %s", l.name, r, l.instead)
			}
		}
	}
	return ""
}

func lookalikeClass() string {
	all := ""
	for _, l := range lookalikes {
		all += l.chars
	}
	return "[" + all + "]"
}

var (
	// structural matches a lookalike where YAML expects an indentation, a quote, a dash or a
	// space. Others are just text.
	structural = regexp.MustCompile(`(?:^|[:\[{,-]|- )\s*(` + lookalikeClass() + `)`)
	// wrapped matches values without YAML's quotes that are in typographic ones, or begin or end
	// with a no-break space.
	wrapped = regexp.MustCompile(`^[“”„‟].*[“”„‟]$|^[‘’‚‛].*[‘’‚‛]$|^\x{a0}|\x{a0}$`)
	// unseen matches invisible characters and HTML entities.
	unseen = regexp.MustCompile(`[\x{200b}\x{2060}\x{feff}]|` + entity.String())
	// longDash matches options such as --port after a word processor has changed them.
	longDash = regexp.MustCompile(`(?:^|\s)[–—−]\w`)
)

// pastedLine explains an error of the YAML parser on a line by characters that were copied with
// the text. They may be some lines above, where the parser noticed nothing yet.
func pastedLine(src Source, line int) (p Problem, ok bool) {
	lines := bytes.Split(src.Content, []byte("\n"))
	for n := min(line, len(lines)); n > 0 && n > line-3; n-- {
		text := string(lines[n-1])
		if n == line && strings.HasPrefix(strings.TrimSpace(text), "```") {
			return Problem{File: src.Name, Line: n, Column: 1 + strings.Index(text, "`"),
				Message: "a line of backticks, which marks code on web pages", Hint: "delete the line"}, true
		}
		if at := structural.FindStringSubmatchIndex(text); at != nil {
			return Problem{File: src.Name, Line: n, Column: 1 + utf8.RuneCountInString(text[:at[2]]),
				Message: "not YAML: " + pastedHint(text[at[2]:])}, true
		}
	}
	return Problem{}, false
}

const notMeant = "this may not be the value that was meant"

// pasted warns about a value with characters that were probably copied with it, and not meant.
func (s *scan) pasted(n *yaml.Node, at, pattern string) {
	found := unseen.FindString(n.Value)
	if found == "" && n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) == 0 {
		found = wrapped.FindString(n.Value)
	}
	if strings.HasPrefix(pattern, "services.*.command") || strings.HasPrefix(pattern, "services.*.entrypoint") {
		found = cmp.Or(found, longDash.FindString(n.Value))
	}
	if found != "" {
		s.warn(n, at, notMeant, pastedHint(found))
	}
}
