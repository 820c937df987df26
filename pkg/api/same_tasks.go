package api

import (
	"reflect"
	"slices"
	"strings"
)

// SameTasks reports whether tasks of s can stay when next replaces it.
func (s *ServiceSpec) SameTasks(next *ServiceSpec) bool {
	return s.Task.Same(next.Task) && reflect.DeepEqual(s.Networks, next.Networks)
}

// SameConstraints reports whether both specs have the same placement constraints.
func (s *ServiceSpec) SameConstraints(next *ServiceSpec) bool {
	return slices.Equal(s.Placement.Constraints, next.Placement.Constraints)
}

// Same reports whether a task with the spec t can stay when next is wanted. Registry credentials and
// the list of the image's platforms do not matter.
//
// An upgrade of orch restarts no task. So Same ignores what version 0.1 leaves out: names without a
// value in Env, options of a tmpfs, and the task's user as the owner of a file. If a user adds or
// removes such a name, that applies from the next restart.
func (t TaskSpec) Same(next TaskSpec) bool {
	next.RegistryAuth, next.Pin.Platforms = t.RegistryAuth, t.Pin.Platforms
	if t.Hooks != nil && next.Hooks != nil && len(t.Hooks.PreStart) == len(next.Hooks.PreStart) {
		hooks := *next.Hooks
		hooks.PreStart, next.Hooks = slices.Clone(hooks.PreStart), &hooks
		for i, old := range t.Hooks.PreStart {
			hooks.PreStart[i].Pin.Platforms = old.Pin.Platforms
		}
	}
	if slices.Equal(withValues(t.Env), withValues(next.Env)) {
		next.Env = t.Env
	}
	if len(next.Mounts) == len(t.Mounts) {
		next.Mounts = slices.Clone(next.Mounts)
		for i, old := range t.Mounts {
			if m := &next.Mounts[i]; m.Options == nil || old.Options == nil {
				m.Options = old.Options
			}
		}
	}
	if len(next.Files) == len(t.Files) {
		next.Files = slices.Clone(next.Files)
		for i, old := range t.Files {
			if f := &next.Files[i]; f.ownerKnown() != old.ownerKnown() {
				f.TaskUser, f.TaskGroup, f.Root = old.TaskUser, old.TaskGroup, old.Root
			}
		}
	}
	return reflect.DeepEqual(t, next)
}

// withValues returns the variables that have a value.
func withValues(env []string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(v string) bool { return !strings.Contains(v, "=") })
}

// KeepsTasks reports whether a change of this state leaves the spec of all tasks and all updates as they are. That
// holds for records, for the history of stacks, and for such settings of a service as its labels and its scale.
func (s *Snapshot) KeepsTasks(c Change) bool {
	if c.Service == nil || c.Delete {
		return c.Record != nil || s.ChangesHistory(c)
	}
	old, next := s.Services[c.Service.ID], c.Service
	return old != nil && old.Update == next.Update && reflect.DeepEqual(old.Spec.Task, next.Spec.Task) && slices.Equal(old.Spec.Networks, next.Spec.Networks)
}
