package stackfiles

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/base/input"
	"github.com/orch-dev/orch/pkg/compose"
)

// FlagsWith returns the flags -c for the files that a deploy in this directory reads, and then for one more.
// It returns "" if a deploy would find no files, or if the user may deploy others with -c.
func FlagsWith(further string) string {
	env := types.NewMapping(os.Environ())
	env, _, err := compose.ProjectEnvironment(env, ".", composeEnvFiles(env))
	if err != nil {
		return ""
	}
	files, _, err := new(Flags).names(env)
	if err != nil {
		return ""
	}
	if !slices.Contains(files, further) {
		files = append(files, further)
	}
	if env["COMPOSE_FILE"] == "" && hasOthers(files) {
		return ""
	}
	return "-c " + filepath.ToSlash(strings.Join(files, " -c "))
}

var hasServices = regexp.MustCompile(`(?m)^services:`)

// hasOthers reports whether this directory, or one directly below it, has a compose file that is not among files.
func hasOthers(files []string) bool {
	here, _ := filepath.Glob("*.y*ml")    // the pattern is valid
	below, _ := filepath.Glob("*/*.y*ml") // the same
	return slices.ContainsFunc(slices.Concat(here, below), func(name string) bool {
		content, _ := input.ReadFile(name, input.MaxText) // an unreadable file is not deployed
		return !slices.Contains(files, name) && hasServices.Match(content)
	})
}
