package compose

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// docker compose reads some files of variables otherwise than their authors mean them, and says nothing. No message
// here quotes the file, which may contain passwords.

const saveAsUTF8 = "save the file as UTF-8"

// splitStatement returns a statement's part up to the closing quote of its value, and the rest. Without such a value,
// quoted is empty.
func splitStatement(statement, format string) (quoted, rest string) {
	if format != rawFormat {
		quoted = quotedValue.FindString(statement)
	}
	return quoted, statement[len(quoted):]
}

// unreadable says why a statement cannot be read as it was meant, or returns "".
func unreadable(statement, format string) string {
	quoted, rest := splitStatement(statement, format)
	switch {
	case strings.ContainsRune(statement, 0):
		return "it has NUL bytes, as UTF-16 without a byte order mark and UTF-32 have; " + saveAsUTF8
	case strings.ContainsRune(strings.TrimSpace(rest), '\r'), strings.HasPrefix(rest, "\r") && strings.TrimSpace(rest) != "":
		return "it ends with CR alone, so the next lines would be a part of it; save the file with LF or CRLF line ends"
	case !utf8.ValidString(quoted + withoutComment(rest, format)):
		return "it is not UTF-8, so its value would change; " + saveAsUTF8
	}
	return ""
}

func withoutComment(text, format string) string {
	if strings.HasPrefix(strings.TrimSpace(text), "#") {
		return ""
	}
	if format != rawFormat {
		text, _, _ = strings.Cut(text, " #")
	}
	return text
}

// commentInValue matches a # that follows a tab, or only spaces after the name. Neither begins a comment.
var commentInValue = regexp.MustCompile(`^[^=:#]*[=:](?:[ \t]+#|[^#]*\t#)`)

// doubt describes a statement whose value is probably not the one that was meant. The zero finding means no doubt.
func doubt(statement, format string) finding {
	quoted, rest := splitStatement(statement, format)
	text := strings.Trim(withoutComment(rest, format), " \t\r\n")
	_, value, _ := strings.Cut(text, "=")
	pasted := unseen.FindString(quoted + text)
	if pasted == "" && quoted == "" {
		pasted = wrapped.FindString(strings.TrimLeft(value, " \t"))
	}
	switch {
	case pasted != "":
		return finding{warned, notMeant, pastedHint(pasted)}
	case quoted != "" && text != "" && !strings.Contains(text, "="):
		return finding{warned, "the text after the closing quote is no part of the value", `put the whole value in quotes, and write \" for a quote in it`}
	case quoted == "" && format != rawFormat && commentInValue.MatchString(rest):
		return finding{warned, "the # and the text after it are a part of the value", "put the comment on a line of its own, or the value in quotes"}
	}
	return finding{}
}
