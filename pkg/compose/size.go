package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"
)

// A few lines can stand for gigabytes: by aliases, variables, extends, include and ranges of ports. So the scan counts
// what the files stand for, before anything expands them.

// Limits on all files of a deploy together.
const (
	maxValues   = 100_000
	maxText     = 32 << 20 // bytes
	maxServices = 5000
	// maxMarks limits the characters that can begin a YAML value. The parser has no limit of its own, and needs
	// 200 bytes for each value.
	maxMarks = 500_000
	marks    = ",:-?[{"
	// maxProblems ends the scan. The search for a hint is slow, and nobody reads on.
	maxProblems = 1000
)

// Limits on one value. The time for it grows with their square.
const (
	maxDepth     = 100
	maxVariables = 1000
)

// What a part counts beyond its content, by the time that it takes.
const (
	valuesOfInclude = 100
	valuesOfPort    = 5
	exposedPerValue = 10
	textOfLine      = 200 // of an env file
)

const (
	deployParts    = "deploy the stack in parts, or as several stacks"
	mountText      = "mount large texts from files, and look for a variable or an alias that is repeated"
	lessDeep       = "mount deep data as a config"
	fewerVariables = "write $$ for a dollar sign that the container must see"
)

// size is the amount of input so far.
type size struct{ values, text, marks int }

// excess returns the refusal for the limit that the size exceeds, or the zero finding.
func (z *size) excess() finding {
	switch {
	case z.marks > maxMarks:
		return refuse(fmt.Sprintf("the files have more than %d of the characters %s, which can each begin a value", maxMarks, marks), mountText)
	case z.text > maxText:
		return refuse(fmt.Sprintf("the files have more than %d MiB of text, with each alias and variable replaced", maxText>>20), mountText)
	case z.values > maxValues:
		return refuse(fmt.Sprintf("the files have more than %d values, with each alias, extends and include counted in full", maxValues), deployParts)
	}
	return finding{}
}

func (z *size) isExceeded() bool { return z.excess().verdict == refused }

// addFile counts a compose file before it is parsed.
func (z *size) addFile(content []byte) finding {
	for _, mark := range []byte(marks) {
		z.marks += bytes.Count(content, []byte{mark})
	}
	return z.excess()
}

// variableStart matches a variable after its $: the name, and the sign of a default.
var variableStart = regexp.MustCompile(`^\{?([A-Za-z_]\w*)(:?[-+?])?`)

// addText counts a text with the values of its variables. A text that is only a name counts as that variable too,
// as under environment.
func (z *size) addText(text string, find template.Mapping) finding {
	named, _ := find(strings.TrimSpace(text))
	z.text += len(text) + len(named)
	variables := 0
	for rest := text; strings.Contains(rest, "$"); {
		_, rest, _ = strings.Cut(rest, "$")
		match := variableStart.FindStringSubmatch(rest)
		if match == nil {
			rest = strings.TrimPrefix(rest, "$") // $$ is a dollar sign
			continue
		}
		variables++
		if variables > maxVariables {
			return refuse(fmt.Sprintf("the value has more than %d variables", maxVariables), fewerVariables)
		}
		value, _ := find(match[1])
		z.text += len(value)
		if rest[0] == '{' && match[2] != "" { // compose-go reads the rest of the line again after each default
			z.text += nextLine(rest)
		}
	}
	z.values += variables
	return z.excess()
}

// addStatement counts a statement of an env file.
func (z *size) addStatement(statement, format string, find template.Mapping) finding {
	z.text += textOfLine
	if format == rawFormat { // it has no variables
		statement = strings.ReplaceAll(statement, "$", " ")
	}
	return z.addText(statement, find)
}

// fits reports whether a count has found no excess. Otherwise it records the problem, and ends the scan.
func (s *scan) fits(f finding, n *yaml.Node, path string) bool {
	if f.verdict == refused && !s.isTooLarge {
		s.fail(n, path, f.message, f.hint)
		s.isTooLarge = true
	}
	return !s.isTooLarge
}

// countFile adds the content of a file that the value at a path names.
func (s *scan) countFile(path string, data []byte) {
	s.size.text += len(data)
	if f := s.size.excess(); f.verdict == refused {
		s.failAt(path, f.message, deployParts)
		s.isTooLarge = true
	}
}

// hasEnded reports whether the rest of the files stays unread.
func (s *scan) hasEnded() bool { return s.isTooLarge || len(s.problems) >= maxProblems }

// count adds a value to the size, with all that its aliases stand for, and reports whether it fits. Only a value
// that fits may be scanned: no alias in it contains itself.
func (s *scan) count(n *yaml.Node) bool { return s.countBelow(n, nil, nil) }

// countAll is count for several values.
func (s *scan) countAll(values []*yaml.Node) bool {
	return !slices.ContainsFunc(values, func(n *yaml.Node) bool { return !s.count(n) })
}

// countBelow is count for a value inside its parents. alias is the first alias on the way to it, where the user sees
// the growth; it is nil if there is none.
func (s *scan) countBelow(n *yaml.Node, parents []*yaml.Node, alias *yaml.Node) bool {
	if n.Kind == yaml.AliasNode && slices.Contains(parents, n.Alias) {
		return s.fits(refuse("the alias *"+n.Value+" contains itself", ""), n, "")
	}
	if n.Kind == yaml.AliasNode && alias == nil {
		alias = n
	}
	n = anchored(n)
	if len(parents) >= maxDepth && len(n.Content) > 0 {
		return s.fits(refuse(fmt.Sprintf("the file is nested more than %d levels deep", maxDepth), lessDeep), n, "")
	}
	if n.Kind == yaml.MappingNode {
		s.size.values -= len(n.Content) / 2 // its keys are no values
	}
	s.size.values += len(n.Content)
	if !s.fits(s.size.addText(n.Value, lookup(s.env)), cmp.Or(alias, n), "") {
		return false
	}
	parents = append(parents, n)
	for _, child := range n.Content {
		if !s.countBelow(child, parents, alias) {
			return false
		}
	}
	return true
}

// countPorts adds the ports of a range, if the value is one, and reports whether they fit.
func (s *scan) countPorts(n *yaml.Node, value, path, pattern string) bool {
	isPublished := pattern == "services.*.ports.[]"
	if !isPublished && pattern != "services.*.expose.[]" {
		return true
	}
	if !strings.Contains(value, "-") {
		return true
	}
	ports, _ := types.ParsePortConfig(value) // checkPort reports the error
	if isPublished {
		s.size.values += len(ports) * valuesOfPort
	} else {
		s.size.values += len(ports) / exposedPerValue
	}
	if s.size.values <= maxValues {
		return true
	}
	message := fmt.Sprintf("with these %d ports, the files have more than %d values", len(ports), maxValues)
	return s.fits(refuse(message, "for large ranges, remove the ports and use network_mode: host"), n, path)
}
