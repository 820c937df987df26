package database

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Conflict says that the specs would put two servers on the same copy of a directory.
type Conflict struct {
	Service *api.Service
	// Other is nil if the servers are replicas of Service.
	Other     *api.Service
	Directory Directory
	Scope     Scope
	// Certain is false if one of two services may be a tool that only looks like a server.
	Certain bool

	servers, copies int
}

// String says who would share which directory.
func (c Conflict) String() string {
	if c.Other != nil {
		return fmt.Sprintf("services %s and %s would both run a database server on %v", c.Other.Spec.Name, c.Service.Spec.Name, c.Directory)
	}
	text := fmt.Sprintf("service %s would run %d database servers on %v", c.Service.Spec.Name, c.servers, c.Directory)
	switch {
	case c.Scope == Mirrored:
		return text + ", which is mirrored and has one content"
	case c.Scope == Shared:
		return text + ", which all nodes share"
	case c.copies == 1:
		return text + " of its only node"
	}
	return fmt.Sprintf("%s of its %d nodes", text, c.copies)
}

// covers reports whether c is the same conflict as next, and at least as bad.
func (c Conflict) covers(next Conflict) bool {
	ids := func(c Conflict) (api.ServiceID, api.ServiceID) {
		a, b := c.Service.ID, cmp.Or(c.Other, c.Service).ID
		return min(a, b), max(a, b)
	}
	a, b := ids(c)
	nextA, nextB := ids(next)
	sameServices := a == nextA && b == nextB
	return sameServices && c.Directory.Same(next.Directory) && c.servers-c.copies >= next.servers-next.copies
}

// NewConflicts returns the conflicts that an earlier state lacks, or has with fewer servers.
func (s *State) NewConflicts(before *State) []Conflict {
	conflicts := s.conflicts()
	if len(conflicts) == 0 {
		return nil
	}
	known := before.conflicts()
	return slices.DeleteFunc(conflicts, func(c Conflict) bool {
		return slices.ContainsFunc(known, func(old Conflict) bool { return old.covers(c) })
	})
}

// claim is a directory that some of a service's servers want.
type claim struct {
	svc     *api.Service
	dir     Directory
	scope   Scope
	servers int
	nodes   []api.NodeID // that may run them
}

func (s *State) conflicts() (conflicts []Conflict) {
	claims := s.claims()
	for i, c := range claims {
		if conflict, found := c.ownConflict(); found {
			conflicts = append(conflicts, conflict)
		}
		for _, earlier := range claims[:i] {
			if conflict, found := c.conflictWith(earlier); found {
				conflicts = append(conflicts, conflict)
			}
		}
	}
	return conflicts
}

// claims returns the claims of all services that allow one writer, by name.
func (s *State) claims() (claims []claim) {
	for _, svc := range s.snap.Services {
		data, isServer := RecognizeService(&svc.Spec).Files()
		if isServer && !AllowsMany(&svc.Spec, data.Mount) {
			claims = append(claims, s.claimsOf(svc, data)...)
		}
	}
	slices.SortStableFunc(claims, func(a, b claim) int { return cmp.Compare(a.svc.Spec.Name, b.svc.Spec.Name) })
	return claims
}

func (s *State) claimsOf(svc *api.Service, data Data) (claims []claim) {
	nodes := s.suitable(&svc.Spec)
	position := map[string]int{}
	for _, slot := range slotsOf(&svc.Spec, nodes) {
		dir := data.Of(taskOf(svc, slot), nil)
		if at, known := position[dir.key()]; known {
			claims[at].servers++
			continue
		}
		scope := s.Scope(dir)
		if dependsOnNode := strings.Contains(dir.key(), "{{"); dependsOnNode {
			scope = Local
		}
		position[dir.key()] = len(claims)
		claims = append(claims, claim{svc, dir, scope, 1, nodes})
	}
	return claims
}

func slotsOf(spec *api.ServiceSpec, nodes []api.NodeID) (slots []api.SlotKey) {
	if spec.Mode.Global() {
		for _, id := range nodes {
			slots = append(slots, api.SlotKey{Node: id})
		}
		return slots
	}
	for i := range spec.Replicas {
		slots = append(slots, api.SlotKey{Slot: i + 1})
	}
	return slots
}

// ownConflict returns the conflict between a service's replicas.
func (c claim) ownConflict() (Conflict, bool) {
	conflict := Conflict{Service: c.svc, Directory: c.dir, Scope: c.scope, Certain: true, servers: c.servers, copies: 1}
	if c.scope != Local {
		return conflict, c.servers > 1
	}
	conflict.copies = len(c.nodes)
	surplusWaits := len(c.nodes) == 0 || c.svc.Spec.Placement.MaxReplicasPerNode == 1
	return conflict, c.servers > len(c.nodes) && !surplusWaits
}

// conflictWith returns the conflict between two services.
func (c claim) conflictWith(other claim) (Conflict, bool) {
	if c.svc.ID == other.svc.ID || !c.dir.Same(other.dir) {
		return Conflict{}, false
	}
	conflict := Conflict{
		Service: c.svc, Other: other.svc, Directory: c.dir, Scope: max(c.scope, other.scope),
		Certain: alike(&c.svc.Spec.Task, &other.svc.Spec.Task), servers: c.servers + other.servers, copies: 1,
	}
	if conflict.Scope != Local {
		return conflict, true
	}
	common := slices.DeleteFunc(slices.Clone(c.nodes), func(id api.NodeID) bool { return !slices.Contains(other.nodes, id) })
	if len(common) == 0 {
		return Conflict{}, false
	}
	if c.dir.Mount.NamedVolume() { // the scheduler sends a service to the copy that another one has
		return conflict, true
	}
	conflict.copies = len(c.nodes) + len(other.nodes) - len(common)
	return conflict, conflict.servers > conflict.copies
}
