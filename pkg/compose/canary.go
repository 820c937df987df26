package compose

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// canary applies x-orch.canary, which is a share or a mapping. The rest of the spec must be complete.
func (c *converter) canary(at string, value any, spec *api.ServiceSpec) {
	canary, shareAt := &api.Canary{}, at
	if settings, isMapping := value.(map[string]any); isMapping {
		if wait, ok := settings["wait"]; ok {
			canary.Wait = c.someTime(at+".wait", wait)
		}
		if value = settings["share"]; value != nil {
			shareAt += ".share"
		}
	}
	if value == nil {
		c.failAt(at, "a canary needs a share", "write for example canary: 10% or canary: {share: 10%, wait: 5m}")
		return
	}
	number, isPercentage := strings.CutSuffix(fmt.Sprint(value), "%")
	percent, err := strconv.Atoi(strings.TrimSpace(number))
	if !isPercentage || err != nil || percent < 1 || percent > 99 {
		c.failAt(shareAt, fmt.Sprintf("%v is not a share of a canary", value), "write a whole percentage from 1% to 99%, for example 10%")
		return
	}
	canary.Percent, spec.Canary = percent, canary
	if problem := spec.CanaryProblem(); problem != "" {
		c.failAt(at, problem, "leave out canary")
	}
}
