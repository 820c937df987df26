package database

import (
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// MayKeepWritesInMemory reports whether a task is a Redis whose command does not turn its append-only file on.
// A file of settings may still do that.
func MayKeepWritesInMemory(spec *api.TaskSpec) bool {
	if Recognize(spec).Product != Redis {
		return false
	}
	logsWrites := false
	words := plainWords(RedisArguments(spec))
	for i := 1; i < len(words); i++ {
		if words[i-1] == "--appendonly" {
			logsWrites = words[i] == "yes"
		}
	}
	return !logsWrites
}

// ReadsRedisSettings reports whether the command of a Redis names a file of settings, or has a script that may.
func ReadsRedisSettings(spec *api.TaskSpec) bool {
	words := plainWords(RedisArguments(spec))
	return (len(words) > 0 && !strings.HasPrefix(words[0], "--")) || slices.Contains(words, "--include")
}

// plainWords splits a line at its spaces and quotes.
func plainWords(line string) []string {
	return strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\n=\\\"'", r) })
}

// RedisArguments returns the arguments of a task's Redis, as words for a shell in its container. If a shell starts
// the server, they keep its variables and substitutions, as in: --requirepass "$(cat /run/secrets/redis)".
func RedisArguments(spec *api.TaskSpec) string {
	entrypoint, command := programOf(spec)
	words := slices.Concat(entrypoint, command)
	for i, word := range words {
		for _, program := range Redis.programs {
			if at := strings.LastIndex(word, program+" "); at >= 0 {
				return firstCommand(word[at+len(program)+1:])
			}
			if path.Base(word) == program {
				return quoted(words[i+1:])
			}
		}
	}
	return quoted(command)
}

// quoted returns words that a shell takes literally.
func quoted(words []string) string {
	var line []string
	for _, word := range words {
		line = append(line, shell.Quote(word))
	}
	return strings.Join(line, " ")
}

// firstCommand returns a shell's line up to the first operator outside quotes and substitutions.
func firstCommand(line string) string {
	var closers []byte // of the open quotes and brackets
	for i := 0; i < len(line); i++ {
		c := line[i]
		var closer byte
		if len(closers) > 0 {
			closer = closers[len(closers)-1]
		}
		switch {
		case closer != 0 && c == closer:
			closers = closers[:len(closers)-1]
		case closer == '\'':
		case c == '\\':
			i++
		case strings.HasPrefix(line[i:], "$("):
			closers = append(closers, ')')
		case closer == '"':
		case c == '\'', c == '"', c == '`':
			closers = append(closers, c)
		case closer == 0 && strings.IndexByte(";&|<>)\n", c) >= 0:
			return line[:i]
		}
	}
	return line
}
