package change

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// Move says that a service will look for its files in another place. From equals To if the service keeps a path, but
// must leave the nodes on which it has used that path.
type Move struct {
	database.Relocation
	// IsDatabase: the place is the directory of a database server. Otherwise Target is the mount point.
	IsDatabase bool
	Target     string
	// NewTarget is set if the service still mounts From, but at this other path.
	NewTarget string
}

// String says what the service gets.
func (m Move) String() string {
	switch {
	case m.From == m.To:
		return fmt.Sprintf("%s on another node, because its constraints change", m.To)
	case m.IsDatabase:
		return fmt.Sprintf("another directory for its database, %s instead of %s", m.To, m.Origin())
	case m.NewTarget != "":
		return fmt.Sprintf("%s at %s, and no longer at %s", m.From, m.NewTarget, m.Target)
	case m.To == database.Place{}:
		return fmt.Sprintf("no volume at %s, where it had %s", m.Target, m.From)
	}
	return fmt.Sprintf("%s instead of %s at %s", m.To, m.From, m.Target)
}

// Moves returns the places that next, a later form of a service, exchanges for others. snap is the state with old.
// Caches do not count, and nor do anonymous volumes, except for a database or Redis.
func Moves(snap *api.Snapshot, old, next *api.Service) (moves []Move) {
	relocation, relocated := database.Relocated(home.AnonymousOf(snap, old), old, next)
	if relocated {
		moves = append(moves, Move{Relocation: relocation, IsDatabase: true})
	}
	data, isServer := database.RecognizeService(&old.Spec).Files()
	for i := range old.Spec.Task.Mounts {
		m := &old.Spec.Task.Mounts[i]
		hasDatabase := isServer && data.Mount.Target == m.Target
		move, isMoved := moveOf(snap, m, old, next)
		if hasDatabase { // Relocated knows the server's directory better, but not its node
			isMoved = isMoved && !relocated && move.From == move.To
			move.IsDatabase = true
		}
		if isMoved {
			moves = append(moves, move)
		}
	}
	return append(moves, redisMoves(snap, old, next)...)
}

// ServiceMove is a Move of a deployed service, with the spec that the service is to get.
type ServiceMove struct {
	Move
	Old  *api.Service
	Next *api.ServiceSpec
}

// MovesToAsk returns the moves about which the nodes must be asked before services get these specs. A new service may be
// another one of its stack under a new name.
func MovesToAsk(snap *api.Snapshot, specs []api.ServiceSpec) (moves []ServiceMove) {
	isDefined := make(map[string]bool, len(specs)) // a stack may have thousands of services
	for i := range specs {
		isDefined[specs[i].Name] = true
	}
	deployed, dropped := make(map[string]*api.Service, len(specs)), make(map[string][]*api.Service)
	for _, svc := range snap.Services {
		if isDefined[svc.Spec.Name] {
			deployed[svc.Spec.Name] = svc
		} else if len(svc.Spec.Task.Mounts) > 0 {
			dropped[svc.Stack] = append(dropped[svc.Stack], svc)
		}
	}
	add := func(old *api.Service, spec *api.ServiceSpec) {
		for _, move := range Moves(snap, old, &api.Service{ID: old.ID, Spec: *spec}) {
			moves = append(moves, ServiceMove{move, old, spec})
		}
	}
	for i := range specs {
		spec := &specs[i]
		old := deployed[spec.Name]
		stack, isInStack := strings.CutSuffix(spec.Name, "_"+spec.Alias)
		switch {
		case old != nil && len(old.Spec.Task.Mounts)+len(spec.Task.Mounts) > 0:
			add(old, spec)
		case old == nil && isInStack:
			for _, other := range dropped[stack] {
				if succeeds(other, &api.Service{Spec: *spec}) {
					add(other, spec)
				}
			}
		}
	}
	return moves
}

// moveOf says what becomes of one mount of old.
func moveOf(snap *api.Snapshot, m *api.Mount, old, next *api.Service) (_ Move, isMoved bool) {
	from, _ := placeAt(old, m.Target)
	to, mount := placeAt(next, m.Target)
	move := Move{Relocation: database.Relocation{From: from, To: to}, Target: m.Target}
	switch {
	case from == database.Place{} || m.IsCache():
		return move, false
	case to == database.Place{}:
		move.NewTarget = targetOf(next, from)
		return move, !m.ReadOnly && !hasFileAt(next, m.Target)
	case from == to:
		return move, m.Type == api.MountBind && !m.ReadOnly && leavesItsNodes(snap, old, next)
	}
	isSameExport := m.DriverOptions["device"] != "" && maps.Equal(m.DriverOptions, mount.DriverOptions) && from.Path == to.Path
	return move, !isSameExport && !mount.IsCache()
}

// placeAt returns where the first replica keeps the files that it sees at a path, and the mount that provides them.
// The place is zero if they belong to the container.
func placeAt(svc *api.Service, target string) (database.Place, *api.Mount) {
	var inner *api.Mount
	var below string
	for i := range svc.Spec.Task.Mounts {
		m := &svc.Spec.Task.Mounts[i]
		rest, isWithin := api.PathBelow(target, m.Target)
		if isWithin && (inner == nil || len(rest) < len(below)) {
			inner, below = m, rest
		}
	}
	if inner == nil {
		return database.Place{}, nil
	}
	first := api.Task{ServiceID: svc.ID, ServiceName: svc.Spec.Name, Slot: 1}
	source := first.Fill(inner.Source, nil)
	switch {
	case inner.NamedVolume():
		return database.Place{Volume: source, Path: path.Join(inner.Subpath, below), Shared: inner.Shared}, inner
	case inner.Type == api.MountBind:
		return database.Place{Path: path.Join(source, below)}, inner
	}
	return database.Place{}, inner
}

// targetOf returns the path at which a service mounts a place; "" if it does not.
func targetOf(svc *api.Service, place database.Place) string {
	for _, m := range svc.Spec.Task.Mounts {
		if mounted, _ := placeAt(svc, m.Target); mounted == place {
			return m.Target
		}
	}
	return ""
}

// redisMoves returns the anonymous volumes with files that a Redis exchanges for a named volume or a path. Many a Redis
// is a cache, but whoever gives it a volume wants to keep its data.
func redisMoves(snap *api.Snapshot, old, next *api.Service) (moves []Move) {
	if database.Recognize(&old.Spec.Task).Product != database.Redis || !mounts(&old.Spec, &next.Spec) {
		return nil
	}
	for _, t := range find.Tasks(snap, old.ID) {
		for _, target := range t.Status.AnonymousData().All() {
			had, _ := placeAt(old, target)
			to, mount := placeAt(next, target)
			if had == (database.Place{}) && to != had && !mount.IsCache() {
				moves = append(moves, Move{Relocation: database.Relocation{To: to}, IsDatabase: true})
			}
		}
	}
	return slices.Compact(moves)
}

// hasFileAt reports whether a config or a secret takes the place of a mount.
func hasFileAt(svc *api.Service, target string) bool {
	return slices.ContainsFunc(svc.Spec.Task.Files, func(f api.FileRef) bool { return f.Target == target || path.Dir(f.Target) == path.Clean(target) })
}

// leavesItsNodes reports whether new constraints exclude all nodes on which a replicated service has run last.
// A task waits for the node of its named volume, but nothing else holds it on the node of a path.
func leavesItsNodes(snap *api.Snapshot, old, next *api.Service) bool {
	if next.Spec.Mode.Global() || !placement(&old.Spec, &next.Spec) {
		return false
	}
	nodes := LastNodes(snap, old)
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n *api.Node) bool { return find.Suits(&next.Spec.Placement, n) })
}

// LastNodes returns the node on which each slot of a service has been last, by hostname.
func LastNodes(snap *api.Snapshot, svc *api.Service) []*api.Node {
	last := make(map[api.SlotKey]*api.Task)
	for _, t := range find.Tasks(snap, svc.ID) {
		if was := last[t.SlotKey()]; snap.Nodes[t.NodeID] != nil && (was == nil || t.CompareAge(was) > 0) {
			last[t.SlotKey()] = t
		}
	}
	nodes := make(map[string]*api.Node)
	for _, t := range last {
		nodes[snap.Nodes[t.NodeID].Hostname] = snap.Nodes[t.NodeID]
	}
	return api.Sorted(nodes)
}
