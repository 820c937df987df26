package compose

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

const notCopied = "send a file with configs or secrets, copy a directory into the image with build, keep data in a named volume, " +
	"or write an absolute path that the nodes have"

var windowsPath = regexp.MustCompile(`^([A-Za-z]:[\\/]|\\\\)`)

// bindSource checks the source of a bind mount, which is a path of the task's node, and records whether the node
// may create it. compose-go has made a relative source a path of this machine.
func (c *converter) bindSource(at string, v types.ServiceVolumeConfig) {
	create := v.Bind == nil || bool(v.Bind.CreateHostPath)
	switch {
	case windowsPath.MatchString(v.Source) && path.IsAbs(v.Target): // otherwise, the letter is a volume's name
		c.failAt(at, v.Source+" is a path of Windows, but a bind mount's path is the node's", notCopied)
	case !path.IsAbs(v.Source):
		c.failAt(at, fmt.Sprintf("the source %q is not an absolute path", v.Source), "")
	case c.remote && c.ofThisMachine(v.Source):
		c.warnAt(at, "a bind mount's path is the node's: tasks get "+v.Source+" of their node, and nothing is copied from this machine", notCopied)
		create = create && !hasContent(v.Source) // an empty directory would hide that the content is missing
	}
	if create {
		c.project.CreatePaths = append(c.project.CreatePaths, v.Source)
	}
}

// ofThisMachine reports whether a source is in the project's directory, as with $PWD, or was written as a
// relative path or with ~.
func (c *converter) ofThisMachine(source string) bool {
	if strings.HasPrefix(source+"/", c.dir+"/") {
		return true
	}
	for _, r := range c.read {
		if written, _, _ := strings.Cut(r.value, ":"); path.Clean(written) == path.Clean(source) {
			return false
		}
	}
	return true
}

// hasContent reports whether a path is a file, or a directory that is not empty.
func hasContent(name string) bool {
	entries, _ := os.ReadDir(name)
	return len(entries) > 0 || isFile(name)
}
