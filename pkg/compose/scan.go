package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/orch-dev/orch/pkg/api"
)

// place is the position of a key and its value.
type place struct {
	file      string
	line, col int // position of a scalar value, or else of the key
}

// scan walks the YAML of the compose files. It checks each key against the table and
// records its position: compose-go's messages have no lines, and its model no longer shows
// what the user wrote.
type scan struct {
	dir         string // absolute; relative paths in the files start here
	env         map[string]string
	envWarnings []Problem // see Options
	current     *source
	parsed      map[string][]*yaml.Node // the documents of the files that other files refer to, by path
	extended    map[string]bool         // services that a service of the same file extends
	size        size
	isTooLarge  bool // a problem says so
	places      map[string]place
	read        map[string]reading
	unset       map[string][]string // variables that were empty, by list or list item
	configs     []map[string]any    // content of the files of the command line, see decoded
	jobs        map[string]bool     // for each name under services or jobs: whether it is a job
	problems    []Problem
	warnings    []Problem

	overrides overrides

	made   map[string][]madeValue // by value; see variable_uses.go
	uses   []api.VariableUse
	hasUse map[api.VariableUse]bool
}

// file scans all documents of a compose file.
func (s *scan) file(src Source) {
	s.current = &source{name: src.Name, dir: s.dir}
	if src.Name != "-" {
		if path, err := filepath.Abs(src.Name); err == nil {
			s.current.path = path
		}
	}
	s.current.roots = s.documents(src.Content)
	for _, root := range s.current.roots {
		s.root(root)
	}
	if !s.hasEnded() {
		s.configs = append(s.configs, decoded(src, s.current.roots))
	}
}

// decoded returns the content of a file for compose-go, which would need quadratic time to follow
// the aliases itself. It returns nil if compose-go has to read the file: for several documents,
// and for tags that only compose-go knows.
func decoded(src Source, roots []*yaml.Node) (config map[string]any) {
	if len(roots) != 1 || bytes.Contains(src.Content, []byte("!reset")) || bytes.Contains(src.Content, []byte("!override")) {
		return nil
	}
	if roots[0].Load(&config, yaml.WithUniqueKeys(false)) != nil { // the scan has checked the keys
		return nil // compose-go says why
	}
	tidy(config)
	return config
}

// tidy removes what docker compose refuses although its meaning is clear: keys without a value,
// such as an environment whose lines are all comments, and items of a list that repeat another.
func tidy(config map[string]any) {
	maps.DeleteFunc(config, func(key string, value any) bool { return value == nil && key != "services" })
	services, _ := config["services"].(map[string]any)
	jobs, _ := config["jobs"].(map[string]any)
	for _, service := range slices.AppendSeq(slices.Collect(maps.Values(services)), maps.Values(jobs)) {
		keys, _ := service.(map[string]any)
		maps.DeleteFunc(keys, func(_ string, value any) bool { return value == nil })
		for key, value := range keys {
			list, ok := value.([]any)
			_, last := identities["services.*."+key] // there compose-go keeps the last item
			if ok && !last && key != "command" && key != "entrypoint" {
				keys[key] = withoutRepeats(list)
			}
		}
	}
}

func withoutRepeats(list []any) []any {
	seen := map[string]bool{}
	return slices.DeleteFunc(list, func(item any) bool {
		text, ok := item.(string)
		repeats := ok && seen[text]
		seen[text] = seen[text] || ok
		return repeats
	})
}

// root scans a document and the files that it includes.
func (s *scan) root(n *yaml.Node) {
	if !s.count(n) {
		return
	}
	if isStackConfig(n) {
		s.fail(n, "", "this is the output of `orch stack config`, not a compose file",
			"name the compose files themselves with -c: orch merges them, and replaces their variables")
		return
	}
	s.include(n)
	s.mapping(n, "", "")
}

func (s *scan) fail(at *yaml.Node, path, message, hint string) {
	s.problems = append(s.problems, s.problem(at, path, message, s.blame(path, hint)))
}

func (s *scan) warn(at *yaml.Node, path, message, hint string) {
	s.warnings = append(s.warnings, s.problem(at, path, message, hint))
}

func (s *scan) problem(at *yaml.Node, path, message, hint string) Problem {
	return Problem{File: s.current.name, Line: at.Line, Column: at.Column, Path: s.written(path), Message: message, Hint: hint}
}

// failAt and warnAt report problems of the loaded model. They look up the position of the
// path or of its nearest known parent.
func (s *scan) failAt(path, message, hint string) {
	s.problems = append(s.problems, s.problemAt(path, message, s.blame(path, hint)))
}

func (s *scan) warnAt(path, message, hint string) {
	s.warnings = append(s.warnings, s.problemAt(path, message, hint))
}

// failIf reports an error at a path, unless it is nil.
func (s *scan) failIf(path string, err error) {
	if err != nil {
		s.failAt(path, err.Error(), "")
	}
}

// failIfRefused reports a finding at a path, if it is a refusal.
func (s *scan) failIfRefused(path string, f finding) {
	if f.verdict == refused {
		s.failAt(path, f.message, f.hint)
	}
}

func (s *scan) problemAt(path, message, hint string) Problem {
	p := Problem{Path: s.written(strings.TrimSuffix(path, ".")), Message: message, Hint: hint} // an empty name ends it
	for at := path; at != ""; at = at[:max(strings.LastIndexAny(at, ".["), 0)] {
		if found, ok := s.places[at]; ok {
			p.File, p.Line, p.Column = found.file, found.line, found.col
			return p
		}
	}
	p.File = s.current.name
	return p
}

// value scans the value at path. pattern is the path in the form of the table.
func (s *scan) value(n *yaml.Node, path, pattern string) {
	if s.hasEnded() {
		return
	}
	switch n.Kind {
	case yaml.AliasNode:
		s.value(n.Alias, path, pattern)
	case yaml.MappingNode:
		if pattern == routesKey {
			pattern += ".[]"
		}
		if len(below[pattern]) > 0 {
			s.mapping(n, path, pattern)
		} else {
			s.strayRuleBelow(n, path, pattern)
		}
	case yaml.SequenceNode:
		if len(n.Content) == 0 {
			s.check(n, "", path, pattern)
		}
		s.twice(n, path, pattern)
		for i, item := range n.Content {
			at := fmt.Sprintf("%s[%d]", path, i)
			s.place(at, item)
			s.item(item, at, path, pattern)
		}
	case yaml.ScalarNode:
		if n.ShortTag() != "!!null" {
			s.verbatim(n, path, pattern)
			s.pasted(n, path, pattern)
			if value, unset, ok := s.interpolate(n, path, pattern); ok && s.countPorts(n, value, path, pattern) {
				s.note(path, pattern, reading{value, unset})
				s.noteVariables(path, pattern, n.Value, value)
				s.check(n, value, path, pattern)
			}
		}
	}
}

// mapping scans the keys of n. Merged mappings (<<) come first, because the mapping's own
// keys override them.
func (s *scan) mapping(n *yaml.Node, path, pattern string) {
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if key.ShortTag() != "!!merge" {
			continue
		}
		if first := lines[key.Value]; first > 0 { // the decoder would drop the first one
			s.fail(key, path, fmt.Sprintf("a second <<, the first is on line %d", first), "merge both with one: <<: [*first, *second]")
		}
		lines[key.Value] = key.Line
		s.merged(n.Content[i+1], path, pattern)
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		switch {
		case s.hasEnded():
			return
		case key.ShortTag() == "!!merge":
			continue
		case key.Kind != yaml.ScalarNode || key.ShortTag() != "!!str":
			s.fail(key, path, "a key must be a string", "put it in quotes")
			continue
		case lines[key.Value] > 0:
			s.fail(key, below1(path, key.Value), fmt.Sprintf("duplicate key, first on line %d", lines[key.Value]), "")
			continue
		}
		lines[key.Value] = key.Line
		s.key(key, value, path, pattern)
	}
}

func (s *scan) merged(n *yaml.Node, path, pattern string) {
	if n.Kind != yaml.SequenceNode {
		s.value(n, path, pattern)
		return
	}
	for _, item := range n.Content {
		s.merged(item, path, pattern)
	}
}

// key checks one key against the table and scans its value.
func (s *scan) key(key, value *yaml.Node, path, pattern string) {
	name := key.Value
	path, pattern, ok := s.jobKey(key, path, pattern)
	if !ok {
		return
	}
	at := below1(path, name)
	pattern = parentPattern(pattern, name)
	known := below[pattern]
	child := below1(pattern, name)
	if !slices.Contains(known, name) {
		extension := strings.HasPrefix(name, "x-")
		switch {
		case slices.Contains(known, "*"):
			child = below1(pattern, "*")
			if extension && strings.Contains(pattern, ".") {
				s.fail(key, at, "in a mapping, names that start with x- are extensions of the file",
					`write it as a list item, - "`+name+`=..."`)
				return
			}
		case extension:
			if !s.strayRule(key, value, at, pattern) && strings.ReplaceAll(strings.ToLower(name), "_", "-") == "x-orch" {
				s.warn(key, at, "ignored", "orch reads x-orch, in lower case, directly under a service, a port, a volume or a service's secret, and at the top of the file")
			}
			return
		default:
			s.fail(key, at, "unknown key", cmp.Or(pastedHint(name), didYouMean(name, pattern), misspelledInStep(name, pattern)))
			return
		}
	}
	where := key
	if value.Kind == yaml.ScalarNode && value.ShortTag() != "!!null" {
		where = value
	}
	if child == "services.*.extends" {
		s.extends(value, path)
	}
	s.place(at, where)
	s.replace(value, at, child)
	if value.Tag == tagReset {
		s.reset(value, at)
		return // removes the key
	}
	switch r := rules[child]; r.verdict {
	case needless:
		s.strayRule(key, value, at, pattern)
	case warned:
		if !s.strayRule(key, value, at, pattern) {
			s.warn(key, at, r.say, "")
		}
	case refused:
		s.fail(key, at, r.say, "")
	default:
		s.value(value, at, child)
	}
}

// place records the position of the value at a path.
func (s *scan) place(at string, n *yaml.Node) {
	if _, known := s.places[at]; known && s.inBase() {
		return
	}
	s.places[at] = place{s.current.name, n.Line, n.Column}
}

// below1 returns the path of a key below path.
func below1(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

var (
	yamlPosition = regexp.MustCompile(`line (\d+)(?:, column (\d+))?: `)
	yamlOffset   = regexp.MustCompile(`^offset (\d+): `)
)

// yamlProblem extracts the position from an error of the YAML parser. The parser has four
// kinds of errors, in unexported types, that count lines and columns differently: see the
// test for each.
func yamlProblem(src Source, err error) Problem {
	message := strings.TrimPrefix(err.Error(), "yaml: ")
	if m := yamlOffset.FindStringSubmatch(message); m != nil {
		offset, _ := strconv.Atoi(m[1])
		return textProblem(src, offset, message[len(m[0]):])
	}
	p := Problem{File: src.Name, Message: "not YAML: " + message}
	found := yamlPosition.FindAllStringSubmatchIndex(message, -1)
	if len(found) == 0 {
		return p
	}
	last := found[len(found)-1]
	p.Message = "not YAML: " + message[last[1]:]
	if strings.Contains(message, "unknown anchor") { // may be a value without quotes, possibly secret
		p.Message, p.Hint = "not YAML: there is no anchor for this alias", "put a value that starts with * in quotes"
	}
	p.Line, _ = strconv.Atoi(message[last[2]:last[3]])
	p.Column = 1
	if last[4] >= 0 {
		p.Column, _ = strconv.Atoi(message[last[4]:last[5]])
	}
	switch fmt.Sprintf("%T", err) {
	case "libyaml.ParserError": // lines start at 0
		p.Line++
	case "*libyaml.ParserError": // columns start at 2
		p.Column--
	}
	if pasted, ok := pastedLine(src, p.Line); ok {
		return pasted
	}
	if p.Hint == "" {
		p.Hint = yamlHint(src, p)
	}
	return p
}

// yamlHint says what to do about an error of the YAML parser.
func yamlHint(src Source, p Problem) string {
	const colon = "write NAME: VALUE with a space after the colon, here and on the line before"
	switch {
	case strings.Contains(p.Message, "cannot start any token"):
		lines := bytes.Split(src.Content, []byte("\n"))
		if p.Line <= len(lines) && bytes.HasPrefix(bytes.TrimLeft(lines[p.Line-1], " -"), []byte("\t")) {
			return "this is a tab; indent with spaces"
		}
		return "put a value that starts with @, % or ` in quotes"
	case strings.Contains(p.Message, "tab character"):
		return "indent with spaces"
	case strings.Contains(p.Message, "expected ':'"):
		return colon
	case strings.Contains(p.Message, "mapping values are not allowed"):
		return colon + "; put a value with another colon in quotes"
	}
	return ""
}

// textProblem reports bytes that are not text. offset is their position, or one just before
// it if they split a character.
func textProblem(src Source, offset int, message string) Problem {
	before := src.Content[:min(offset, len(src.Content))]
	if i := bytes.IndexRune(before, utf8.RuneError); i >= 0 {
		before = before[:i]
	}
	p := Problem{File: src.Name, Message: "not YAML: " + message, Line: 1 + bytes.Count(before, []byte("\n"))}
	p.Column = 1 + utf8.RuneCount(before[1+bytes.LastIndexByte(before, '\n'):])
	if strings.Contains(message, "UTF-8") {
		p.Message, p.Hint = "not UTF-8", "save the file with this encoding"
	}
	return p
}
