package change

import (
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Setting is a field of a spec, named as in plans.
type Setting struct{ Field, Value string }

// Definition lists the settings of a service, sorted by name. It hides the values that plans hide, with one
// exception: the spec does not have the content of secrets, so a copy of one in a command is not recognized.
func Definition(spec *api.ServiceSpec) (settings []Setting) {
	values := make(secretValues)
	values.add(nil, spec)
	for _, f := range difference(nil, specFields(spec), values.replacer()) {
		if !strings.HasSuffix(f.Field, "]"+contentSuffix) {
			settings = append(settings, Setting{f.Field, f.To})
		}
	}
	return settings
}
