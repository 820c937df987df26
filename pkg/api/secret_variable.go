package api

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// A FileRef with a Variable gives a secret to a task as an environment variable. Specs have only the reference.
// The task's node adds the value when it creates the container.

// LabelSecretVariables is on a container with such variables, and has their names, separated by spaces.
const LabelSecretVariables = "orch.secret-variables"

// maxVariable is the most bytes of NAME=VALUE that Linux passes to a program: MAX_ARG_STRLEN without the final NUL.
const maxVariable = 128<<10 - 1

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]*$`)

// IsVariable reports whether the task gets a variable, and no file.
func (f FileRef) IsVariable() bool { return f.Variable != "" }

// Place returns where a task finds the content: a path, or $ and a variable's name. It is unique in a spec.
func (f FileRef) Place() string {
	if f.IsVariable() {
		return "$" + f.Variable
	}
	return f.Target
}

// SecretVariables returns the names of the variables whose values are secrets.
func (t *TaskSpec) SecretVariables() (names []string) {
	for _, f := range t.Files {
		if f.IsVariable() {
			names = append(names, f.Variable)
		}
	}
	return names
}

// Sets reports whether Env has a variable, with or without a value.
func (t *TaskSpec) Sets(name string) bool {
	return slices.ContainsFunc(t.Env, func(v string) bool { return v == name || strings.HasPrefix(v, name+"=") })
}

// ValidateVariableName refuses a name that a secret's variable cannot have. The error does not quote a bad name,
// which may be NAME=PASSWORD.
func ValidateVariableName(name string) error {
	switch {
	case len(name) > maxFact || !variableName.MatchString(name):
		return Errorf(CodeInvalid, "this is not the name of a variable: use 1 to %d letters, digits, _, . and -, beginning with a letter or _", maxFact)
	case name == "PGDATA":
		return Errorf(CodeInvalid, "PGDATA cannot be a secret, because orch must know where a database has its files: put it into the environment")
	}
	return nil
}

func (f *FileRef) validateVariable(service string) error {
	if err := ValidateVariableName(f.Variable); err != nil {
		return Errorf(CodeInvalid, "service %s: the variable of %s %s: %v", service, f.Class, f.Name, err)
	}
	switch {
	case f.Class != ClassSecret:
		return Errorf(CodeInvalid, "service %s: %s %s: only a secret can be a variable", service, f.Class, f.Name)
	case *f != FileRef{Class: f.Class, Name: f.Name, ID: f.ID, Variable: f.Variable}:
		return Errorf(CodeInvalid, "service %s: the secret %s is the variable %s, which has no target, owner or mode: list the secret a second time for a file",
			service, f.Name, f.Variable)
	}
	return nil
}

func (f *FileRef) errTaken(service string) error {
	return Errorf(CodeInvalid, "service %s: two secrets have the variable %s: remove one of them", service, f.Variable)
}

// Value returns the value that a secret's content gives its variable. One line break at the end is no part of it.
// The error never quotes the content.
func (f FileRef) Value(content []byte) (string, error) {
	value, hasBreak := strings.CutSuffix(string(content), "\n")
	if hasBreak {
		value = strings.TrimSuffix(value, "\r")
	}
	var fault string
	switch most := maxVariable - len(f.Variable+"="); {
	case strings.ContainsRune(value, 0):
		fault = "it has a NUL byte. Encode it, as with base64"
	case !utf8.ValidString(value): // the engine's API would replace such bytes
		fault = "it is not UTF-8 text. Encode it, as with base64"
	case len(value) > most:
		fault = fmt.Sprintf("it has %d bytes, and Linux allows %d. Shorten it", len(value), most)
	default:
		return value, nil
	}
	return "", Errorf(CodeInvalid, "the secret %s cannot be the variable %s: %s, or mount it as a file", f.Name, f.Variable, fault)
}

func hasSecretVariable(spec *ServiceSpec) bool {
	return slices.ContainsFunc(spec.Task.Files, FileRef.IsVariable)
}

func addsSecretVariable(request any) bool {
	switch r := request.(type) {
	case *UpdateRequest:
		return slices.ContainsFunc(r.AddFiles, FileRef.IsVariable)
	case *RunTaskRequest:
		return r.Run.File != nil && slices.ContainsFunc(r.Run.File.Services, func(s ServiceSpec) bool { return hasSecretVariable(&s) })
	}
	return false
}

// SecretValues are the values of a container's secret variables, which its node keeps out of messages. They are joined
// by NUL, so that states can be compared.
type SecretValues string

// minHidden is the length of the shortest text that SecretValues hides. A message has shorter ones by chance.
const minHidden = 6

// NewSecretValues also takes each line of a value, because a program may print these with a prefix.
func NewSecretValues(values []string) SecretValues {
	var parts []string
	for _, value := range values {
		for line := range strings.Lines(value) {
			if line = strings.TrimSpace(line); len(line) >= minHidden {
				parts = append(parts, line)
			}
		}
	}
	slices.SortStableFunc(parts, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // a URL before its password
	return SecretValues(strings.Join(parts, "\x00"))
}

// HideIn returns a text with Hidden in place of each value.
func (s SecretValues) HideIn(text string) string {
	if s == "" {
		return text
	}
	var pairs []string
	for value := range strings.SplitSeq(string(s), "\x00") {
		pairs = append(pairs, value, Hidden)
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// Format keeps the values out of logs and messages.
func (SecretValues) Format(f fmt.State, _ rune) { fmt.Fprint(f, Hidden) }
