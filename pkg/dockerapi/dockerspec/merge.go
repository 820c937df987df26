package dockerspec

import (
	"reflect"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
)

// Show returns the spec that a client has sent, with the settings that have changed since. current is the service's
// spec now.
func Show(sent *swarm.ServiceSpec, current *api.ServiceSpec, stack string) swarm.ServiceSpec {
	was, _ := convert(sent)
	now := *current
	if now.Task.Forced = 0; now.Task.Image == was.Task.Image {
		now.Task.Pin = api.ImagePin{}
	}
	return merged(*sent, View(&was, Stack(sent)), View(&now, stack))
}

// Update returns a service's spec after a client has replaced the spec that it was shown by next. Only the settings
// in which these two differ change. So the service keeps all that Docker's types cannot say. A changed image has no pin.
func Update(current *api.ServiceSpec, shown, next *swarm.ServiceSpec) (api.ServiceSpec, error) {
	if err := CheckFixed(current, next); err != nil {
		return *current, err
	}
	was, tolerated := convert(shown)
	wanted, problems := convert(next)
	problems = slices.DeleteFunc(problems, func(p string) bool { return slices.Contains(tolerated, p) })
	out := merged(*current, was, wanted)
	out.Ports = mergedList(current.Ports, was.Ports, wanted.Ports, portKey)
	out.Task = mergedTask(&current.Task, &was.Task, &wanted.Task)
	out.Backups = out.MountedBackups()
	if shown.TaskTemplate.ForceUpdate != next.TaskTemplate.ForceUpdate {
		out.Task.Forced++
	}
	// A service of `orch deploy` keeps the engine's socket until a client says something about the socket, or deploys it.
	if was.Labels[socketLabel] != wanted.Labels[socketLabel] || OfStackDeploy(next) && !OfStackDeploy(shown) {
		out.Task.ClusterSocket = wanted.Task.ClusterSocket
	}
	out.Task.ClusterSocket = out.Task.ClusterSocket && slices.ContainsFunc(out.Task.Mounts, api.Mount.IsDockerSocket)
	if err := compose.ApplyRoutesLabel(&out, &was, &wanted); err != nil {
		problems = append(problems, err.Error())
	}
	return out, refusal(current.Name, problems)
}

// CheckFixed refuses an update of a service's name or mode. An empty name is no new one.
func CheckFixed(current *api.ServiceSpec, next *swarm.ServiceSpec) error {
	var c converter
	var wanted api.ServiceSpec
	c.mode(&wanted, normalMode(next.Mode))
	c.refuse(next.Name != "" && next.Name != current.Name, "Name", "renaming services is not supported")
	c.refuse(wanted.Mode != current.Mode, "Mode", "service mode change is not allowed: remove the service, and create it again")
	return refusal(current.Name, c.problems)
}

// Rerouted returns a spec with the host names that the labels of next ask for, instead of those of was. orch's own
// rollback restores labels, but no host names.
func Rerouted(spec api.ServiceSpec, was, next *swarm.ServiceSpec) (api.ServiceSpec, error) {
	from, _ := convert(was)
	to, _ := convert(next)
	if err := compose.ApplyRoutesLabel(&spec, &from, &to); err != nil {
		return spec, refusal(spec.Name, []string{err.Error()})
	}
	return spec, nil
}

func mergedTask(current, was, next *api.TaskSpec) api.TaskSpec {
	out := merged(*current, *was, *next)
	if was.Image != next.Image {
		out.Pin = api.ImagePin{}
	}
	out.Mounts = mergedList(current.Mounts, was.Mounts, next.Mounts, mountKey)
	out.Files = mergedList(current.Files, was.Files, next.Files, fileKey)
	for _, f := range current.Files {
		if f.IsVariable() && !slices.Contains(out.Files, f) { // Docker's types do not show it
			out.Files = append(out.Files, f)
		}
	}
	for i, f := range out.Files { // Docker's types show the task's user as 0
		out.Files[i].TaskUser, out.Files[i].TaskGroup = f.TaskUser && f.UID == 0, f.TaskGroup && f.GID == 0
	}
	options := merged(current.Options(), was.Options(), next.Options())
	if from, to := was.Options().SecurityOpt, next.Options().SecurityOpt; !slices.Equal(from, to) {
		shown := func(option string) bool { return privileges([]string{option}) != nil }
		options.SecurityOpt = listOrNil(append(slices.DeleteFunc(slices.Clone(current.Options().SecurityOpt), shown), to...))
	}
	if out.Container = current.Container; !reflect.DeepEqual(options, current.Options()) {
		out.Container = unlessZero(options)
	}
	return out
}

// mergedList is merged for a list whose items have keys. The result is a copy.
func mergedList[T any](current, was, next []T, key func(T) string) (out []T) {
	if reflect.DeepEqual(was, next) {
		return slices.Clone(current)
	}
	for _, item := range next {
		other := func(o T) bool { return key(o) != key(item) }
		before, present := slices.DeleteFunc(slices.Clone(was), other), slices.DeleteFunc(slices.Clone(current), other)
		if len(before) == 0 || len(present) == 0 {
			out = append(out, item)
			continue
		}
		for _, have := range present { // a port may be published at several addresses
			out = append(out, merged(have, before[0], item))
		}
	}
	return out
}

// merged returns current with each field that differs between was and next taken from next. It descends into structs.
// Lists and maps are replaced as a whole.
func merged[T any](current, was, next T) T {
	merge(reflect.ValueOf(&current).Elem(), reflect.ValueOf(was), reflect.ValueOf(next))
	return current
}

func merge(into, was, next reflect.Value) {
	switch {
	case reflect.DeepEqual(was.Interface(), next.Interface()):
	case into.Kind() == reflect.Struct:
		for i := range into.NumField() {
			merge(into.Field(i), was.Field(i), next.Field(i))
		}
	case into.Kind() == reflect.Pointer && !into.IsNil() && !was.IsNil() && !next.IsNil():
		own := reflect.New(into.Type().Elem())
		own.Elem().Set(into.Elem())
		merge(own.Elem(), was.Elem(), next.Elem())
		into.Set(own)
	default:
		into.Set(next)
	}
}
