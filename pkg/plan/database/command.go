package database

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

var (
	// serverPrograms are the programs of all fileProducts.
	serverPrograms = programsOf(fileProducts)
	// serverStart matches a command or a line for a shell in which one of these is a program, and not an argument.
	serverStart = regexp.MustCompile(`(^|[;&\n]|sh -\w*c\s|exec\s|entrypoint\.sh\s|(gosu|su-exec|numactl)\s\S+\s)\s*(\S*/)?(` +
		strings.Join(serverPrograms, "|") + `)(\s|$)`)
)

func programsOf(products []*Product) (programs []string) {
	for _, p := range products {
		programs = append(programs, p.programs...)
	}
	return programs
}

// programOf returns the entrypoint and the command that a task runs.
func programOf(spec *api.TaskSpec) (entrypoint, command []string) {
	if spec.Attended != nil {
		return spec.Attended.Entrypoint, spec.Attended.Command
	}
	return spec.Entrypoint, spec.Command
}

// mayStartServer reports whether a task's command would start the server of a database's image, and not a tool or a shell.
func mayStartServer(spec *api.TaskSpec) bool {
	_, command := programOf(spec)
	if informs(spec) {
		return false
	}
	return len(command) == 0 || strings.HasPrefix(command[0], "-") || startsServer(nil, command)
}

// hasOwnProgram reports whether a task has an entrypoint that is not known to start a server.
func hasOwnProgram(spec *api.TaskSpec) bool {
	entrypoint, command := programOf(spec)
	if len(entrypoint) == 0 || strings.HasSuffix(entrypoint[0], "entrypoint.sh") {
		return false
	}
	return !startsServer(entrypoint, command)
}

// startsServer reports whether these words run a server's program. Most have no such name, which is quick to see.
func startsServer(entrypoint, command []string) bool {
	hasProgram := func(word string) bool { return containsAny(word, serverPrograms) }
	if !slices.ContainsFunc(entrypoint, hasProgram) && !slices.ContainsFunc(command, hasProgram) {
		return false
	}
	return serverStart.MatchString(strings.Join(slices.Concat(entrypoint, command), " "))
}

// informs reports whether a task of `orch run` only asks a server for its version or its help.
func informs(spec *api.TaskSpec) bool {
	return spec.Attended != nil && hasOption(spec.Attended.Command, "--version", "-V", "--help", "-?", "--describe-config", "--print-defaults")
}

// fields returns the words of a command, and those in its lines for a shell.
func fields(command []string) []string { return strings.Fields(strings.Join(command, " ")) }

// hasOption reports whether a command has one of the options, with or without a value.
func hasOption(command []string, options ...string) bool {
	return slices.ContainsFunc(fields(command), func(word string) bool {
		name, _, _ := strings.Cut(word, "=")
		return slices.Contains(options, name)
	})
}

// chosenDir returns the directory that the spec tells its server to use; "" for the image's default.
func chosenDir(spec *api.TaskSpec) string {
	if dir := flaggedDir(spec); dir != "" {
		return dir
	}
	for _, variable := range spec.Env {
		if dir, is := strings.CutPrefix(variable, "PGDATA="); is && path.IsAbs(dir) {
			return path.Clean(dir)
		}
	}
	return ""
}

// flaggedDir returns the directory that the command names; "" if there is none.
func flaggedDir(spec *api.TaskSpec) string {
	_, command := programOf(spec)
	words := fields(command)
	for i, word := range words {
		option, value, hasValue := strings.Cut(word, "=")
		if !hasValue && i+1 < len(words) {
			value = words[i+1]
		}
		dir, _, _ := strings.Cut(value, ";")
		namesDirectory := slices.ContainsFunc(fileProducts, func(p *Product) bool { return p.directoryOption == option })
		if namesDirectory && path.IsAbs(dir) {
			return path.Clean(dir)
		}
	}
	return ""
}
