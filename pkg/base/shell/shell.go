// Package shell quotes text for a POSIX shell: in the scripts that orch runs, and in the commands that it prints for users
// to paste. tests/deps finds printed commands that lack the quotes.
package shell

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Quote returns the text in single quotes, which a shell takes literally. It suits scripts. Messages use Word.
func Quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// plainWord matches what no shell changes. zsh expands a leading =.
var plainWord = regexp.MustCompile(`^[\w@+:,./-][\w@+:,./=-]*$`)

// Word returns the text as one word of a printed command, with quotes only if it needs them. The result is one line of
// visible characters without a backquote, so it survives the terminal's escaping and does not end a `command` in a message.
// Only line breaks at the text's end stay as they are.
func Word[Text ~string](word Text) string {
	text := string(word)
	if plainWord.MatchString(text) {
		return text
	}
	body := strings.TrimRight(text, "\n") // $(...) would drop them
	if utf8.ValidString(body) && !strings.ContainsFunc(body, needsEscape) {
		return Quote(text)
	}
	if body == text {
		return printed(body)
	}
	return printed(body) + Quote(text[len(body):])
}

func needsEscape(r rune) bool { return r == '`' || !unicode.IsPrint(r) }

// printed returns a word that lets printf make the text. The shorter $'...' is unknown to Debian's sh.
func printed(text string) string {
	var format strings.Builder
	for _, b := range []byte(text) {
		if b != '-' && plainWord.Match([]byte{b}) { // printf would take a leading dash for a flag
			format.WriteByte(b)
		} else {
			fmt.Fprintf(&format, `\%03o`, b)
		}
	}
	return `"$(printf '` + format.String() + `')"`
}

// Words returns the texts as words of a printed command.
func Words[Text ~string](texts []Text) string {
	words := make([]string, len(texts))
	for i, text := range texts {
		words[i] = Word(text)
	}
	return strings.Join(words, " ")
}

// Operand is Word for the last argument of a command, if the text can begin with a dash. It then puts -- first, because
// quotes do not keep a program from reading the text as a flag.
func Operand(text string) string {
	if strings.HasPrefix(text, "-") {
		return "-- " + Word(text)
	}
	return Word(text)
}
