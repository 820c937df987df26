package database

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// A task of `orch run` has its service's mounts. Without a command of its own, it is a second server on them.

// Beside returns a server that uses the directory on which the task of a run would start another one, or nil.
// A server that waits for its next task counts too.
func (s *State) Beside(run *api.Service) *Obstacle {
	t := taskOf(run, api.SlotKey{Slot: 1})
	t.Spec = run.Spec.Task
	data, isServer := Recognize(&t.Spec).Files()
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
