package stackfiles

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/compose"
)

// ListWith returns a value for COMPOSE_FILE: the files that a deploy in this directory reads, and then one more.
// It has colons on every system. It returns "" if a deploy would find no files.
func ListWith(further string) string {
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
	return filepath.ToSlash(strings.Join(files, ":"))
}
