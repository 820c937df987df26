// Package dockerspec converts the service specs of Docker's API to orch's, and keeps both in line. It is a planner.
//
//	service.go, container.go, mounts.go, networks.go  the conversion, and its refusals
//	defaults.go                                       the values that Swarm adds to a spec
//	view.go                                           orch's spec in Docker's types
//	merge.go                                          applies the changes of one kind of spec to the other
//
// Both kinds of spec name networks in the same way here. The caller translates between names and IDs.
package dockerspec

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
)

// Labels of a service that have a meaning.
const (
	stackLabel = dockerview.StackLabel
	// imageLabel is set by `docker stack deploy`.
	imageLabel = "com.docker.stack.image"
	// socketLabel with the value engineSocket leaves a mount of the engine's socket as it is.
	socketLabel, engineSocket, clusterSocket = "orch.docker-socket", "engine", "cluster"
)

// Stack returns the stack of a service; "" if it has none.
func Stack(spec *swarm.ServiceSpec) string { return spec.Labels[stackLabel] }

// OfStackDeploy reports whether `docker stack deploy` has written the spec.
func OfStackDeploy(spec *swarm.ServiceSpec) bool { return spec.Labels[imageLabel] != "" }

// Service converts the spec of a new service. The error names every field that orch refuses. The result has the
// other fields even then.
func Service(spec *swarm.ServiceSpec) (api.ServiceSpec, error) {
	out, problems := convert(spec)
	if err := compose.ApplyRoutesLabel(&out, &api.ServiceSpec{}, &out); err != nil {
		problems = append(problems, err.Error())
	}
	return out, refusal(spec.Name, problems)
}

func refusal(service string, problems []string) error {
	for i, problem := range problems {
		problems[i] = strings.TrimSpace("service "+service) + ": " + problem
	}
	return api.Refuse(api.CodeInvalid, problems)
}

// converter collects the refused fields of one spec.
type converter struct{ problems []string }

// refuse refuses a field if the condition holds.
func (c *converter) refuse(condition bool, field, format string, args ...any) {
	if condition {
		c.problems = append(c.problems, field+": "+fmt.Sprintf(format, args...))
	}
}

// convert returns a spec without routes. It leaves out ForceUpdate, whose value means nothing: only a change does.
func convert(given *swarm.ServiceSpec) (_ api.ServiceSpec, problems []string) {
	c, in := new(converter), WithDefaults(Normal(*given))
	task := &in.TaskTemplate
	c.refuse(task.Runtime != swarm.RuntimeContainer, "TaskTemplate.Runtime", "orch runs only containers, not %q", task.Runtime)
	c.refuse(task.PluginSpec != nil, "TaskTemplate.PluginSpec", "orch does not install plugins: run `docker plugin install` on each node")
	c.refuse(task.NetworkAttachmentSpec != nil, "TaskTemplate.NetworkAttachmentSpec", "only tasks can join orch's networks")
	out := api.ServiceSpec{
		Name: in.Name, Labels: c.labels(in.Labels), Task: c.task(task), Placement: c.placement(task.Placement),
		Update: updateRules(in.UpdateConfig), Rollback: updateRules(in.RollbackConfig), Restart: c.restart(task.RestartPolicy),
	}
	if valueOf(given.TaskTemplate.RestartPolicy).Delay != nil {
		out.Restart.SetDelay(out.Restart.Delay)
	}
	c.mode(&out, in.Mode)
	c.networks(&out, task.Networks, Stack(&in))
	c.endpoint(&out, in.EndpointSpec)
	out.Task.ClusterSocket = wantsClusterSocket(&out)
	return sorted(out), c.problems
}

// labels returns a service's labels without that of its stack.
func (c *converter) labels(in map[string]string) map[string]string {
	stack, socket := in[stackLabel], in[socketLabel]
	c.refuse(stack != "" && api.ValidateServiceName(stack) != nil, "Labels", "%s=%q: a stack's name has up to 63 letters, digits, - and _", stackLabel, stack)
	c.refuse(socket != "" && socket != engineSocket && socket != clusterSocket, "Labels", "%s=%q: give %s or %s", socketLabel, socket, engineSocket, clusterSocket)
	out := maps.Clone(in)
	if stack != "" {
		delete(out, stackLabel)
	}
	return mapOrNil(out)
}

func wantsClusterSocket(spec *api.ServiceSpec) bool {
	return spec.Labels[socketLabel] != engineSocket && slices.ContainsFunc(spec.Task.Mounts, api.Mount.IsDockerSocket)
}

func (c *converter) mode(out *api.ServiceSpec, in swarm.ServiceMode) {
	var modes []api.Mode
	if in.Replicated != nil {
		modes, out.Replicas = append(modes, api.ModeReplicated), count(*in.Replicated.Replicas)
	}
	if job := in.ReplicatedJob; job != nil {
		modes, out.Replicas, out.MaxConcurrent = append(modes, api.ModeReplicatedJob), count(*job.TotalCompletions), count(*job.MaxConcurrent)
	}
	if in.Global != nil {
		modes = append(modes, api.ModeGlobal)
	}
	if in.GlobalJob != nil {
		modes = append(modes, api.ModeGlobalJob)
	}
	c.refuse(len(modes) > 1, "Mode", "must specify only one service mode")
	out.Mode = modes[0]
}

func (c *converter) placement(in *swarm.Placement) api.Placement {
	out := api.Placement{MaxReplicasPerNode: count(in.MaxReplicas)}
	for _, text := range in.Constraints {
		constraint, err := compose.ParseConstraint(text)
		c.refuse(err != nil, "TaskTemplate.Placement.Constraints", "%v", err)
		out.Constraints = append(out.Constraints, constraint)
	}
	for _, p := range in.Preferences {
		out.Preferences = append(out.Preferences, p.Spread.SpreadDescriptor)
	}
	for _, p := range in.Platforms {
		out.Platforms = append(out.Platforms, api.Platform{OS: p.OS, Arch: p.Architecture})
	}
	return out
}

func (c *converter) restart(in *swarm.RestartPolicy) api.RestartPolicy {
	out := api.RestartPolicy{Condition: api.RestartCondition(in.Condition), Delay: *in.Delay, MaxAttempts: count(*in.MaxAttempts), Window: valueOf(in.Window)}
	known := slices.Contains([]api.RestartCondition{api.RestartAny, api.RestartOnFailure, api.RestartNone}, out.Condition)
	c.refuse(!known, "TaskTemplate.RestartPolicy.Condition", "%q: give any, on-failure or none", in.Condition)
	return out
}

func updateRules(in *swarm.UpdateConfig) api.UpdateConfig {
	return api.UpdateConfig{
		Parallelism: count(in.Parallelism), Delay: in.Delay, Order: api.UpdateOrder(in.Order), Monitor: in.Monitor,
		MaxFailureRatio: math.Round(float64(in.MaxFailureRatio)*1e6) / 1e6, // Docker has single precision
		FailureAction:   api.FailureAction(in.FailureAction),
	}
}

// sorted returns a spec with its lists in a fixed order. Their order has no meaning, and the docker command changes it
// in every update.
func sorted(spec api.ServiceSpec) api.ServiceSpec {
	task := &spec.Task
	task.Env = sortedBy(task.Env, variableName)
	task.Mounts = sortedBy(task.Mounts, mountKey)
	task.Files = sortedBy(task.Files, fileKey)
	spec.Ports = sortedBy(spec.Ports, portKey)
	if task.Container != nil {
		options := *task.Container
		options.Ulimits = sortedBy(options.Ulimits, func(u api.Ulimit) string { return u.Name })
		task.Container = &options
	}
	return spec
}

func sortedBy[T any](list []T, key func(T) string) []T {
	return slices.SortedStableFunc(slices.Values(list), func(a, b T) int { return cmp.Compare(key(a), key(b)) })
}

// count converts a number so that it cannot overflow. Validation refuses one that is too large.
func count(n uint64) int { return int(min(n, math.MaxInt32)) }

// valueOf returns the zero value for nil.
func valueOf[T any](pointer *T) (value T) {
	if pointer != nil {
		value = *pointer
	}
	return value
}

// listOrNil and mapOrNil return nil for an empty value, as it is read back from the log.
func listOrNil[T any](list []T) []T {
	if len(list) == 0 {
		return nil
	}
	return list
}

func mapOrNil[V any](m map[string]V) map[string]V {
	if len(m) == 0 {
		return nil
	}
	return m
}
