package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"
)

// The scan sees one file at a time, but warnings must be about the merged files. So the scan records which
// values are replaced later.

const (
	tagReset    = "!reset"
	tagOverride = "!override"
)

// overrides records the replacements of values. Paths are as in Problem.Path. An item of a list with
// identities has the path that it would have in a mapping.
type overrides struct {
	// scalars and trees have, by path, the number of warnings before the last replacement. A tree is replaced
	// with all that is below it.
	scalars, trees map[string]int
	items          map[int]string // the item that a warning is about, by the warning's index
	resets         map[string]int // the index of the warning that a !reset has no effect, by path
}

func newOverrides() overrides {
	return overrides{scalars: map[string]int{}, trees: map[string]int{}, items: map[int]string{}, resets: map[string]int{}}
}

var (
	// wholeLists has the lists that a later file replaces. It extends all others.
	wholeLists = []string{"services.*.command", "services.*.entrypoint", "services.*.healthcheck.test"}
	// shortLists has the lists that may be written as one string. A later string extends them.
	shortLists = []string{
		"services.*.dns", "services.*.dns_opt", "services.*.dns_search", "services.*.env_file", "services.*.label_file", "services.*.tmpfs",
	}
)

// replace records that a value replaces the earlier ones at its path, unless it is merged with them.
func (s *scan) replace(value *yaml.Node, at, pattern string) {
	value = anchored(value)
	switch {
	case s.inBase(): // an extended service replaces nothing
	case value.Tag == tagReset || value.Tag == tagOverride:
		s.overrides.trees[s.written(at)] = len(s.warnings)
	case value.ShortTag() == "!!null":
	case slices.Contains(wholeLists, pattern):
		s.overrides.trees[s.written(at)] = len(s.warnings)
	case value.Kind == yaml.ScalarNode && !slices.Contains(shortLists, pattern):
		s.overrides.scalars[s.written(at)] = len(s.warnings)
	}
}

// item scans the item at of the list at path. An item with an identity replaces earlier ones with that identity.
func (s *scan) item(n *yaml.Node, at, path, pattern string) {
	if n.Tag == tagReset {
		s.warn(n, at, "!reset removes no item of an earlier list", "replace the whole list with !override")
		s.value(n, at, pattern+".[]")
		return
	}
	first := len(s.warnings)
	s.value(n, at, pattern+".[]")
	id, identified := identities[pattern]
	if !identified {
		return
	}
	name := id.of(s, n)
	if name == "" {
		return
	}
	setting := s.written(below1(path, name))
	if !s.inBase() {
		s.overrides.scalars[setting] = first
	}
	for i := first; i < len(s.warnings); i++ {
		s.overrides.items[i] = setting
	}
}

// reset notes a !reset of the key at a path. compose-go ignores it if the earlier files have made a list of the
// mapping. Only the merged files show that, so the warning is provisional.
func (s *scan) reset(tag *yaml.Node, at string) {
	s.overrides.resets[s.written(at)] = len(s.warnings)
	s.read[at] = reading{}
	s.warn(tag, at, "!reset has no effect on a value from a list or from <<", "remove the value there, or replace all values with !override")
}

// confirmResets withdraws the warnings about each !reset whose value is gone from the model. It must run before
// env_file and label_file are added to the model.
func (s *scan) confirmResets(model *types.Project) {
	if len(s.overrides.resets) == 0 {
		return
	}
	for name, service := range model.Services {
		for _, setting := range namedSettings(&service) {
			s.overrides.survives(s.written("services." + name + "." + setting))
		}
	}
	for path, index := range s.overrides.resets {
		s.overrides.scalars[path] = max(s.overrides.scalars[path], index+1)
	}
}

// survives records that the merged files have a value at a path. A !reset there has replaced nothing.
func (o *overrides) survives(path string) {
	if index, wasReset := o.resets[path]; wasReset && o.trees[path] == index {
		delete(o.trees, path)
	}
	delete(o.resets, path)
}

// namedSettings returns the paths of a service's settings that may be written as a list of NAME=VALUE.
func namedSettings(service *types.ServiceConfig) []string {
	paths := slices.Concat(
		pathsOf("environment", service.Environment), pathsOf("labels", service.Labels),
		pathsOf("annotations", service.Annotations), pathsOf("sysctls", service.Sysctls),
	)
	if service.Deploy != nil {
		paths = append(paths, pathsOf("deploy.labels", service.Deploy.Labels)...)
	}
	if service.Build != nil {
		paths = slices.Concat(paths, pathsOf("build.args", service.Build.Args), pathsOf("build.labels", service.Build.Labels))
	}
	return paths
}

func pathsOf[M ~map[string]V, V any](path string, mapping M) (paths []string) {
	for name := range mapping {
		paths = append(paths, below1(path, name))
	}
	return paths
}

// mergedWarnings returns the warnings without those about values that were replaced.
func (s *scan) mergedWarnings() (kept []Problem) {
	for i, w := range s.warnings {
		if !s.overrides.replaced(i, w.Path) && !s.overrides.replaced(i, s.overrides.items[i]) {
			kept = append(kept, w)
		}
	}
	return kept
}

// replaced reports whether the value at a path was replaced after the warning with this index.
func (o *overrides) replaced(index int, path string) bool {
	if o.scalars[path] > index {
		return true
	}
	for at := path; at != ""; at = at[:max(strings.LastIndexAny(at, ".["), 0)] {
		if o.trees[at] > index {
			return true
		}
	}
	return false
}
