package passwords

import (
	"regexp"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Messages may quote a task's output or an error of the engine.

// ordinary matches a value that a message may have by chance: a short one, a word, or a number.
var ordinary = regexp.MustCompile(`^(.{0,5}|[A-Za-z][a-z]{0,10}|[0-9]{0,7})$`)

// maxQuoted is the length of the longest password that messages are searched for. They quote less than that.
const maxQuoted = 1024

// inMessages returns a replacer that changes a text if it has one of the passwords. It leaves out those that a reader
// could guess from the lines that are hidden.
func (k *Known) inMessages() *strings.Replacer {
	names := strings.Join(api.SortedKeys(k.names), " ")
	var pairs []string
	for value := range k.values {
		if len(value) <= maxQuoted && !ordinary.MatchString(value) && !strings.Contains(names, value) {
			pairs = append(pairs, value, "")
		}
	}
	return strings.NewReplacer(pairs...)
}

// hideLines replaces each line of a message that has one of the passwords.
func hideLines(message string, passwords *strings.Replacer) string {
	if passwords.Replace(message) == message {
		return message
	}
	lines := strings.Split(message, "\n")
	for i, line := range lines {
		if passwords.Replace(line) != line {
			lines[i] = api.Hidden
		}
	}
	if rest := strings.Join(lines, "\n"); passwords.Replace(rest) == rest {
		return rest
	}
	return api.Hidden // the password has several lines
}
