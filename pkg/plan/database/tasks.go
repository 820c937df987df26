package database

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// A slot holds its directory from the placement of one task to that of the next. Another server does not get a node
// on which it would find a held directory. It also waits for servers that still run there without holding it,
// because they are about to end.
//
// Slots that hold the same directory have shared it since before this rule, or with the user's consent. They get
// their next tasks as before, so that updates and failovers go on. Sharing lists them.

// server is a task with a node and a directory.
type server struct {
	task *api.Task
	dir  Directory
	// holds: the task is the last one of its slot with a node, and the slot goes on with the same directory.
	holds bool
}

// slot identifies a slot in the cluster.
type slot struct {
	service api.ServiceID
	api.SlotKey
}

func slotOf(t *api.Task) slot { return slot{t.ServiceID, t.SlotKey()} }

// list fills s.servers, oldest first.
func (s *State) list() {
	if s.listed {
		return
	}
	s.listed = true
	last, pending := map[slot]*api.Task{}, map[slot]*api.Task{}
	for _, t := range s.snap.Tasks {
		if t.IsPending() {
			pending[slotOf(t)] = t
			continue
		}
		if len(t.Spec.Mounts) == 0 {
			continue
		}
		node := s.snap.Nodes[t.NodeID]
		dir, isServer := DirectoryOf(t, node)
		if !isServer || node == nil || s.isJob(t) {
			continue
		}
		s.servers = append(s.servers, server{task: t, dir: dir})
		if other := last[slotOf(t)]; other == nil || t.CompareAge(other) > 0 {
			last[slotOf(t)] = t
		}
	}
	for i := range s.servers {
		t := s.servers[i].task
		s.servers[i].holds = last[slotOf(t)] == t && goesOn(t, pending[slotOf(t)]) && s.keepsDirectory(t)
	}
	slices.SortFunc(s.servers, func(a, b server) int { return a.task.CompareAge(b.task) })
}

// goesOn reports whether a task runs, or has a successor without a break. next is the slot's pending task, or nil.
// The orchestrator creates a successor no later than it notes the end.
func goesOn(t, next *api.Task) bool {
	if t.IsLive() || t.EndedAt.IsZero() {
		return true
	}
	return next != nil && !next.CreatedAt.After(t.EndedAt)
}

// keepsDirectory reports whether a task's service still has its slot, with the same directory and one writer.
func (s *State) keepsDirectory(t *api.Task) bool {
	svc := s.snap.Services[t.ServiceID]
	if svc == nil || t.Spec.Attended != nil { // a run ends, so others wait for that
		return false
	}
	hasSlot := t.Slot >= 1 && t.Slot <= svc.Spec.Replicas
	if svc.Spec.Mode.Global() {
		hasSlot = t.Slot == 0
	}
	_, inherited := Inherited(svc, t, s.snap.Nodes[t.NodeID])
	return hasSlot && inherited
}

// Place notes that a task has got its node since the snapshot.
func (s *State) Place(t *api.Task) {
	dir, isServer := DirectoryOf(t, s.snap.Nodes[t.NodeID])
	if !isServer {
		return
	}
	s.list()
	for i := range s.servers {
		if slotOf(s.servers[i].task) == slotOf(t) {
			s.servers[i].holds = false
		}
	}
	s.servers = append(s.servers, server{t, dir, s.keepsDirectory(t)})
}

// Obstacle is a server that has the directory which a new server wants.
type Obstacle struct {
	Task      *api.Task
	Directory Directory
}

// Holder returns the server of another slot that keeps t off a node for good; nil if there is none.
func (s *State) Holder(t *api.Task, on *api.Node) *Obstacle {
	dir, rivals := s.rivals(t, on)
	var holder *Obstacle
	for _, r := range rivals {
		isVisible := r.task.NodeID == on.ID || s.Scope(dir) != Local
		switch {
		case !r.holds || !isVisible:
		case slotOf(r.task) == slotOf(t):
			return nil // the directory is its own, or has been shared before
		case holder == nil && (r.task.ServiceID == t.ServiceID || alike(&r.task.Spec, &t.Spec)):
			holder = &Obstacle{r.task, dir}
		}
	}
	return holder
}

// MayHaveHolder returns false if Holder is nil for t on every node. It costs as much as one call of Holder.
func (s *State) MayHaveHolder(t *api.Task) bool {
	dir, rivals := s.rivals(t, nil)
	dependsOnNode := strings.Contains(dir.inVolume+dir.outside, "{{")
	return dependsOnNode || slices.ContainsFunc(rivals, func(r server) bool { return slotOf(r.task) != slotOf(t) })
}

// Predecessor returns a server that must end before t starts on a node; nil if there is none.
func (s *State) Predecessor(t *api.Task, on *api.Node) *Obstacle {
	dir, rivals := s.rivals(t, on)
	for _, r := range rivals {
		stays := r.holds && slotOf(r.task) != slotOf(t)
		if !stays && s.mayWrite(r.task, dir, on) {
			return &Obstacle{r.task, dir}
		}
	}
	return nil
}

// Overtaken reports whether a server on another node has had the directory of an absent one since its loss.
func (s *State) Overtaken(absent *api.Task, on *api.Node) bool {
	dir, rivals := s.rivals(absent, on)
	return slices.ContainsFunc(rivals, func(r server) bool {
		endedBefore := !r.task.EndedAt.IsZero() && r.task.EndedAt.Before(absent.EndedAt)
		return r.task.NodeID != on.ID && !endedBefore && s.Scope(dir) == Shared
	})
}

// mayWrite reports whether a task may still write to the directory that a node sees. A task that was given up with
// its node does not count on other nodes, because that node may never return. Only a singleton is safe then.
func (s *State) mayWrite(t *api.Task, dir Directory, on *api.Node) bool {
	switch {
	case !t.MayRun():
		return false
	case t.NodeID == on.ID:
		return true
	case s.Scope(dir) != Shared:
		return false
	}
	return t.IsLive() || s.snap.AwaitsRemoval(t)
}

// rivals returns the directory of t on a node, and the other servers with that directory on any node. It returns
// none if t is no server, or if the user allows several writers.
func (s *State) rivals(t *api.Task, on *api.Node) (dir Directory, rivals []server) {
	dir, isServer := DirectoryOf(t, on)
	if !isServer || s.isExempt(t, dir) {
		return dir, nil
	}
	s.list()
	for _, other := range s.servers {
		if other.task.ID == t.ID || !other.dir.Same(dir) || s.isExempt(other.task, other.dir) {
			continue
		}
		isRun := t.Spec.Attended != nil || other.task.Spec.Attended != nil // which may be a shell or a tool
		if !isRun || alike(&t.Spec, &other.task.Spec) {
			rivals = append(rivals, other)
		}
	}
	return dir, rivals
}

// isExempt reports whether a task's service is a job, or allows several writers.
func (s *State) isExempt(t *api.Task, dir Directory) bool {
	svc := s.snap.Services[t.ServiceID]
	return s.isJob(t) || svc != nil && AllowsMany(&svc.Spec, dir.Mount)
}

// isJob reports whether a task belongs to a job other than that of `orch run`.
func (s *State) isJob(t *api.Task) bool {
	svc := s.snap.Services[t.ServiceID]
	return svc != nil && svc.Spec.Mode.Job() && t.Spec.Attended == nil
}

// Share is a directory that the servers of two slots have.
type Share struct {
	// First and Second are in the order of the services' creation, and then of the slots.
	First, Second *api.Task
	Directory     Directory
}

// Sharing returns the services whose servers share a directory with an earlier slot, without the user's consent.
// Each service comes once, with its lowest such slot as Second.
func (s *State) Sharing() (shares []Share) {
	s.list()
	holders := slices.DeleteFunc(slices.Clone(s.servers), func(r server) bool { return !r.holds })
	slices.SortFunc(holders, func(a, b server) int {
		x, y := s.snap.Services[a.task.ServiceID], s.snap.Services[b.task.ServiceID]
		return cmp.Or(cmp.Compare(x.Meta.Created, y.Meta.Created), cmp.Compare(x.Spec.Name, y.Spec.Name),
			cmp.Compare(a.task.Slot, b.task.Slot), cmp.Compare(a.task.NodeID, b.task.NodeID))
	})
	listed := map[api.ServiceID]bool{}
	for i, second := range holders {
		at := slices.IndexFunc(holders[:i], func(first server) bool { return s.share(first, second) })
		if at >= 0 && !listed[second.task.ServiceID] {
			listed[second.task.ServiceID] = true
			shares = append(shares, Share{holders[at].task, second.task, second.dir})
		}
	}
	return shares
}

// share reports whether two servers certainly have one directory.
func (s *State) share(a, b server) bool {
	if !a.dir.Same(b.dir) {
		return false
	}
	isVisible := a.task.NodeID == b.task.NodeID || s.Scope(a.dir) != Local
	return isVisible && (a.task.ServiceID == b.task.ServiceID || alike(&a.task.Spec, &b.task.Spec))
}
