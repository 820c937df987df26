package deployers

import (
	"regexp"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// A deployer gets an image from its registry, or by the ID of an image that it has built. Only a whole ID counts,
// because a part could be guessed. pkg/manager/control/images asks limits.LocalImage before it takes a node's image by name.

var wholeDigest = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

// repository returns an image's name without its tag, as users write it.
func repository(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return image
	}
	return reference.FamiliarName(named)
}

func (j *judge) imageID(id string) {
	if !wholeDigest.MatchString(id) {
		j.refuse("name an image by %.80q, which is no whole digest", id)
	}
}

// imageName judges a name for content that the user chooses. Nodes tag the content with it, and other stacks could
// then run it.
func (j *judge) imageName(image string) {
	name := repository(image)
	taken := slices.ContainsFunc(j.others(), func(svc *api.Service) bool {
		return slices.ContainsFunc(imagesOf(&svc.Spec.Task), func(t api.TaskSpec) bool { return repository(t.Image) == name })
	})
	if taken || strings.Contains(name, "/") || !j.owns(j.stackFor(name, "-_")) {
		j.need(api.GrantImage.Of(name), "give the name %s to an image of its own", name)
	}
}

// imageBuilt judges the report of a build, after which a node may remove the image. A node heeds it only if it has the ID
// of the node's engine, which only the users of that engine know. A name that the user may not give is left out, so
// an image with that tag stays.
func (j *judge) imageBuilt(built *api.BuiltImage) {
	for _, id := range append([]string{built.ID}, built.Added...) {
		j.imageID(id)
	}
	keep(&built.Names, func(name string) bool {
		trial := newJudge(j.user, j.snap)
		trial.imageName(name)
		return trial.err() == nil
	})
}

// imagesOf returns a task's spec, and one with the image of each step of pre_start.
func imagesOf(t *api.TaskSpec) []api.TaskSpec {
	images := []api.TaskSpec{*t}
	for _, c := range t.Lifecycle().PreStart {
		images = append(images, t.InitImage(&c))
	}
	return images
}

// image judges the image in a request. old is nil for a new service.
func (j *judge) image(t *api.TaskSpec, old *api.Service) {
	if !j.ownsService(old) {
		old = &api.Service{}
	}
	had := imagesOf(&old.Spec.Task)
	if !slices.ContainsFunc(had, func(h api.TaskSpec) bool { return h.Image == t.Image && h.Pin.SameContent(t.Pin) }) {
		for _, digest := range []string{t.Pin.ID, t.Pin.Digest} {
			if digest != "" {
				j.imageName(t.Image)
				j.imageID(digest)
			}
		}
	}
	name := repository(t.Image)
	inherits := t.RegistryAuth == nil && change.Credentials(nil, t.Image, old) != nil
	if inherits && !slices.ContainsFunc(had, func(h api.TaskSpec) bool { return repository(h.Image) == name }) {
		j.need(api.GrantImage.Of(name), "pull %s with the stored credentials for another image (--with-registry-auth sends its own)", name)
	}
}

// builtFor returns the services that run the image of a built service without a build of their own, each with
// the built one. They would not get that image by its name.
func builtFor(req *api.DeployRequest, built func(*api.ServiceSpec) bool) map[*api.ServiceSpec]*api.ServiceSpec {
	builds, users := make(map[string]*api.ServiceSpec), make(map[*api.ServiceSpec]*api.ServiceSpec)
	for i := range req.Services {
		if s := &req.Services[i]; built(s) {
			builds[strings.TrimSuffix(s.Task.Image, ":latest")] = s
		}
	}
	for i := range req.Services {
		s := &req.Services[i]
		if build := builds[strings.TrimSuffix(s.Task.Image, ":latest")]; build != nil && !built(s) {
			users[s] = build
		}
	}
	return users
}
