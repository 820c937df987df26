package change

import (
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Setting is a field of a spec, named as in plans.
type Setting struct{ Field, Value string }

// Definition lists the settings of a service, sorted by name. It hides nothing: the manager has done that.
func Definition(spec *api.ServiceSpec) (settings []Setting) {
	all := specFields(spec)
	for _, path := range api.SortedKeys(all) {
		switch value := all[path]; {
		case value == "", isContent(path):
		case strings.Contains(value, api.Hidden):
			settings = append(settings, Setting{path, api.Hidden})
		default:
			settings = append(settings, Setting{path, value})
		}
	}
	return settings
}
