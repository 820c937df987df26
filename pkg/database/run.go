package database

import (
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// A task of `orch run` has its service's mounts. Without a command of its own, it is a second server on them.

// onlyInforms matches the options with which a server prints a text and ends.
var onlyInforms = regexp.MustCompile(`(^|\s)(--version|-V|--help|-\?|--describe-config|--print-defaults)(\s|$)`)

// programOf returns the entrypoint and the command that a task runs.
func programOf(spec *api.TaskSpec) (entrypoint, command []string) {
	if spec.Attended != nil {
		return spec.Attended.Entrypoint, spec.Attended.Command
	}
	return spec.Entrypoint, spec.Command
}

// informs reports whether a task of `orch run` only asks a server for its version or its help.
func informs(spec *api.TaskSpec) bool {
	return spec.Attended != nil && onlyInforms.MatchString(strings.Join(spec.Attended.Command, " "))
}

// Beside returns a server that uses the directory on which the task of a run would start another one, or nil.
// A server that waits for its next task counts too.
func (s *State) Beside(run *api.Service) *Obstacle {
	t := taskOf(run, api.SlotKey{Slot: 1})
	t.Spec = run.Spec.Task
	data, isServer := Find(&t.Spec)
	if !isServer || AllowsMany(&run.Spec, data.Mount) {
		return nil
	}
	s.list()
	at := slices.IndexFunc(s.servers, func(other server) bool {
		dir := data.Of(t, s.snap.Nodes[other.task.NodeID])
		isActive := other.holds || other.task.MayRun()
		isRival := other.dir.Same(dir) && alike(&other.task.Spec, &t.Spec)
		return isActive && isRival && !s.isExempt(other.task, other.dir)
	})
	if at < 0 {
		return nil
	}
	return &Obstacle{s.servers[at].task, s.servers[at].dir}
}
