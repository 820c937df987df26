package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"go.yaml.in/yaml/v4"

	"github.com/orch-dev/orch/pkg/base/input"
)

// maxFiles limits the number of distinct files in one deploy.
const maxFiles = 200

const joinFiles = "join small files"

// source is a file being scanned.
type source struct {
	name string  // name in messages
	path string  // absolute; "" for standard input
	dir  string  // absolute; relative paths in the file start here
	by   *source // file that refers to this one; nil for a file of the command line

	roots    []*yaml.Node // the top level of each document
	isRepeat bool         // an earlier reference has named the file
	service  string       // the service that is extended; "" if the whole file is scanned
}

// include scans the files that a file includes; root is the file's top level. Included
// files get their variables from the environment and from their own .env files.
func (s *scan) include(root *yaml.Node) {
	list := field(root, "include")
	if list == nil || list.Kind != yaml.SequenceNode {
		return // compose-go reports the error
	}
	for i, item := range list.Content {
		at := fmt.Sprintf("include[%d]", i)
		item = anchored(item)
		names := []*yaml.Node{item}
		dir, env := "", s.env
		if item.Kind == yaml.MappingNode {
			names = scalars(field(item, "path"))
			if n := field(item, "project_directory"); n != nil {
				dir = s.current.abs(s.interpolated(n))
			}
		}
		for k, n := range names {
			s.size.values += valuesOfInclude
			file := s.follow(n, at, s.interpolated(n))
			if file == nil || s.includesItself(n, at, file) {
				continue
			}
			if k == 0 {
				dir = cmp.Or(dir, filepath.Dir(file.path))
				env = s.includedEnv(item, at, dir)
			}
			file.dir = dir
			s.within(file, env, s.root)
		}
	}
}

// includesItself reports whether a file is among those that include it, and records that problem.
func (s *scan) includesItself(n *yaml.Node, at string, file *source) bool {
	round := []string{file.name}
	for by := file.by; by != nil; by = by.by {
		round = append(round, by.name)
		if by.path == file.path {
			slices.Reverse(round)
			s.fail(n, at, "files refer to each other: "+strings.Join(round, " -> "), "")
			return true
		}
	}
	return false
}

// includedEnv returns the environment of included files: the including file's, plus the
// item's env_file or the .env next to the included file.
func (s *scan) includedEnv(item *yaml.Node, at, dir string) map[string]string {
	var files []string
	given := field(item, "env_file")
	for _, n := range scalars(given) {
		if name := s.interpolated(n); name != os.DevNull {
			files = append(files, s.current.abs(name))
		}
	}
	if given == nil {
		files = dotEnv(dir)
	}
	env, warnings, err := fileVariables(s.env, files, &s.size)
	if err != nil {
		s.fail(item, at, err.Error(), "")
		s.isTooLarge = s.size.isExceeded()
		return s.env
	}
	maps.Copy(env, s.env)
	for _, what := range warnings {
		s.warn(item, at, what.Message, what.Hint)
	}
	return env
}

// follow reads the file that n, at a path, refers to. It returns nil if that fails, and
// records the problem.
func (s *scan) follow(n *yaml.Node, at, name string) *source {
	file := &source{name: name, path: s.current.abs(name), by: s.current}
	if s.current.name != "-" && !filepath.IsAbs(name) {
		file.name = filepath.Join(filepath.Dir(s.current.name), name)
	}
	if strings.Contains(name, "://") {
		s.fail(n, at, name+" is not a local file", "download it and give its path")
		return nil
	}
	if s.hasEnded() {
		return nil
	}
	if file.roots, file.isRepeat = s.parsed[file.path]; file.isRepeat {
		return file
	}
	if len(s.parsed) == maxFiles {
		s.fail(n, at, fmt.Sprintf("more than %d files", maxFiles), joinFiles)
		return nil
	}
	if isStream(file.path) {
		s.fail(n, at, name+" is a pipe or a device", "use a regular file: it is read more than once")
		return nil
	}
	content, err := input.ReadFile(file.path, input.MaxText)
	if err != nil {
		s.fail(n, at, cannotRead(file.path, s.dir, err), "")
		return nil
	}
	s.current = file
	file.roots = s.documents(content)
	s.current = file.by
	s.parsed[file.path] = file.roots
	return file
}

// isStream reports whether a path is a pipe or a device, which can be read only once.
// compose-go reads included files again.
func isStream(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && !info.Mode().IsRegular()
}

// within scans the documents of a file with choose, then returns to the file that referred
// to it.
func (s *scan) within(file *source, env map[string]string, choose func(root *yaml.Node)) {
	outer, outerEnv := s.current, s.env
	s.current, s.env = file, env
	for _, root := range file.roots {
		choose(root)
	}
	s.current, s.env = outer, outerEnv
}

// documents parses the current file, and returns the top level of each document up to the first problem.
func (s *scan) documents(content []byte) (roots []*yaml.Node) {
	if !s.fits(s.size.addFile(content), &yaml.Node{}, "") {
		return nil
	}
	decoder := yaml.NewDecoder(bytes.NewReader(content))
	for {
		var doc yaml.Node
		err := decoder.Decode(&doc)
		if errors.Is(err, io.EOF) {
			if len(roots) == 0 {
				s.problems = append(s.problems, Problem{File: s.current.name, Message: "the file is empty"})
			}
			return roots
		}
		if err != nil {
			s.problems = append(s.problems, yamlProblem(Source{Name: s.current.name, Content: content}, err))
			return roots
		}
		root := doc.Content[0]
		if root.Kind != yaml.MappingNode {
			s.fail(root, "", "a compose file must be a mapping with keys such as services and networks", "")
			return roots
		}
		if len(roots) > 0 {
			s.size.values += valuesOfInclude // compose-go merges it like a file
		}
		roots = append(roots, root)
	}
}

// abs returns the absolute path of a name in the file.
func (f *source) abs(name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(f.dir, name)
}

// anchored returns the value that an alias stands for, and any other n itself.
func anchored(n *yaml.Node) *yaml.Node {
	if n != nil && n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// field returns the value of a mapping's key, or nil.
func field(n *yaml.Node, key string) *yaml.Node {
	if n = anchored(n); n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return nil
}

// scalars returns n, or its items if it is a list.
func scalars(n *yaml.Node) []*yaml.Node {
	switch {
	case n == nil:
		return nil
	case n.Kind == yaml.SequenceNode:
		return n.Content
	}
	return []*yaml.Node{n}
}

// dotEnv returns the path of a directory's .env file as a list, which is empty if there is
// none.
func dotEnv(dir string) []string { return existing(dir, []string{".env"}) }

func isDirectory(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

func isFile(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.IsDir()
}

// Environment adds the variables of files with NAME=VALUE lines to env, whose own values
// take precedence. The warnings name lines that refer to an unset variable, or may be misread.
func Environment(env map[string]string, files []string) (completed map[string]string, warnings []Problem, err error) {
	if completed, warnings, err = fileVariables(env, files, &size{}); err == nil {
		maps.Copy(completed, env)
	}
	return completed, warnings, err
}

// fileVariables returns the variables that files set, also those that env overrides.
func fileVariables(env map[string]string, files []string, total *size) (vars map[string]string, warnings []Problem, err error) {
	vars = map[string]string{}
	for _, file := range files {
		more, err := readVariables(file, vars, dotenv.LookupFn(lookup(env)), total)
		if err != nil {
			return nil, nil, errors.New(cannotRead(file, "", err))
		}
		for _, line := range more {
			problem := Problem{Message: line.message, Hint: line.hint}
			if _, isOverridden := env[line.cutVariable]; !isOverridden {
				problem.cutVariable = line.cutVariable
			}
			warnings = append(warnings, problem)
		}
	}
	return vars, warnings, nil
}

// ProjectEnvironment adds the variables of the given files to env. Without files it uses
// the .env file in the compose files' directory, if it exists.
func ProjectEnvironment(env map[string]string, dir string, files []string) (completed map[string]string, warnings []Problem, err error) {
	return Environment(env, orDotEnv(files, dir))
}

// ProjectVariables returns only the variables of the files that ProjectEnvironment reads, also those that env overrides.
func ProjectVariables(env map[string]string, dir string, files []string) (vars map[string]string, warnings []Problem, err error) {
	return fileVariables(env, orDotEnv(files, dir), &size{})
}

func orDotEnv(files []string, dir string) []string {
	if len(files) == 0 {
		return dotEnv(dir)
	}
	return files
}
