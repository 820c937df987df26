package compose

import (
	"fmt"
	"maps"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// extension applies a service's x-orch, orch's own settings.
func (c *converter) extension(at string, in types.ServiceConfig, spec *api.ServiceSpec) {
	given, ok := in.Extensions["x-orch"].(map[string]any)
	if in.Extensions["x-orch"] != nil && !ok {
		c.failAt(at, "x-orch must be a mapping", "")
	}
	if value, ok := given["progress_deadline"]; ok {
		spec.ProgressDeadline = c.someTime(at+".progress_deadline", value)
	}
	if value, ok := given["fail_on_errors"]; ok {
		spec.FailOnErrors = c.yes(at+".fail_on_errors", value)
		spec.IgnoreErrors = !spec.FailOnErrors
	}
	if value, ok := given["singleton"]; ok {
		at := at + ".singleton"
		yes := c.yes(at, value)
		switch {
		case yes && (spec.Mode != api.ModeReplicated || spec.Replicas > 1):
			c.failAt(at, "a singleton has exactly one replica", "leave out mode and replicas")
		case yes && spec.Update.Order == api.StartFirst:
			c.warnAt(at, "a singleton always updates with stop-first: the next task starts after the previous one has exited", "")
		}
		spec.Task.Singleton = yes
		if !yes && database.IsServer(spec) {
			forbidSingleton(spec)
		}
	}
	spec.Balance = c.balance(at, given)
	if value, ok := given["return"]; ok {
		text, _ := value.(string)
		spec.Return = api.Return(text)
		if text == "" || !spec.Return.Valid() {
			c.failAt(at+".return", fmt.Sprintf("%v is not a return path", value), "use tunnel or dsr")
		}
	}
	if value, ok := given["http"]; ok {
		spec.HTTP = c.httpRoutes(at+".http", value, in)
	} else {
		spec.HTTP = c.routesOfLabel(c.labelPlace(in.Name, routesLabel), spec.Labels, in)
	}
	if value, ok := given["max_concurrent"]; ok {
		at := at + ".max_concurrent"
		n, isNumber := value.(int)
		switch {
		case spec.Mode != api.ModeReplicatedJob:
			c.failAt(at, "only replicated jobs limit the number of concurrent tasks", "")
		case !isNumber || n < 1:
			c.failAt(at, fmt.Sprintf("%v is not a number of tasks", value), "")
		}
		spec.MaxConcurrent = n
	}
	if value, ok := given["on_address_change"]; ok {
		c.addressHook(at+".on_address_change", value, in, spec)
	}
	c.netRules(at, given, spec)
	c.dockerSocket(at, in, spec)
	if value, ok := given["canary"]; ok {
		c.canary(at+".canary", value, spec)
	}
}

// forbidSingleton keeps the leader from making a database a singleton. Managers of all versions store a label.
func forbidSingleton(spec *api.ServiceSpec) {
	labels := map[string]string{}
	maps.Copy(labels, spec.Labels)
	labels[api.SingletonLabel] = api.SingletonNever
	spec.Labels = labels
}

// someTime parses a positive duration.
func (c *converter) someTime(at string, value any) time.Duration {
	d, err := time.ParseDuration(fmt.Sprint(value))
	switch {
	case err != nil:
		c.failAt(at, fmt.Sprintf("%v is not a duration; write for example 10s or 1m30s", value), "")
	case d <= 0:
		c.failAt(at, fmt.Sprintf("%v is not a positive duration", value), "")
	}
	return d
}
