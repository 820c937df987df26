package dockerspec

import (
	"cmp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
)

// Normal returns a spec as Swarm stores it: a section that is given has its words, such as the protocol of a port.
// Absent sections stay absent, apart from the mode.
func Normal(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.Mode = normalMode(spec.Mode)
	for _, rules := range []**swarm.UpdateConfig{&spec.UpdateConfig, &spec.RollbackConfig} {
		edit(rules, func(u *swarm.UpdateConfig) {
			u.FailureAction, u.Order = cmp.Or(u.FailureAction, swarm.UpdateFailureActionPause), cmp.Or(u.Order, swarm.UpdateOrderStopFirst)
		})
	}
	edit(&spec.EndpointSpec, func(e *swarm.EndpointSpec) {
		e.Mode, e.Ports = cmp.Or(e.Mode, swarm.ResolutionModeVIP), slices.Clone(e.Ports)
		for i, p := range e.Ports {
			e.Ports[i].Protocol, e.Ports[i].PublishMode = word(p.Protocol, network.TCP), word(p.PublishMode, swarm.PortConfigPublishModeIngress)
		}
	})
	task := &spec.TaskTemplate
	task.Runtime = cmp.Or(task.Runtime, swarm.RuntimeContainer)
	edit(&task.RestartPolicy, func(r *swarm.RestartPolicy) {
		r.Condition, r.MaxAttempts = cmp.Or(r.Condition, swarm.RestartPolicyConditionAny), cmp.Or(r.MaxAttempts, new(uint64))
	})
	edit(&task.Placement, func(p *swarm.Placement) {
		p.Preferences = slices.DeleteFunc(slices.Clone(p.Preferences), func(p swarm.PlacementPreference) bool { return p.Spread == nil })
	})
	edit(&task.ContainerSpec, func(c *swarm.ContainerSpec) {
		c.Isolation, c.Mounts = word(c.Isolation, container.IsolationDefault), slices.Clone(c.Mounts)
		for i := range c.Mounts {
			normalizeMount(&c.Mounts[i])
		}
	})
	return spec
}

func normalMode(mode swarm.ServiceMode) swarm.ServiceMode {
	if mode == (swarm.ServiceMode{}) {
		mode.Replicated = &swarm.ReplicatedService{}
	}
	edit(&mode.Replicated, func(r *swarm.ReplicatedService) { r.Replicas = cmp.Or(r.Replicas, new(uint64(1))) })
	edit(&mode.ReplicatedJob, func(job *swarm.ReplicatedJob) {
		job.MaxConcurrent = cmp.Or(job.MaxConcurrent, new(uint64(1)))
		job.TotalCompletions = cmp.Or(job.TotalCompletions, job.MaxConcurrent)
	})
	return mode
}

func normalizeMount(m *mount.Mount) {
	m.Type, m.Consistency = word(m.Type, mount.TypeBind), "" // it has no effect on Linux
	if m.BindOptions = unlessZero(valueOf(m.BindOptions)); m.BindOptions != nil {
		m.BindOptions.Propagation = word(m.BindOptions.Propagation, mount.PropagationRPrivate)
	}
}

// WithDefaults returns a normal spec with the values that apply where it has none, as Swarm's insertDefaults does.
func WithDefaults(spec swarm.ServiceSpec) swarm.ServiceSpec {
	usual, task := compose.DefaultSpec(), &spec.TaskTemplate
	for _, rules := range []**swarm.UpdateConfig{&spec.UpdateConfig, &spec.RollbackConfig} {
		*rules = cmp.Or(*rules, &swarm.UpdateConfig{Parallelism: api.DefaultParallelism, FailureAction: swarm.UpdateFailureActionPause, Order: swarm.UpdateOrderStopFirst})
		edit(rules, func(u *swarm.UpdateConfig) { u.Monitor = cmp.Or(u.Monitor, api.DefaultMonitor) })
	}
	task.Resources, task.Placement = cmp.Or(task.Resources, &swarm.ResourceRequirements{}), cmp.Or(task.Placement, &swarm.Placement{})
	task.RestartPolicy = cmp.Or(task.RestartPolicy, &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny, MaxAttempts: new(uint64)})
	edit(&task.RestartPolicy, func(r *swarm.RestartPolicy) { r.Delay = cmp.Or(r.Delay, &usual.Restart.Delay) })
	task.ContainerSpec = cmp.Or(task.ContainerSpec, &swarm.ContainerSpec{Isolation: container.IsolationDefault})
	edit(&task.ContainerSpec, func(c *swarm.ContainerSpec) {
		c.StopGracePeriod, c.DNSConfig = cmp.Or(c.StopGracePeriod, &usual.Task.StopGrace), cmp.Or(c.DNSConfig, &swarm.DNSConfig{})
	})
	return spec
}

// edit replaces a section by a changed copy, unless it is absent. Specs share their sections.
func edit[T any](section **T, change func(*T)) {
	if *section != nil {
		*section = new(**section)
		change(*section)
	}
}

// word returns a word in lower case, or the usual one if none is given.
func word[T ~string](given, usual T) T { return cmp.Or(T(strings.ToLower(string(given))), usual) }
