package compose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

func (c *converter) dependsOn(at string, in types.DependsOnConfig) []api.Dependency {
	var list []api.Dependency
	for _, name := range api.SortedKeys(in) {
		on, known := c.model.Services[name]
		if !known {
			_, disabled := c.model.DisabledServices[name]
			switch {
			case !in[name].Required:
				c.warnAt(at+"."+name, fmt.Sprintf("ignored, because this deploy has no service %q", name), "")
			case disabled:
				c.failAt(at+"."+name, fmt.Sprintf("the service %q is not deployed, because its profile is not enabled", name), "enable it with --profile or COMPOSE_PROFILES")
			default:
				c.failAt(at+"."+name, fmt.Sprintf("unknown service %q", name), c.nearestService(name))
			}
			continue
		}
		condition := api.DependencyCondition(in[name].Condition)
		if condition == api.DependencyCompleted && restartsAfterSuccess(on) {
			c.warnAt(at+"."+name, fmt.Sprintf("%q restarts after every exit and never completes", name),
				fmt.Sprintf(`set services.%s.deploy.restart_policy.condition to "on-failure"`, name))
		}
		list = append(list, api.Dependency{Service: c.stack + "_" + name, Condition: condition})
	}
	return list
}

func (c *converter) nearestService(name string) string {
	if c.hasEnded() { // the search is too slow for so many problems
		return ""
	}
	for _, other := range api.SortedKeys(c.model.Services) {
		if editDistance(name, other) <= max(1, len(name)/3) {
			return `did you mean "` + other + `"?`
		}
	}
	return ""
}

// restartsAfterSuccess reports whether a service's restart policy restarts it after a
// successful exit.
func restartsAfterSuccess(s types.ServiceConfig) bool {
	if s.Deploy != nil && api.Mode(s.Deploy.Mode).Job() {
		return false
	}
	if s.Deploy != nil && s.Deploy.RestartPolicy != nil {
		condition, _ := restartCondition(s.Deploy.RestartPolicy.Condition)
		return condition == api.RestartAny && s.Deploy.RestartPolicy.Condition != "" // without one, see awaitedRestart
	}
	return s.Restart == types.RestartPolicyAlways || s.Restart == types.RestartPolicyUnlessStopped
}

// awaitedRestart returns the restart condition of a service that another one waits for to complete
// (service_completed_successfully). Given is the condition of any other service. Without a restart
// policy the service runs once, as with docker compose: a failed migration may be half done.
func awaitedRestart(in types.ServiceConfig, given api.RestartCondition) api.RestartCondition {
	switch {
	case in.Deploy != nil && in.Deploy.RestartPolicy != nil:
		if in.Deploy.RestartPolicy.Condition == "" {
			return api.RestartOnFailure
		}
	case in.Restart == "":
		return api.RestartNone
	}
	return given
}

// relations records what services say about others, so that each service is visited once.
func (c *converter) relations() {
	c.awaited, c.linked, c.ambiguous = map[string]bool{}, map[string][]link{}, map[string]bool{}
	c.awaitedHealthy = map[string]bool{}
	owners := map[string][]string{} // services by each of their names
	for name, s := range c.model.Services {
		for _, own := range ownNames(name, s) {
			owners[own] = append(owners[own], name)
		}
	}
	for _, name := range api.SortedKeys(c.model.Services) {
		s := c.model.Services[name]
		for on, dependency := range s.DependsOn {
			switch dependency.Condition {
			case types.ServiceConditionCompletedSuccessfully:
				c.awaited[on] = true
			case types.ServiceConditionHealthy:
				c.awaitedHealthy[on] = true
			}
		}
		for _, text := range s.Links {
			if to, alias, ok := strings.Cut(text, ":"); ok {
				c.linked[to] = append(c.linked[to], link{s, alias})
				if slices.ContainsFunc(owners[alias], func(owner string) bool { return owner != to }) {
					c.ambiguous[alias] = true
				}
				owners[alias] = append(owners[alias], to)
			}
		}
	}
}

// cycles rejects services that wait for each other, and names one cycle.
func (c *converter) cycles() {
	done := map[string]bool{}
	var visit func(trail []string, name string) bool
	visit = func(trail []string, name string) bool {
		if done[name] {
			return true
		}
		if i := slices.Index(trail, name); i >= 0 {
			c.failAt("services."+name+".depends_on", "services depend on each other: "+strings.Join(append(trail[i:], name), " -> "), "")
			return false
		}
		trail = append(trail, name)
		for _, on := range api.SortedKeys(c.model.Services[name].DependsOn) {
			if !visit(trail, on) {
				return false
			}
		}
		done[name] = true
		return true
	}
	for _, name := range api.SortedKeys(c.model.Services) {
		if !visit(nil, name) {
			return
		}
	}
}
