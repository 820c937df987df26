package images

import (
	"cmp"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// A node may have an old image under a name. That image must not replace a newer one that runs.

// newer reports whether a node's image is surely newer than the deployed one, or none is deployed. Some
// builders give all images the same time. Then an image that a user built is the newer one.
func (l *imageLookup) newer(a *imageAnswer) bool {
	if l.deployed == (api.ImagePin{}) {
		return true
	}
	deployed, known := l.deployedAt()
	if !known {
		return !l.since.IsZero() && a.created().After(l.since)
	}
	return a.created().After(deployed) || a.created().Equal(deployed) && a.status.ByUser && !a.published()
}

// displaced returns the deployed image's ID or digest if the tag now points to another image, and "" otherwise.
func (l *imageLookup) displaced() string {
	_, known := l.deployedAt()
	named := slices.ContainsFunc(l.nodes, func(a imageAnswer) bool { return a.status.Present })
	if l.id != "" || l.deployed == (api.ImagePin{}) || known || !named {
		return ""
	}
	return cmp.Or(l.deployed.ID, atDigest(l.image, l.deployed.Digest))
}

// deployedAt returns when the deployed image was created, if a manager knows it.
func (l *imageLookup) deployedAt() (created time.Time, known bool) {
	for _, a := range slices.Concat(l.nodes, l.holders) {
		if find.IsManager(a.node) && a.status.Present && a.is(l.deployed) {
			return a.created(), true
		}
	}
	return time.Time{}, false
}

// suspectCopies treats an image as a copy if its node does not know who named it, and it may be older than
// the deployed one. The deployed image itself is suspected only if a user has built a newer one elsewhere.
func (l *imageLookup) suspectCopies() {
	rebuilt := slices.ContainsFunc(l.nodes, func(a imageAnswer) bool {
		return find.IsManager(a.node) && a.status.ByUser && !a.is(l.deployed) && l.newer(&a)
	})
	for i := range l.nodes {
		a := &l.nodes[i]
		if !a.status.ByUser && !l.newer(a) && (rebuilt || !a.is(l.deployed)) {
			a.status.Copied = true
		}
	}
}

// older returns a user's image that is not used because the deployed one may be newer, nil if there is
// none. node is where the chosen image is from, if it is a node's.
func (l *imageLookup) older(node *imageAnswer) *imageAnswer {
	if node != nil || l.pin != l.deployed {
		return nil
	}
	return l.best(func(a *imageAnswer) bool {
		return !a.is(l.deployed) && (l.isHere(a) || find.IsManager(a.node) && !a.status.Copied && !a.published())
	})
}

// replacesNewer reports whether the image that was chosen from a node is older than the deployed one.
func (l *imageLookup) replacesNewer(node *imageAnswer) bool {
	deployed, known := l.deployedAt()
	return node != nil && l.pin != l.deployed && known && node.created().Before(deployed)
}
