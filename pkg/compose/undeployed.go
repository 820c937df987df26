package compose

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// withoutUndeployed drops the warnings about services and networks that the deploy leaves out. Unset variables stay, as
// with docker compose. So do the keys of a service that another one extends.
func (c *converter) withoutUndeployed(warnings []Problem) []Problem {
	isLeftOut := map[string]bool{}
	for name := range c.model.Services {
		isLeftOut[c.written("services."+name)] = false
	}
	for name := range c.model.DisabledServices {
		isLeftOut[c.written("services."+name)] = !c.extended[name]
	}
	for _, key := range api.SortedKeys(c.model.Networks) {
		isLeftOut["networks."+key] = !slices.ContainsFunc(c.project.Networks, func(n NetworkSpec) bool { return n.Name == c.model.Networks[key].Name })
	}
	return slices.DeleteFunc(warnings, func(w Problem) bool {
		for at := w.Path; at != ""; at = at[:max(strings.LastIndexAny(at, ".["), 0)] { // a name may have dots
			if is, known := isLeftOut[at]; known {
				return is && !strings.HasPrefix(w.cause, unsetVariable)
			}
		}
		return false
	})
}
