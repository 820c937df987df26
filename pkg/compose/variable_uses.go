package compose

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/passwords"
)

// The leader must know which settings come from variables: see api.VariableUse. compose-go's model does not tell, and
// overrides, extends and includes move values between paths. So a setting is traced to its scalar by its value.

// madeValue is a scalar with variables, after they were replaced.
type madeValue struct {
	path string
	uses []api.VariableUse // without owner and setting
}

// commandKeys matches the patterns of values that may be split into words.
var commandKeys = regexp.MustCompile(`\.(command|entrypoint|load)$`)

// noteVariables records the variables of a scalar under its value.
func (s *scan) noteVariables(path, pattern, written, value string) {
	made := madeValue{path, variablesIn(written, s.wholeValue)}
	if len(made.uses) == 0 {
		return
	}
	s.made[value] = append(s.made[value], made)
	if !commandKeys.MatchString(pattern) {
		return
	}
	words, err := ParseWords(value)
	if line := strings.Join(words, " "); err == nil && line != value {
		s.made[line] = append(s.made[line], made)
	}
}

// wholeValue looks a variable up. One whose value lacks a part counts as not set.
func (s *scan) wholeValue(name string) (string, bool) {
	if slices.ContainsFunc(s.envWarnings, func(p Problem) bool { return p.cutVariable == name }) {
		return "", false
	}
	return lookup(s.env)(name)
}

// variablesIn returns the variables of a text that are not set, or are named like a password.
func variablesIn(text string, find template.Mapping) (uses []api.VariableUse) {
	if !strings.Contains(text, "$") {
		return nil
	}
	all := api.Sorted(template.ExtractVariables(map[string]any{"": text}, template.DefaultPattern))
	isSet := func(v template.Variable) bool {
		value, _ := find(v.Name)
		return value != ""
	}
	for _, v := range all {
		isSpare := func(other template.Variable) bool {
			return isSet(other) && strings.Contains(other.DefaultValue, "${"+v.Name)
		}
		switch {
		case !isNamed(text, v.Name), slices.ContainsFunc(all, isSpare):
		case !isSet(v):
			uses = append(uses, api.VariableUse{Variable: v.Name, Unset: true, Fallback: v.DefaultValue})
		case passwords.IsName(v.Name):
			uses = append(uses, api.VariableUse{Variable: v.Name})
		}
	}
	return uses
}

// isNamed reports whether the user has meant a variable. Any other $NAME may be a part of a password, and messages
// must not repeat it.
func isNamed(text, name string) bool {
	isUsualName := name == strings.ToUpper(name) && passwords.IsName(name)
	return isUsualName || strings.Contains(text, "${"+name) || isReference(text, "$"+name)
}

// traceVariables completes Project.Variables with the settings of the services.
func (c *converter) traceVariables() {
	for i := range c.project.Services {
		spec := &c.project.Services[i]
		for _, setting := range passwords.Settings(spec) {
			for _, made := range c.originsOf(setting) {
				c.addUses(spec.Name, setting, made.uses)
			}
		}
	}
	c.project.Variables = c.uses
}

// originsOf returns the scalars with variables from which a setting may come.
func (s *scan) originsOf(setting passwords.Setting) (origins []madeValue) {
	text := setting.Text()
	if setting.Key != "" {
		for _, made := range s.made[text] {
			if strings.HasSuffix(strings.ToLower(made.path), "."+strings.ToLower(setting.Key)) {
				origins = append(origins, made)
			}
		}
		return append(origins, s.made[setting.Key+"="+text]...)
	}
	for _, value := range append([]string{text}, setting.Words...) {
		for _, made := range s.made[value] {
			if !strings.Contains(made.path, ".environment") {
				origins = append(origins, made)
			}
		}
	}
	return origins
}

// addUses records the variables of a setting. One that is always hidden needs only those that are not set.
func (s *scan) addUses(owner string, setting passwords.Setting, uses []api.VariableUse) {
	for _, use := range uses {
		use.Owner, use.Setting = owner, setting.Name
		if use.Unset || !setting.IsAlwaysHidden() {
			s.addUse(use)
		}
	}
}

func (s *scan) addUse(use api.VariableUse) {
	if !s.hasUse[use] {
		s.hasUse[use] = true
		s.uses = append(s.uses, use)
	}
}

// traceFile records the variables of a secret or config. variable is its `environment`, if it has one.
func (s *scan) traceFile(at string, file api.FileSpec, variable string) {
	owner, setting := api.FileOwner(file.Class, file.Name), passwords.FileSetting(file.Class, file.Data)
	if variable != "" {
		s.addUses(owner, setting, variablesIn("${"+variable+"}", s.wholeValue))
	}
	for _, made := range s.made[string(file.Data)] {
		if made.path == at+".content" {
			s.addUses(owner, setting, made.uses)
		}
	}
}

// envStatement matches NAME=VALUE or NAME alone, but no value in single quotes, which has no variables.
var envStatement = regexp.MustCompile(`(?s)^\s*(?:export\s+)?([\w.-]+)\s*(?:$|[=:]\s*([^'\s].*))`)

// traceEnvStatement records the unset variables in a statement of a service's env_file.
func (s *scan) traceEnvStatement(service, statement, format string, find template.Mapping) {
	match := envStatement.FindStringSubmatch(statement)
	if match == nil {
		return
	}
	name, value := match[1], strings.TrimSpace(match[2])
	switch {
	case value == "": // a name alone takes its value from the environment
		value = "${" + name + "}"
	case format == rawFormat:
		return
	}
	for _, use := range variablesIn(value, find) {
		use.Owner, use.Setting = service, passwords.VariablePrefix+name
		if use.Unset {
			s.addUse(use)
		}
	}
}

// variableOf returns the name that a statement sets, after the comments that precede it.
func variableOf(statement string) string {
	for line := range strings.Lines(statement) {
		if match := envStatement.FindStringSubmatch(line); match != nil {
			return match[1]
		}
	}
	return ""
}

// traceCutLines records the passwords in a service's env_file that lack a part, unless their variable is known already.
func (s *scan) traceCutLines(service string, lines []remark) {
	for _, line := range lines {
		use := api.VariableUse{Owner: service, Setting: passwords.VariablePrefix + line.cutVariable, Variable: line.cutVariable, Unset: true}
		isKnown := func(other api.VariableUse) bool { return other.Owner == use.Owner && other.Setting == use.Setting }
		if passwords.IsName(line.cutVariable) && !slices.ContainsFunc(s.uses, isKnown) {
			s.addUse(use)
		}
	}
}

// traceMissingFile records an optional env_file that does not exist, by a path that is the same in each checkout.
func (s *scan) traceMissingFile(service, path string) {
	if relative, err := filepath.Rel(s.dir, path); err == nil {
		path = relative
	}
	s.addUse(api.VariableUse{Owner: service, MissingFile: filepath.ToSlash(path)})
}
