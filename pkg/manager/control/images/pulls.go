package images

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// Registries limit their requests. So nodes take turns to pull an image, and the other nodes of the same
// platform wait and copy it.
//
// A copy is verified against the image's ID. But only the node that pulled an image knows which ID
// belongs to the digest, and a compromised worker could name any. So an ID counts if the pin or a manager
// has it. For workers, it also counts if two workers agree. The word of one worker counts only after
// the registry has failed.

const (
	// witnesses is how many workers must name the same ID.
	witnesses = 2
	// turnStart is how long a node may take to begin its pull. From then on the pull must make progress.
	turnStart = 10 * time.Second
	// turnLimit is how long others wait for a slow pull.
	turnLimit = 5 * time.Minute
	// After maxLostTurns pulls that failed or hung, no node waits: the registry is probably at fault.
	maxLostTurns = 3
)

// pullKey identifies what the nodes of one platform get from a registry.
type pullKey struct {
	image    string // NAME@DIGEST
	platform api.Platform
}

// pullTurn is a node's permission to pull an image while others wait.
type pullTurn struct {
	node   *api.Node
	since  time.Time
	failed bool
}

// pullTurns has the recent turns. A new leader starts without any, which costs at most further pulls.
type pullTurns struct {
	mu    sync.Mutex
	turns map[pullKey][]pullTurn
}

// update replaces an image's turns by the result of change, which must not block. It returns the result.
func (p *pullTurns) update(key pullKey, now time.Time, change func([]pullTurn) []pullTurn) []pullTurn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.turns == nil {
		p.turns = make(map[pullKey][]pullTurn)
	}
	maps.DeleteFunc(p.turns, func(_ pullKey, turns []pullTurn) bool {
		return !slices.ContainsFunc(turns, func(t pullTurn) bool { return now.Sub(t.since) < turnLimit })
	})
	p.turns[key] = change(slices.Clone(p.turns[key]))
	return p.turns[key]
}

// imageSearch is what the leader knows when a node asks for a registry's image.
type imageSearch struct {
	caller  *api.Node
	pin     api.ImagePin
	answers []imageAnswer // of other nodes of the caller's platform
	asked   time.Time     // before the nodes were asked
	// manager needs the image, too; nil if none does. It pulls first, because all nodes trust it.
	manager *api.Node
}

// holders returns the answers of the nodes that have the image for the caller's platform.
func (s *imageSearch) holders() []imageAnswer {
	return slices.DeleteFunc(slices.Clone(s.answers), func(a imageAnswer) bool {
		built := api.ListPlatforms([]api.Platform{a.status.Platform})
		return !a.status.Present || !built.Runs(s.caller)
	})
}

// trustedID returns the image's ID, or "" if too few nodes vouch for one.
func (s *imageSearch) trustedID(workers int) string {
	holders := s.holders()
	if i := slices.IndexFunc(holders, func(a imageAnswer) bool { return find.IsManager(a.node) || a.status.ID == s.pin.ID }); i >= 0 {
		return holders[i].status.ID
	}
	votes, best := make(map[string]int), ""
	for _, a := range holders {
		if votes[a.status.ID]++; votes[a.status.ID] > votes[best] {
			best = a.status.ID
		}
	}
	if votes[best] < workers || workers > 1 && find.IsManager(s.caller) {
		return ""
	}
	return best
}

// sources returns the nodes that have the image with an ID.
func (s *imageSearch) sources(id string) *api.ImageSources {
	sources := sourcesAmong(slices.DeleteFunc(s.holders(), func(a imageAnswer) bool { return a.status.ID != id }), s.caller.ID)
	sources.ID = id
	return sources
}

// awaited returns the node for whose pull the caller waits, nil if there is none.
func (s *imageSearch) awaited(turns []pullTurn) *api.Node {
	var pulling []*api.Node
	lost := 0
	for _, t := range turns {
		var status api.ImageStatus
		if i := slices.IndexFunc(s.answers, func(a imageAnswer) bool { return a.node.ID == t.node.ID }); i >= 0 {
			status = s.answers[i].status
		}
		switch age := s.asked.Sub(t.since); {
		case status.Present:
		case t.failed, age >= turnLimit, age >= turnStart && !status.Pulling:
			lost++
		case t.node.ID == s.caller.ID:
			return nil
		default:
			pulling = append(pulling, t.node)
		}
	}
	if len(pulling) == 0 || lost >= maxLostTurns {
		return nil
	}
	if i := slices.IndexFunc(pulling, find.IsManager); i >= 0 {
		return pulling[i]
	}
	if !find.IsManager(s.caller) && len(pulling)+len(s.holders()) >= witnesses {
		return pulling[0]
	}
	return nil
}

// plan decides whether the caller copies, waits or pulls. It returns the new turns.
func (s *imageSearch) plan(turns []pullTurn, now time.Time) (*api.ImageSources, []pullTurn) {
	if id := s.trustedID(witnesses); id != "" {
		return s.sources(id), turns
	}
	if len(turns) == 0 && s.manager != nil && !find.IsManager(s.caller) {
		turns = []pullTurn{{node: s.manager, since: now}}
	}
	if n := s.awaited(turns); n != nil {
		return waitFor(n), turns
	}
	turns = slices.DeleteFunc(turns, func(t pullTurn) bool { return t.node.ID == s.caller.ID })
	return &api.ImageSources{Nodes: []api.Node{}}, append(turns, pullTurn{node: s.caller, since: now})
}

func waitFor(n *api.Node) *api.ImageSources {
	return &api.ImageSources{Nodes: []api.Node{}, Puller: n.Hostname}
}
