package risk

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// yamlLines is a part of a YAML file with comments, without its indentation.
type yamlLines []string

// commentWidth is the length after which a comment goes on in the next line.
const commentWidth = 100

func (y *yamlLines) comment(format string, args ...any) {
	line := "#"
	for word := range strings.FieldsSeq(fmt.Sprintf(format, args...)) {
		if len(line)+len(word) >= commentWidth && line != "#" {
			*y, line = append(*y, line), "#"
		}
		line += " " + word
	}
	*y = append(*y, line)
}

// set adds a key whose value is a string.
func (y *yamlLines) set(key, value string) { *y = append(*y, key+": "+yamlString(value)) }

// nest adds a key whose value is a mapping.
func (y *yamlLines) nest(key string, mapping yamlLines) {
	*y = append(*y, yamlString(key)+":")
	for _, line := range mapping {
		*y = append(*y, "  "+line)
	}
}

// inOneLine returns the lines of a mapping without comments in the flow style.
func (y *yamlLines) inOneLine() string { return "{" + strings.Join(*y, ", ") + "}" }

func (y *yamlLines) hasKeys() bool {
	return slices.ContainsFunc(*y, func(line string) bool { return !strings.HasPrefix(line, "#") })
}

var (
	plainWord = regexp.MustCompile(`^[\w.-]+$`)
	// otherType matches the plain words that YAML may not take for strings.
	otherType = regexp.MustCompile(`(?i)^([\d._-].*|true|false|yes|no|on|off|y|n|null)$`)
)

// yamlString returns a text as a string of a compose file, in which $ would begin a variable.
func yamlString(text string) string {
	if plainWord.MatchString(text) && !otherType.MatchString(text) {
		return text
	}
	return strconv.Quote(strings.ReplaceAll(text, "$", "$$"))
}
