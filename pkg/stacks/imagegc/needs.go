package imagegc

import (
	"slices"
	"time"

	"github.com/distribution/reference"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// keptReleases is the number of a stack's newest releases whose images stay.
const keptReleases = 3

// needed returns the keys of the images that services, their rollbacks, jobs and unfinished tasks name.
func needed(snap *api.Snapshot) []string {
	var keys []string
	for _, svc := range snap.Services {
		for _, spec := range []*api.ServiceSpec{&svc.Spec, svc.Previous} {
			if spec != nil {
				keys = append(keys, keysOfSpec(&spec.Task)...)
			}
		}
	}
	for _, t := range snap.Tasks {
		if t.IsLive() {
			keys = append(keys, keysOfSpec(&t.Spec)...)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func keysOfSpec(spec *api.TaskSpec) (keys []string) {
	for _, image := range spec.Images() {
		keys = slices.Concat(keys, image.Pin.Keys(), keysOfName(image.Image))
	}
	return keys
}

// keysOfName returns the key of an image's name, NAME@DIGEST or ID.
func keysOfName(name string) []string {
	ref, _ := reference.ParseAnyReference(name)
	switch ref := ref.(type) {
	case reference.Digested:
		return []string{ref.Digest().String()}
	case reference.Named:
		return []string{reference.FamiliarString(reference.TagNameOnly(ref))}
	}
	return nil
}

// recentImages returns the images of each stack's newest releases, and of the last successful release before the
// newest, which a rollback returns to. Each image of a service comes once. releases are sorted by stack and number.
func recentImages(releases []api.Release) (images []api.ReleaseImage) {
	followedBy := func(at, count int) bool {
		return at+count < len(releases) && releases[at+count].Stack == releases[at].Stack
	}
	lastGood := make(map[string]int) // by stack
	for at, r := range releases {
		if r.IsGood() && followedBy(at, 1) {
			lastGood[r.Stack] = at
		}
	}
	seen := make(map[api.ReleaseImage]bool)
	for at, r := range releases {
		if good, has := lastGood[r.Stack]; followedBy(at, keptReleases) && (!has || at != good) {
			continue
		}
		for _, image := range r.Images {
			if image = (api.ReleaseImage{Service: image.Service, Image: image.Image, Pin: image.Pin}); !seen[image] {
				seen[image] = true
				images = append(images, image)
			}
		}
	}
	return images
}

// need is an image that must survive the loss of a node.
type need struct {
	image   api.TaskSpec // only Image, Pin and RegistryAuth
	service *api.Service // nil if it has been removed
	// isCurrent is set if the service's next task gets the image.
	isCurrent bool
}

func (n need) keys() []string {
	if keys := n.image.NamedPin().Keys(); len(keys) > 0 {
		return keys
	}
	return append(keysOfName(n.image.Image), n.image.Image)
}

// mayBeCopied reports whether a node can get the image. One that no node has is pulled only for a service's next task,
// such as that of a nightly job. Without a pin, each node resolves the name itself.
func (n need) mayBeCopied(isHeld bool) bool {
	if n.image.Pin.Digest != "" {
		return isHeld || n.isCurrent
	}
	return isHeld && n.image.Pin.ID != ""
}

// needsOf returns the images of services, of their previous versions, of running tasks and of recent releases, in that order.
func needsOf(snap *api.Snapshot, releases []api.Release) (needs []need) {
	type use struct {
		service *api.Service
		image   string
		pin     api.ImagePin
	}
	seen := map[use]bool{}
	add := func(svc *api.Service, task *api.TaskSpec, isCurrent bool) {
		for _, image := range task.Images() {
			if u := (use{svc, image.Image, image.Pin}); !seen[u] && task.Attended == nil {
				seen[u] = true
				image.RegistryAuth = change.Credentials(nil, image.Image, svc) // an earlier version's login may be for other nodes
				needs = append(needs, need{image, svc, isCurrent})
			}
		}
	}
	services := map[string]*api.Service{}
	for _, svc := range api.Sorted(snap.Services) {
		services[svc.Spec.Name] = svc
		add(svc, &svc.Spec.Task, true)
	}
	for _, svc := range api.Sorted(snap.Services) {
		if svc.Previous != nil {
			add(svc, &svc.Previous.Task, false)
		}
	}
	for _, t := range api.Sorted(snap.Tasks) {
		if t.IsRunning() {
			add(snap.Services[t.ServiceID], &t.Spec, false)
		}
	}
	for _, image := range recentImages(releases) {
		add(services[image.Service], &api.TaskSpec{Image: image.Image, Pin: image.Pin}, false)
	}
	return needs
}

// arrivalLimit is how long after the change of a service its tasks may keep an image from being copied.
const arrivalLimit = 10 * time.Minute

// arrivingImages returns the images that a task waits for, and with which no task has started on its node. For a task
// without a node, any node counts.
func arrivingImages(snap *api.Snapshot, now time.Time) map[api.ImagePin]bool {
	type arrival struct {
		pin  api.ImagePin
		node api.NodeID
	}
	var awaited []arrival
	started := map[arrival]bool{}
	for _, t := range snap.Tasks {
		svc := snap.Services[t.ServiceID]
		isNew := svc != nil && now.Sub(svc.UpdatedAt) < arrivalLimit && t.IsWanted()
		if t.HasStarted() {
			started[arrival{t.Spec.Pin, t.NodeID}], started[arrival{pin: t.Spec.Pin}] = true, true
		}
		switch {
		case isNew && t.AwaitsStart():
			awaited = append(awaited, arrival{t.Spec.Pin, t.NodeID})
		case isNew && t.Fetch != nil && t.Status.Fetched != t.Fetch.Round:
			awaited = append(awaited, arrival{t.Fetch.Pin, t.NodeID})
		}
	}
	arriving := map[api.ImagePin]bool{}
	for _, a := range awaited {
		if !started[a] {
			arriving[a.pin] = true
		}
	}
	return arriving
}
