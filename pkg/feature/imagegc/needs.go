package imagegc

import (
	"slices"

	"github.com/distribution/reference"

	"github.com/orch-dev/orch/pkg/api"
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
		if !t.Status.State.Terminal() {
			keys = append(keys, keysOfSpec(&t.Spec)...)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func keysOfSpec(spec *api.TaskSpec) []string {
	keys := append(keysOfPin(spec.Pin), keysOfName(spec.Image)...)
	for _, step := range spec.Lifecycle().PreStart {
		keys = slices.Concat(keys, keysOfPin(step.Pin), keysOfName(step.Image))
	}
	return keys
}

func keysOfPin(pin api.ImagePin) []string {
	return slices.DeleteFunc([]string{pin.ID, pin.Digest}, func(key string) bool { return key == "" })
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
// newest, which a rollback returns to. Each image comes once. releases are sorted by stack and number.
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
			if image = (api.ReleaseImage{Image: image.Image, Pin: image.Pin}); !seen[image] {
				seen[image] = true
				images = append(images, image)
			}
		}
	}
	return images
}

// hasKey reports whether an image has one of the keys.
func hasKey(image *api.NodeImage, keys []string) bool {
	return slices.ContainsFunc(image.Keys, func(key string) bool { return slices.Contains(keys, key) })
}
