package compose

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/template"
	"go.yaml.in/yaml/v4"
)

const (
	noVariable   = "a $ is not followed by a variable's name"
	doubleDollar = "write $$ for a dollar sign"
)

// reading is a value after its variables were replaced.
type reading struct {
	value string   // "" if it may be secret
	unset []string // variables that were replaced by nothing
}

// note records the value at a path for later messages.
func (s *scan) note(path, pattern string, r reading) {
	if _, known := s.read[path]; known && s.inBase() {
		return
	}
	if mayBeSecret(pattern) {
		r.value = ""
	}
	s.read[path] = r
	if len(r.unset) == 0 {
		return
	}
	list := withoutIndexes(path)
	s.unset[list] = append(s.unset[list], r.unset...)
	if i := strings.LastIndexByte(path, '.'); i > 0 && path[i-1] == ']' { // a key of an item
		s.unset[path[:i]] = append(s.unset[path[:i]], r.unset...)
	}
}

var listIndex = regexp.MustCompile(`\[\d+\]`)

// withoutIndexes returns the path as errors about a list have it.
func withoutIndexes(path string) string { return listIndex.ReplaceAllString(path, "") }

// unsetAt returns the variables that were empty in the value at a path, or else in the list that the
// path is about.
func (s *scan) unsetAt(path string) []string {
	if r, ok := s.read[path]; ok {
		return r.unset
	}
	return s.unset[strings.TrimSuffix(path, ".")] // an empty name ends the path
}

// lookup returns a function that looks up variables in env.
func lookup(env map[string]string) template.Mapping {
	return func(name string) (string, bool) { v, ok := env[name]; return v, ok }
}

// interpolated returns a scalar with its variables replaced. interpolate reports errors.
func (s *scan) interpolated(n *yaml.Node) string {
	if !strings.Contains(n.Value, "$") {
		return n.Value
	}
	v, err := template.SubstituteWithOptions(n.Value, lookup(s.env), template.WithoutLogging)
	if err != nil {
		return n.Value
	}
	return v
}

// interpolate replaces the variables of a scalar like compose-go, or reports the error. unset
// lists those without a value. Messages never quote the value. They also leave out $NAME where it
// may be part of a password.
func (s *scan) interpolate(n *yaml.Node, path, pattern string) (value string, unset []string, ok bool) {
	if !strings.Contains(n.Value, "$") || n.ShortTag() != "!!str" {
		return n.Value, nil, true
	}
	replace := func(text string, lookup template.Mapping, cfg *template.Config) (string, error) {
		v, set, err := template.DefaultReplacementAppliedFunc(text, lookup, cfg)
		if err == nil && !set {
			if mayBeSecret(pattern) && !strings.HasPrefix(text, "${") && !isReference(n.Value, text) {
				s.warn(n, path, "a variable in the value is not set and replaced by nothing", doubleDollar)
			} else {
				unset = append(unset, strings.Trim(text, "${}"))
			}
		}
		return v, err
	}
	v, err := template.SubstituteWithOptions(n.Value, lookup(s.env), template.WithoutLogging, template.WithReplacementFunction(replace))
	for _, name := range unset {
		p := s.problem(n, path, "the variable "+name+" is not set and replaced by nothing", toSet(name))
		p.cause = unsetVariable + name
		s.warnings = append(s.warnings, p)
	}
	switch missing, isMissing := errors.AsType[*template.MissingRequiredError](err); {
	case isMissing:
		message := "the variable " + missing.Variable + " must be set"
		if missing.Reason != "" {
			message += ": " + missing.Reason
		}
		s.fail(n, path, message, "set it in .env")
	case err != nil:
		s.fail(n, path, noVariable, doubleDollar)
	}
	return v, unset, err == nil
}

// isReference reports whether a value, or that of NAME=VALUE, is only this $VARIABLE. Elsewhere
// $VARIABLE may be a part of a password.
func isReference(value, variable string) bool {
	_, after, _ := strings.Cut(value, "=")
	return strings.ToUpper(variable) == variable && (value == variable || after == variable)
}

// unsetVariable, with the variable's name, is the cause of problems with it.
const unsetVariable = "unset variable "

// toSet says how to give a variable a value.
func toSet(name string) string { return "set it in .env, or write ${" + name + ":-VALUE}" }

// whyEmpty names variables that were empty.
func whyEmpty(names []string) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) == 1 {
		return "the variable " + names[0] + " is not set: " + toSet(names[0])
	}
	return "the variables " + strings.Join(names, ", ") + " are not set: set them in .env"
}

// blame returns the hint for a problem with the value at path. Variables that were empty, and
// characters copied from a web page, are the most likely causes.
func (s *scan) blame(path, hint string) string {
	if pasted := pastedHint(s.read[path].value); pasted != "" {
		return pasted
	}
	unset := s.unsetAt(path)
	switch {
	case len(unset) == 0:
		return hint
	case hint == "":
		return whyEmpty(unset)
	}
	return hint + "; " + whyEmpty(unset)
}

// refusal returns the error for a list of problems. It has a warning for each unset variable that
// no problem names, because they are missing, too.
func (s *scan) refusal(problems []Problem) *Problems {
	named := map[string]bool{}
	for _, p := range problems {
		for _, name := range s.unsetAt(p.Path) {
			named[unsetVariable+name] = true
		}
	}
	refusal := newProblems(problems)
	for _, w := range newProblems(s.warnings).List {
		if strings.HasPrefix(w.cause, unsetVariable) && !named[w.cause] {
			refusal.Warnings = append(refusal.Warnings, w)
		}
	}
	return refusal
}

// quoted returns the path of the longest value that an error without a path quotes, or "".
func (s *scan) quoted(message string) string {
	found := ""
	for path, r := range s.read {
		longest := len(s.read[found].value)
		if len(r.value) > longest || len(r.value) == longest && path < found {
			if before, after, ok := strings.Cut(message, r.value); ok && r.value != "" && !endsInWord(before) && !beginsInWord(after) {
				found = path
			}
		}
	}
	return found
}

func endsInWord(text string) bool {
	r, _ := utf8.DecodeLastRuneInString(text)
	return unicode.IsLetter(r) || unicode.IsDigit(r)
}

func beginsInWord(text string) bool {
	r, _ := utf8.DecodeRuneInString(text)
	return unicode.IsLetter(r) || unicode.IsDigit(r)
}
