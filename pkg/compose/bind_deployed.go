package compose

import (
	"path"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

// A relative path keeps the directory that the deployed stack has. So a colleague or a CI job can deploy from another
// folder, and the data stays.

// deployedSource returns the path that a mount's source means in the deployed stack. A new mount gets its directory
// beside those of the other mounts.
func (c *converter) deployedSource(service string, v types.ServiceVolumeConfig) string {
	if !c.isRelative(v.Source) {
		return v.Source
	}
	base, rest := c.splitRelative(v.Source)
	if earlier, found := c.deployedBase(service, v); found {
		return path.Join(earlier, rest)
	}
	for _, name := range c.model.ServiceNames() {
		for _, other := range c.model.Services[name].Volumes {
			if otherBase, _ := c.splitRelative(other.Source); other.Type != types.VolumeTypeBind || otherBase != base {
				continue
			}
			earlier, found := c.deployedBase(name, other)
			if found && !other.ReadOnly && c.isRelative(other.Source) {
				return path.Join(earlier, rest)
			}
		}
	}
	return v.Source
}

// splitRelative splits a source into the part that depends on the project's directory, and the rest.
func (c *converter) splitRelative(source string) (base, rest string) {
	base, source = filepath.ToSlash(c.dir), path.Clean(source)
	for len(base) > 1 && !strings.HasPrefix(source+"/", base+"/") {
		base = path.Dir(base)
	}
	return base, strings.TrimPrefix(source, strings.TrimSuffix(base, "/"))
}

// deployedBase returns the base of splitRelative for the deployed mount with the same target, if its rest is the same.
// A service under a new name has that of a service which the file no longer defines.
func (c *converter) deployedBase(service string, v types.ServiceVolumeConfig) (base string, found bool) {
	present, rest := c.splitRelative(v.Source)
	for _, svc := range c.deployedServices() {
		_, isDefined := c.model.Services[svc.Spec.Alias]
		if svc.Stack != c.stack || isDefined && svc.Spec.Alias != service {
			continue
		}
		for _, m := range svc.Spec.Task.Mounts {
			earlier, hasRest := strings.CutSuffix(path.Clean(m.Source), rest)
			isEdited := strings.HasPrefix(earlier, present+"/") // as from ./old/data to ./data
			if m.Type == api.MountBind && path.Clean(m.Target) == path.Clean(v.Target) && hasRest && !isEdited && (!found || isDefined) {
				base, found = "/"+earlier, true
			}
		}
	}
	return base, found
}
