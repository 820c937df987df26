package packages

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"time"
)

// ownModule returns the module that this program was built from. Tests replace it.
var ownModule = func() debug.Module {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.Main
	}
	return debug.Module{}
}

var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12}.*)`)

// CommitOf returns what a program's version says of a module's version: the tag, or the commit of a pseudo-version.
// Changed files add ".dirty". It is empty if Go has recorded no version.
func CommitOf(moduleVersion string) string {
	if moduleVersion == "(devel)" {
		return ""
	}
	commit := strings.ReplaceAll(moduleVersion, "+", ".")
	if m := pseudoVersion.FindStringSubmatch(commit); m != nil {
		return m[1]
	}
	return commit
}

// downloadModule returns a module's source in Go's cache. After `go install` of that version, it needs no network.
func downloadModule(ctx context.Context, module debug.Module) (*tree, error) {
	commit := CommitOf(module.Version)
	if commit == "" || strings.HasSuffix(commit, ".dirty") {
		return nil, errors.New("it was not built from a version of its module, so Go cannot download its source")
	}
	// Go looks for no go.mod in the directory for temporary files. In the user's project, it could change go.sum.
	query := module.Path + "@" + module.Version
	out, err := run(ctx, os.TempDir(), []string{"GO111MODULE=on"}, "go", "mod", "download", "-json", query)
	var found struct{ Dir, Info, Sum, Error string }
	errJSON := json.Unmarshal([]byte(out), &found)
	switch {
	case found.Error != "":
		return nil, fmt.Errorf("download %s: %s", query, strings.TrimPrefix(found.Error, query+": "))
	case err != nil || errJSON != nil:
		return nil, fmt.Errorf("download %s: %w", query, errors.Join(err, errJSON))
	case module.Sum != "" && found.Sum != module.Sum:
		return nil, fmt.Errorf("%s has the checksum %s, but this program was built from %s", query, found.Sum, module.Sum)
	}
	version := releaseIn(found.Dir) + "+" + dateOf(found.Info).UTC().Format(dateLayout) + "." + strings.ReplaceAll(commit, "-", ".")
	return &tree{dir: found.Dir, commit: commit, version: version}, nil
}

// dateOf reads the time of a module's commit from its .info file. It returns the present time if a proxy has left that out.
func dateOf(infoFile string) time.Time {
	var info struct{ Time time.Time }
	text, _ := os.ReadFile(infoFile)
	if json.Unmarshal(text, &info) != nil || info.Time.IsZero() {
		return time.Now()
	}
	return info.Time
}
