package imagegc

import (
	"cmp"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/find"
)

const (
	// keptCopies is the number of engines that keep each image of a recent release.
	keptCopies = 2
	// filling is the used share of a disk from which images are removed before their age. It is below the share
	// at which `orch top` warns.
	filling = 0.8
	// leastAge is how long an unused image stays on a disk that fills.
	leastAge = 5 * time.Minute
)

// engine is a node with its images. Of nodes that share an engine, each reports all images, but only its own as
// removable.
type engine struct {
	node *api.Node
	*api.NodeImages
}

// placed is an image on an engine.
type placed struct {
	*engine
	image *api.NodeImage
}

// place identifies an image on an engine.
type place struct{ engine, image string }

func (p placed) place() place { return place{p.Engine, p.image.ID} }

// imageCopy copies an image to a second node.
type imageCopy struct {
	image    api.ReleaseImage
	from, to *api.Node
}

// planRemovals returns the images to remove, on each node the longest unused first. all ignores their age.
func planRemovals(engines []*engine, recent []api.ReleaseImage, all bool) (removals []placed) {
	skip := make(map[place]bool)
	for _, image := range recent {
		holders := holdersOf(engines, image)
		for _, p := range holders[:min(keptCopies, len(holders))] {
			skip[p.place()] = true
		}
	}
	for _, e := range engines {
		disk := e.Disk
		for _, image := range slices.SortedStableFunc(slices.Values(e.Images), func(a, b api.NodeImage) int { return cmp.Compare(b.Unused, a.Unused) }) {
			p := placed{e, &image}
			due := e.MaxAge > 0 && (image.Unused >= e.MaxAge || disk.Used() >= filling && image.Unused >= leastAge)
			if image.Removable && !skip[p.place()] && (all || due) {
				removals, skip[p.place()] = append(removals, p), true
				disk.Free += image.Size // at most: if shared layers stay, the next round removes more
			}
		}
	}
	return removals
}

// planCopies returns a copy for each image that is in no registry, and on too few nodes. Drained nodes do not count.
func planCopies(engines []*engine, recent []api.ReleaseImage) (copies []imageCopy) {
	for _, image := range recent {
		holders := holdersOf(engines, image)
		if image.Pin.ID == "" || image.Pin.Digest != "" || len(holders) == 0 || len(holders) >= keptCopies && !holders[keptCopies-1].drained() {
			continue
		}
		targets := slices.DeleteFunc(slices.Clone(engines), func(e *engine) bool {
			return e.drained() || e.Disk.Used() >= filling || !image.Pin.Platform.Runs(e.node) ||
				slices.ContainsFunc(holders, func(p placed) bool { return p.Engine == e.Engine })
		})
		if len(targets) == 0 {
			continue
		}
		to := slices.MinFunc(targets, func(a, b *engine) int { // managers are trusted with all stacks' data anyway
			return cmp.Or(falseFirst(!find.IsManager(a.node), !find.IsManager(b.node)), cmp.Compare(b.Disk.Free, a.Disk.Free))
		})
		copies = append(copies, imageCopy{image, holders[0].node, to.node})
	}
	return copies
}

// holdersOf returns the engines that have an image, each once. The best ones to keep the image are first.
func holdersOf(engines []*engine, image api.ReleaseImage) (holders []placed) {
	keys := keysOfPin(image.Pin)
	if len(keys) == 0 {
		keys = keysOfName(image.Image)
	}
	for _, e := range engines {
		if at := slices.IndexFunc(e.Images, func(i api.NodeImage) bool { return hasKey(&i, keys) }); at >= 0 {
			holders = append(holders, placed{e, &e.Images[at]})
		}
	}
	slices.SortStableFunc(holders, func(a, b placed) int {
		return cmp.Or(falseFirst(a.drained(), b.drained()), falseFirst(a.image.Removable, b.image.Removable),
			falseFirst(a.Disk.Used() >= filling, b.Disk.Used() >= filling))
	})
	seen := make(map[string]bool)
	return slices.DeleteFunc(holders, func(p placed) bool {
		again := seen[p.Engine]
		seen[p.Engine] = true
		return again
	})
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
