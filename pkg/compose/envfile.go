package compose

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/orch-dev/orch/pkg/base/input"
)

func init() {
	// compose-go prints warnings through this process-wide logger. orch reports them in
	// Project.Warnings, with their place in the file.
	logrus.SetOutput(io.Discard)
	logrus.AddHook(overheard)
	dotenv.RegisterFormat(rawFormat, rawEnv)
}

// listener is a hook for compose-go's logger. compose-go reports variables that are not set
// nowhere else.
type listener struct {
	turn  sync.Mutex // serializes calls of to
	mu    sync.Mutex
	unset []string
}

var (
	overheard = &listener{}
	notSet    = regexp.MustCompile(`^The "(.*)" variable is not set`)
)

// Levels implements logrus.Hook.
func (*listener) Levels() []logrus.Level { return []logrus.Level{logrus.WarnLevel} }

// Fire implements logrus.Hook.
func (l *listener) Fire(said *logrus.Entry) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if found := notSet.FindStringSubmatch(said.Message); found != nil {
		l.unset = append(l.unset, found[1])
	}
	return nil
}

// to calls fn and returns the unset variables that compose-go replaced by nothing.
func (l *listener) to(fn func() error) (unset []string, err error) {
	l.turn.Lock()
	defer l.turn.Unlock()
	l.mu.Lock()
	l.unset = nil
	l.mu.Unlock()
	err = fn()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unset, err
}

const dollarHint = "write $$ for a dollar sign, or put the value in single quotes"

// remark is a warning about a line of a file of variables.
type remark struct {
	message, hint string
	// cutVariable is the variable that the line sets, if its value refers to an unset variable, and so lacks a part.
	cutVariable string
}

// readVariables adds the variables of a file to vars; find returns variables from other
// sources. The file counts towards total. It may contain
// passwords, so messages name the line and never quote it.
func readVariables(file string, vars map[string]string, find dotenv.LookupFn, total *size) (remarks []remark, err error) {
	return readStatements(file, "", vars, find, total, func(string) {})
}

// readStatements is readVariables that shows each statement to see.
func readStatements(file, format string, vars map[string]string, find dotenv.LookupFn, total *size, see func(statement string)) (remarks []remark, err error) {
	content, err := input.ReadFile(file, input.MaxText)
	if err != nil {
		return nil, err
	}
	next := nextStatement
	if format == rawFormat {
		next = nextLine
	}
	// compose-go keeps a CR in a quoted value, and misreads a name without a value at the very end.
	line, rest := 1, strings.ReplaceAll(input.Text(content), "\r\n", "\n")+"\n"
	for rest != "" {
		length := next(rest)
		statement := strings.TrimPrefix(rest[:length], "\ufeff") // as where two files were joined
		if err := asError(total.addStatement(statement, format, orIn(find, vars))); err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
		if why := unreadable(statement, format); why != "" {
			return nil, fmt.Errorf("line %d: %s", line, why)
		}
		see(statement)
		names, err := overheard.to(func() error {
			return dotenv.ParseWithFormat(strings.NewReader(statement), file, vars, find, format)
		})
		if err != nil {
			return nil, fmt.Errorf("line %d: %s", line, statementProblem(statement, err))
		}
		at := fmt.Sprintf("%s: line %d: ", filepath.Base(file), line)
		if len(names) > 0 {
			remarks = append(remarks, remark{at + "a variable in the value is not set and replaced by nothing", dollarHint, variableOf(statement)})
		}
		if f := doubt(statement, format); f.verdict == warned {
			remarks = append(remarks, remark{message: at + f.message, hint: f.hint})
		}
		line += strings.Count(statement, "\n")
		rest = rest[length:]
	}
	return remarks, nil
}

// orIn returns a function that looks a variable up with find, and then in vars.
func orIn(find dotenv.LookupFn, vars map[string]string) template.Mapping {
	return func(name string) (string, bool) {
		if v, ok := find(name); ok {
			return v, true
		}
		v, ok := vars[name]
		return v, ok
	}
}

// statementProblem describes a syntax error without quoting the statement.
func statementProblem(statement string, err error) string {
	if missing, ok := errors.AsType[*template.MissingRequiredError](err); ok {
		return "the variable " + missing.Variable + " must be set"
	}
	if _, ok := errors.AsType[*template.InvalidTemplateError](err); ok {
		return noVariable + "; " + dollarHint
	}
	name, _, _ := strings.Cut(statement, "=")
	return cmp.Or(pastedHint(name), "write NAME=VALUE, and close every quote")
}

func nextLine(text string) int {
	if end := strings.IndexByte(text, '\n'); end >= 0 {
		return end + 1
	}
	return len(text)
}

// quotedValue matches a statement with a quoted value, up to the closing quote.
var quotedValue = regexp.MustCompile(`(?s)^[^=:#"'\n]*[=:][^\S\n]*(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*')`)

// nextStatement returns the length of the first statement: one line, or several lines if a
// quoted value contains line breaks.
func nextStatement(text string) int {
	end := len(quotedValue.FindString(text))
	return end + nextLine(text[end:])
}

// envFiles adds the variables of a service's env files to its environment. name is the service's full name.
func (s *scan) envFiles(at, name string, service *types.ServiceConfig, env types.Mapping) {
	own := service.Environment.Resolve(env.Resolve)
	vars := own.ToMapping()
	find := func(name string) (string, bool) {
		if v, ok := env.Resolve(name); ok {
			return v, true
		}
		if v := own[name]; v != nil {
			return *v, true
		}
		return "", false
	}
	for i, file := range service.EnvFiles {
		at := fmt.Sprintf("%s.env_file[%d]", at, i)
		remarks, err := readStatements(file.Path, file.Format, vars, find, &s.size, func(statement string) {
			s.traceEnvStatement(name, statement, file.Format, orIn(find, vars))
		})
		if errors.Is(err, fs.ErrNotExist) && !bool(file.Required) {
			s.traceMissingFile(name, file.Path)
		} else if err != nil {
			s.failAt(at, cannotRead(file.Path, s.dir, err), "")
		}
		s.warnLines(at, remarks)
		s.traceCutLines(name, remarks)
	}
	service.Environment = vars.ToMappingWithEquals().OverrideBy(own)
	service.EnvFiles = nil
}

// warnLines warns about lines of the file that the path at names. Services that use the file share
// the warning.
func (s *scan) warnLines(at string, lines []remark) {
	for _, line := range lines {
		p := s.problemAt(at, line.message, line.hint)
		p.cause = line.message
		s.warnings = append(s.warnings, p)
	}
}

// labelFiles adds the labels of a service's label files to its labels.
func (s *scan) labelFiles(at string, service *types.ServiceConfig) {
	labels := types.Labels{}
	for i, file := range service.LabelFiles {
		at := fmt.Sprintf("%s.label_file[%d]", at, i)
		remarks, err := readVariables(file, labels, func(string) (string, bool) { return "", false }, &s.size)
		if err != nil {
			s.failAt(at, cannotRead(file, s.dir, err), "")
		}
		s.warnLines(at, remarks)
	}
	if len(labels) > 0 {
		maps.Copy(labels, service.Labels)
		service.Labels = labels
	}
	service.LabelFiles = nil
}

// rawFormat is the format of `docker run --env-file`.
const rawFormat = "raw"

// rawEnv parses a line NAME=VALUE without quotes or variables. A name alone takes its value
// from orch's environment.
func rawEnv(r io.Reader, _ string, vars map[string]string, find func(string) (string, bool)) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	line := strings.TrimLeft(strings.TrimRight(string(text), "\r\n"), " \t")
	if line == "" || line[0] == '#' {
		return nil
	}
	name, value, given := strings.Cut(line, "=")
	if name == "" || strings.ContainsAny(name, " \t") {
		return errors.New("this is not a variable's name")
	}
	if !given {
		if value, given = find(name); !given {
			return nil
		}
	}
	vars[name] = value
	return nil
}
