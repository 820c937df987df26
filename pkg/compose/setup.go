package compose

import (
	"cmp"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// setUpScripts gives a restart condition to the services that may be set-up scripts. In a file that uses the key
// restart, a new service without it has completed when it exits with 0, as with docker compose. A deployed service
// keeps its condition, whatever the other services say by now.
//
// The choice is part of the spec. So a rollback restores it, and managers of release 0.6.0 apply it.
func (c *converter) setUpScripts() {
	usesRestart := hasRestartKey(c.model.Services) || hasRestartKey(c.model.DisabledServices)
	var deployed map[string]*api.ServiceSpec // the cluster is asked only if a service needs it
	for i := range c.project.Services {
		spec := &c.project.Services[i]
		in := c.model.Services[spec.Alias]
		isForSwarm := in.Deploy != nil && !usesRestart
		if isForSwarm || c.hasRestartPolicy(spec, in) || c.serves(spec) {
			continue
		}
		if deployed == nil {
			deployed = c.deployedSpecs()
		}
		switch old := deployed[spec.Name]; {
		case old != nil && !old.Mode.Job():
			spec.Restart.Condition = old.Restart.Condition
		case usesRestart && in.Deploy == nil:
			spec.Restart.Condition = api.RestartOnFailure
			c.project.SetUpScripts = append(c.project.SetUpScripts, spec.Name)
		}
	}
}

func hasRestartKey(services types.Services) bool {
	for _, s := range services {
		if s.Restart != "" {
			return true
		}
	}
	return false
}

// hasRestartPolicy reports whether the files state a service's policy, or its role implies one.
func (c *converter) hasRestartPolicy(spec *api.ServiceSpec, in types.ServiceConfig) bool {
	isStated := in.Restart != "" || (in.Deploy != nil && in.Deploy.RestartPolicy != nil)
	return isStated || c.awaited[spec.Alias] || spec.Mode.Job() || spec.OnAddressChange != nil
}

// serves reports whether a service has a port, a route or a health check, or is a database. The check may be its image's, if another
// service waits for it.
func (c *converter) serves(spec *api.ServiceSpec) bool {
	isChecked := spec.Task.Health != nil && !spec.Task.Health.Disabled()
	return isChecked || c.awaitedHealthy[spec.Alias] || database.IsServer(spec) || len(spec.Ports)+len(spec.Expose)+len(spec.HTTP) > 0
}

// deployedSpecs returns the stack's specs as of the last deploy, without changes by hand, by full name.
func (c *converter) deployedSpecs() map[string]*api.ServiceSpec {
	specs := map[string]*api.ServiceSpec{}
	for _, svc := range c.deployedServices() {
		if svc.Stack == c.stack {
			specs[svc.Spec.Name] = cmp.Or(svc.Deployed, &svc.Spec)
		}
	}
	return specs
}
