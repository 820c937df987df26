package compose

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

const notCopied = "send a file with configs or secrets, copy a directory into the image with build, keep data in a named volume, " +
	"or write an absolute path that the nodes have"

var windowsPath = regexp.MustCompile(`^([A-Za-z]:[\\/]|\\\\)`)

// bindSource checks the source of a bind mount, which is a path of the task's node, and returns that path. It records
// whether the node may create it. compose-go has made a relative source a path of this machine.
func (c *converter) bindSource(at, service string, v types.ServiceVolumeConfig) string {
	create, source := v.Bind == nil || bool(v.Bind.CreateHostPath), v.Source
	switch {
	case windowsPath.MatchString(v.Source) && path.IsAbs(v.Target): // otherwise, the letter is a volume's name
		c.failAt(at, v.Source+" is a path of Windows, but a bind mount's path is the node's", notCopied)
	case !path.IsAbs(v.Source):
		c.failAt(at, fmt.Sprintf("the source %q is not an absolute path", v.Source), "")
	case !c.ofThisMachine(v.Source):
	case !hasContent(v.Source):
		source = c.deployedSource(service, v)
	case c.remote:
		source = c.deployedSource(service, v)
		c.warnAt(at, "a bind mount's path is the node's: tasks get "+source+" of their node, and nothing is copied from this machine", notCopied)
		create = false // an empty directory would hide that the content is missing
	case !v.ReadOnly && !isFile(v.Source): // what tasks only read is part of this release
		if source = c.deployedSource(service, v); source != v.Source {
			c.warnAt(at, "tasks keep "+source+", which the stack has had, and do not get the files in "+v.Source, "to change that, write the absolute path, or mount it read-only")
			create = false
		}
	}
	if create {
		c.project.CreatePaths = append(c.project.CreatePaths, source)
	}
	return source
}

// ofThisMachine reports whether a source is in the project's directory, as with $PWD, or is relative.
func (c *converter) ofThisMachine(source string) bool {
	return strings.HasPrefix(source+"/", c.dir+"/") || c.isRelative(source)
}

// isRelative reports whether a source was written as a relative path or with ~.
func (c *converter) isRelative(source string) bool {
	for _, r := range c.read {
		if written, _, _ := strings.Cut(r.value, ":"); path.Clean(written) == path.Clean(source) {
			return false
		}
	}
	return true
}

// placeholders are the files that keep an empty directory in git, or that a desktop leaves.
var placeholders = []string{".gitkeep", ".gitignore", ".keep", ".empty", ".placeholder", ".DS_Store"}

// hasContent reports whether a path is a file, or a directory with other files than placeholders. A directory that
// this user may not read, such as a database's, has content.
func hasContent(name string) bool {
	entries, err := os.ReadDir(name)
	return isFile(name) || os.IsPermission(err) || slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		if e.IsDir() {
			return hasContent(filepath.Join(name, e.Name()))
		}
		return !slices.Contains(placeholders, e.Name())
	})
}
