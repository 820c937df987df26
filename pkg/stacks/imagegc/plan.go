package imagegc

import (
	"cmp"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/scheduler"
)

const (
	// keptCopies is the number of engines that keep an image.
	keptCopies = 2
	// filling is the used share of a disk from which images are removed before their age, and none is copied there.
	// It is below the share at which `orch top` warns.
	filling = 0.8
	// leastAge is how long an unused image stays on a disk that fills.
	leastAge = 5 * time.Minute
)

// survey is the input of the plans.
type survey struct {
	snap     *api.Snapshot
	engines  []*engine
	needs    []need
	failures failures
}

// engine is a node with its images. Of nodes that share an engine, each reports all images, but only its own as
// removable.
type engine struct {
	node *api.Node
	*api.NodeImages
}

// placed is an image on an engine. image is nil if the engine lacks it.
type placed struct {
	*engine
	image *api.NodeImage
}

func (p placed) holds() bool { return p.image != nil }

// spot identifies an image on an engine.
type spot struct{ engine, image string }

func (p placed) spot() spot { return spot{p.Engine, p.image.ID} }

// imageCopy brings an image to a further node.
type imageCopy struct {
	need
	to *engine
}

// planRemovals returns the images to remove, on each node the longest unused first. all ignores their age.
func (s *survey) planRemovals(all bool) (removals []placed) {
	skip := make(map[spot]bool)
	for _, n := range s.needs {
		candidates := s.candidates(n)
		keepers := s.keepers(n, candidates)
		for _, p := range candidates {
			if p.holds() && (slices.Contains(keepers, p) || p.standsIn(keepers)) {
				skip[p.spot()] = true
			}
		}
	}
	for _, e := range s.engines {
		disk := e.Disk
		for _, image := range slices.SortedStableFunc(slices.Values(e.Images), func(a, b api.NodeImage) int { return cmp.Compare(b.Unused, a.Unused) }) {
			p := placed{e, &image}
			due := e.MaxAge > 0 && (image.Unused >= e.MaxAge || disk.Used() >= filling && image.Unused >= leastAge)
			if image.Removable && !skip[p.spot()] && (all || due) {
				removals, skip[p.spot()] = append(removals, p), true
				disk.Free += image.Size // at most: if shared layers stay, the next round removes more
			}
		}
	}
	return removals
}

// standsIn reports whether a holder keeps its image until the keepers have theirs: too few do, or it may be a source.
func (p placed) standsIn(keepers []placed) bool {
	lacking := slices.DeleteFunc(slices.Clone(keepers), placed.holds)
	mayCopy := func(to placed) bool { return to.node.Platform() == p.node.Platform() }
	return len(keepers)-len(lacking) < keptCopies || slices.ContainsFunc(lacking, mayCopy)
}

// planCopies returns a copy for each keeper that lacks its image, and enters it into the survey. It leaves out the
// images that tasks are just getting: a copy would compete with them. The copies to nodes with failures come last.
func (s *survey) planCopies(now time.Time) (copies []imageCopy) {
	arriving := arrivingImages(s.snap, now)
	for _, n := range s.needs {
		candidates := s.candidates(n)
		isHeld := slices.ContainsFunc(candidates, placed.holds)
		if !n.mayBeCopied(isHeld) || arriving[n.image.Pin] {
			continue
		}
		for _, p := range s.keepers(n, candidates) {
			if p.holds() || now.Before(s.failures[p.Engine][n.keys()[0]].retryAt) {
				continue
			}
			copies = append(copies, imageCopy{n, p.engine})
			p.Images = append(p.Images, api.NodeImage{Keys: n.keys()})
			p.Disk.Free -= sizeAmong(candidates)
		}
	}
	slices.SortStableFunc(copies, func(a, b imageCopy) int { return s.failures.of(a.to) - s.failures.of(b.to) })
	return copies
}

// keepers returns the candidates that should have an image. A node can copy an image only from one of its own platform.
// So each platform gets it on two nodes that could run its service. If there are fewer than two keepers, other holders
// make up for them. An image from no registry goes to other nodes too, because it is lost with its last holder.
func (s *survey) keepers(n need, candidates []placed) (keepers []placed) {
	var others []placed
	kept := map[api.Platform]int{}
	for _, p := range candidates {
		switch platform := p.node.Platform(); {
		case kept[platform] < keptCopies && s.couldRun(n, p.node):
			kept[platform]++
			keepers = append(keepers, p)
		case p.holds() || n.image.Pin.IsOfNoRegistry():
			others = append(others, p)
		}
	}
	slices.SortStableFunc(others, func(a, b placed) int { // managers are trusted with all stacks' data anyway
		return cmp.Or(falseFirst(a.drained(), b.drained()), falseFirst(!a.holds(), !b.holds()), falseFirst(a.isNewWorker(), b.isNewWorker()))
	})
	return append(keepers, others[:min(len(others), max(keptCopies-len(keepers), 0))]...)
}

func (p placed) isNewWorker() bool { return !p.holds() && !find.IsManager(p.node) }

// couldRun reports whether a task with an image could go to a node.
func (s *survey) couldRun(n need, node *api.Node) bool {
	if n.service == nil || node.Availability == api.AvailabilityDrain {
		return false
	}
	return n.image.Pin.Runs(node) && scheduler.Incapable(s.snap, node, []*api.Service{n.service}) == ""
}

// candidates returns the engines that have an image or could take it, each once. The best ones to keep it are first.
func (s *survey) candidates(n need) (candidates []placed) {
	keys := n.keys()
	for _, e := range s.engines {
		candidates = append(candidates, placed{e, e.Find(keys)})
	}
	size := sizeAmong(candidates)
	candidates = slices.DeleteFunc(candidates, func(p placed) bool {
		after := api.DiskUsage{Size: p.Disk.Size, Free: p.Disk.Free - size}
		return !p.holds() && (p.drained() || after.Used() >= filling || !n.image.Pin.Runs(p.node))
	})
	failed := func(p placed) int { return s.failures[p.Engine][keys[0]].count }
	slices.SortStableFunc(candidates, func(a, b placed) int {
		if a.holds() && b.holds() {
			return cmp.Or(falseFirst(a.image.Removable, b.image.Removable), falseFirst(a.Disk.Used() >= filling, b.Disk.Used() >= filling))
		}
		return cmp.Or(falseFirst(!a.holds(), !b.holds()), failed(a)-failed(b), s.failures.of(a.engine)-s.failures.of(b.engine), cmp.Compare(b.Disk.Free, a.Disk.Free))
	})
	seen := make(map[string]bool)
	return slices.DeleteFunc(candidates, func(p placed) bool {
		again := seen[p.Engine]
		seen[p.Engine] = true
		return again
	})
}

// sizeAmong returns the size of an image on its holders; 0 if that is unknown.
func sizeAmong(engines []placed) (size int64) {
	for _, p := range engines {
		if p.holds() {
			size = max(size, p.image.Size)
		}
	}
	return size
}

func (e *engine) drained() bool { return e.node.Availability == api.AvailabilityDrain }

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
